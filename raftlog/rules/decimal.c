/* decimal.c: see decimal.h. */
#include "raftlog/rules/decimal.h"

#include "proto/check.h"

#define HEAD_DIGITS  19u
#define EXPONENT_MAX 999999999

static bool is_digit(struct slice text, uint32_t at)
{
    return at < text.len && text.data[at] >= '0' && text.data[at] <= '9';
}

/* ---- reading and comparing ---- */

/* Skip a sign, if there is one. Returns true if it was a minus. */
static bool read_sign(struct slice text, uint32_t *at)
{
    if (*at < text.len && (text.data[*at] == '+' || text.data[*at] == '-')) {
        return text.data[(*at)++] == '-';
    }
    return false;
}

/* Read an exponent, if there is one. Returns false if it is too large. */
static bool read_exponent(struct slice text, uint32_t *at, int32_t *out)
{
    uint32_t i = *at + 1;
    int64_t value = 0;
    bool negative;

    *out = 0;
    if (*at == text.len || (text.data[*at] != 'e' && text.data[*at] != 'E')) {
        return true;
    }
    negative = read_sign(text, &i);
    while (is_digit(text, i)) {
        value = value * 10 + (text.data[i++] - '0');
        if (value > EXPONENT_MAX) {
            return false;
        }
        *at = i;
    }
    *out = (int32_t)(negative ? -value : value);
    return true;
}

uint32_t decimal_read(struct slice text, struct decimal *out)
{
    struct decimal d = {0};
    uint32_t at = 0, digits = 0, significant = 0, tail_at = 0;
    bool negative = read_sign(text, &at);
    bool fraction = false;
    int32_t exponent;

    for (; is_digit(text, at) || (at < text.len && !fraction && text.data[at] == '.');
         at++) {
        uint8_t c = text.data[at];

        if (c == '.') {
            fraction = true;
            continue;
        }
        digits++;
        if (significant == 0 && c == '0') {
            d.exponent -= fraction;
            continue;
        }
        d.exponent += !fraction;
        if (significant++ < HEAD_DIGITS) {
            d.head = d.head * 10 + (uint64_t)(c - '0');
            tail_at = at + 1;
        } else if (c != '0') {
            d.tail = slice_of(text.data + tail_at, at + 1 - tail_at);
        }
    }
    if (digits == 0 || !read_exponent(text, &at, &exponent)) {
        return 0;
    }
    d.sign = negative ? -1 : 1;
    d.exponent += exponent;
    for (uint32_t i = significant; i < HEAD_DIGITS; i++) {
        d.head *= 10;
    }
    *out = significant > 0 ? d : (struct decimal){0};
    return at;
}

/* Skip a decimal point at the start, and return the number of digits up to the next point or the
 * end, but at most `most`. A tail never ends with the point, so there is a digit. */
static uint32_t next_digits(struct slice *tail, uint32_t most)
{
    const uint8_t *point;

    if (tail->data[0] == '.') {
        *tail = slice_of(tail->data + 1, tail->len - 1);
    }
    most = tail->len < most ? tail->len : most;
    point = memchr(tail->data, '.', most);
    return point != NULL ? (uint32_t)(point - tail->data) : most;
}

static int compare_tails(struct slice a, struct slice b)
{
    while (a.len > 0 && b.len > 0) {
        const uint32_t of_a = next_digits(&a, b.len);
        const uint32_t len = next_digits(&b, of_a);
        const int order = memcmp(a.data, b.data, len);

        if (order != 0) {
            return order < 0 ? -1 : 1;
        }
        a = slice_of(a.data + len, a.len - len);
        b = slice_of(b.data + len, b.len - len);
    }
    return (a.len > 0) - (b.len > 0);
}

int decimal_compare(const struct decimal *a, const struct decimal *b)
{
    if (a->sign != b->sign) {
        return a->sign - b->sign;
    }
    if (a->exponent != b->exponent) {
        return a->exponent < b->exponent ? -a->sign : a->sign;
    }
    if (a->head != b->head) {
        return a->head < b->head ? -a->sign : a->sign;
    }
    return a->sign * compare_tails(a->tail, b->tail);
}

/* ---- writing ---- */

struct slice decimal_of_integer(bool negative, uint64_t magnitude,
                                uint8_t room[DECIMAL_TEXT_BYTES])
{
    uint32_t at = DECIMAL_TEXT_BYTES;

    do {
        room[--at] = (uint8_t)('0' + magnitude % 10);
        magnitude /= 10;
    } while (magnitude != 0);
    if (negative) {
        room[--at] = '-';
    }
    return slice_of(room + at, DECIMAL_TEXT_BYTES - at);
}

/* An unsigned integer with room for 2^1076 times a few powers of ten. */
#define BIG_WORDS 36u

struct big {
    uint32_t count; /* The number of words in use. All later words are 0. */
    uint32_t word[BIG_WORDS];
};

static struct big big_of(uint64_t value)
{
    return (struct big){2, {(uint32_t)value, (uint32_t)(value >> 32)}};
}

static void big_multiply(struct big *b, uint32_t factor)
{
    uint64_t carry = 0;

    for (uint32_t i = 0; i < b->count; i++) {
        carry += (uint64_t)b->word[i] * factor;
        b->word[i] = (uint32_t)carry;
        carry >>= 32;
    }
    if (carry != 0) {
        CHECK(b->count < BIG_WORDS);
        b->word[b->count++] = (uint32_t)carry;
    }
}

static void big_shift(struct big *b, uint32_t bits)
{
    for (; bits >= 31; bits -= 31) {
        big_multiply(b, 1u << 31);
    }
    big_multiply(b, 1u << bits);
}

/* Subtract `b` from `a`, which must not be smaller. */
static void big_subtract(struct big *a, const struct big *b)
{
    uint64_t borrow = 0;

    for (uint32_t i = 0; i < a->count; i++) {
        uint64_t difference = (uint64_t)a->word[i] - b->word[i] - borrow;

        a->word[i] = (uint32_t)difference;
        borrow = difference >> 63;
    }
}

/* The sign of a + b - c. */
static int big_compare_sum(const struct big *a, const struct big *b,
                           const struct big *c)
{
    uint32_t count = a->count > b->count ? a->count : b->count;
    uint64_t carry = 0;
    int order = 0;

    for (uint32_t i = 0; i < count || i < c->count; i++) {
        carry += (uint64_t)a->word[i] + b->word[i];
        if ((uint32_t)carry != c->word[i]) {
            order = (uint32_t)carry < c->word[i] ? -1 : 1;
        }
        carry >>= 32;
    }
    return carry != 0 ? 1 : order;
}

static int big_compare(const struct big *a, const struct big *b)
{
    static const struct big zero;

    return big_compare_sum(a, &zero, b);
}

/* A positive double is value / scale * 10^exponent. Every number that is less than `down`
 * below it or `up` above it, on the same scale, rounds to that double. */
struct interval {
    struct big value, scale, down, up;
    int exponent;
    /* 1 if the two ends of the interval also round to this double, and otherwise 0. */
    int closed;
};

static void interval_multiply(struct interval *v, uint32_t factor)
{
    big_multiply(&v->value, factor);
    big_multiply(&v->down, factor);
    big_multiply(&v->up, factor);
}

static bool reaches_one(const struct interval *v)
{
    return big_compare_sum(&v->value, &v->up, &v->scale) + v->closed > 0;
}

/* Build the rounding interval of a double, with the exponent chosen so that its upper end is
 * below 1. */
static struct interval interval_of(uint32_t biased, uint64_t fraction)
{
    uint64_t mantissa = biased > 0 ? fraction | 1ull << 52 : fraction;
    int power = (biased > 0 ? (int)biased : 1) - 1075;
    /* Below a power of two, the doubles are twice as dense. */
    struct interval v = {.value = big_of(4 * mantissa),
                         .scale = big_of(4),
                         .down = big_of(fraction == 0 && biased > 1 ? 1 : 2),
                         .up = big_of(2),
                         .closed = mantissa % 2 == 0};

    if (power < 0) {
        big_shift(&v.scale, (uint32_t)-power);
    } else {
        big_shift(&v.value, (uint32_t)power);
        big_shift(&v.down, (uint32_t)power);
        big_shift(&v.up, (uint32_t)power);
    }
    for (; !reaches_one(&v); v.exponent -= 9) {
        interval_multiply(&v, 1000000000);
    }
    for (; v.value.count > v.scale.count + 1; v.exponent += 9) {
        big_multiply(&v.scale, 1000000000);
    }
    for (; reaches_one(&v); v.exponent++) {
        big_multiply(&v.scale, 10);
    }
    return v;
}

/* Steele and White's method: produce digits until they lie in the interval. Returns their
 * number, at most 17. */
static int shortest_digits(struct interval *v, uint8_t *digits)
{
    for (int count = 0;; count++) {
        uint8_t digit = '0';
        bool low, high;

        interval_multiply(v, 10);
        for (; big_compare(&v->value, &v->scale) >= 0; digit++) {
            big_subtract(&v->value, &v->scale);
        }
        low = big_compare(&v->value, &v->down) - v->closed < 0;
        high = reaches_one(v);
        /* Both this digit and the next higher one identify the double. Take the nearer one, or
         * the even one in a tie. */
        if (low && high) {
            high = big_compare_sum(&v->value, &v->value, &v->scale) + digit % 2 > 0;
        }
        digits[count] = (uint8_t)(digit + high);
        if (low || high) {
            return count + 1;
        }
    }
}

/* Write 0.DIGITS * 10^point. */
static uint8_t *write_plain(uint8_t *at, const uint8_t *digits, int count, int point)
{
    for (int i = point > 0 ? 0 : point - 1; i < count || i < point; i++) {
        if (i == point) {
            *at++ = '.';
        }
        *at++ = i >= 0 && i < count ? digits[i] : '0';
    }
    return at;
}

static uint8_t *write_exponent(uint8_t *at, int exponent)
{
    int size = exponent < 0 ? -exponent : exponent;

    *at++ = 'e';
    *at++ = exponent < 0 ? '-' : '+';
    if (size >= 100) {
        *at++ = (uint8_t)('0' + size / 100);
    }
    *at++ = (uint8_t)('0' + size / 10 % 10);
    *at++ = (uint8_t)('0' + size % 10);
    return at;
}

struct slice decimal_of_double(uint64_t bits, uint8_t room[DECIMAL_TEXT_BYTES])
{
    uint32_t biased = (uint32_t)(bits >> 52) & 0x7ff;
    uint64_t fraction = bits & ((1ull << 52) - 1);
    bool negative = bits >> 63 != 0;
    uint8_t digits[DECIMAL_TEXT_BYTES];
    uint8_t *at = room;
    struct interval v;
    int count;

    if (biased == 0x7ff) {
        return slice_text(fraction != 0 ? "NaN" : negative ? "-Infinity" : "Infinity");
    }
    if (biased == 0 && fraction == 0) {
        return slice_text(negative ? "-0" : "0");
    }
    v = interval_of(biased, fraction);
    count = shortest_digits(&v, digits);
    if (negative) {
        *at++ = '-';
    }
    if (v.exponent > -4 && v.exponent <= (count > 15 ? count : 15)) {
        at = write_plain(at, digits, count, v.exponent);
    } else {
        at = write_exponent(write_plain(at, digits, count, 1), v.exponent - 1);
    }
    return slice_of(room, (size_t)(at - room));
}
