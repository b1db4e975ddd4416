/* units.c: see units.h. */
#include "broker/base/units.h"
#include "proto/queue_attributes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define SPAN_MAX_MS ((int64_t)315360000000) /* 10 years */
#define DAY_MS      ((int64_t)86400000)
/* March 1973. As seconds such numbers reach beyond the year 5000: below it somebody means
 * seconds. */
#define UNIX_MS_MIN ((int64_t)100000000000)

const struct unit unit_durations[] = {
    {"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", DAY_MS}, {NULL, 0},
};

const struct unit unit_sizes[] = {
    {"B", 1},           {"KiB", 1ll << 10}, {"MiB", 1ll << 20},
    {"GiB", 1ll << 30}, {"TiB", 1ll << 40}, {"KB", 1000},
    {"MB", 1000000},    {"GB", 1000000000}, {"TB", 1000000000000},
    {"k", 1ll << 10}, /* as head, dd and Java have it */
    {"m", 1ll << 20},   {"g", 1ll << 30},   {"t", 1ll << 40},
    {NULL, 0},
};

static const struct unit percents[] = {{"%", 1}, {NULL, 0}};

/* ---- numbers ---- */

bool unit_read_number(const char *text, int64_t low, int64_t high, int64_t *out)
{
    const char *digits = text[0] == '-' ? text + 1 : text;
    long long number;

    if (digits[0] == '\0' || strspn(digits, "0123456789") != strlen(digits)) {
        return false;
    }
    errno = 0;
    number = strtoll(text, NULL, 10);
    if (errno != 0 || number < low || number > high) {
        return false;
    }
    *out = number;
    return true;
}

/* Up to three decimals at *at, in thousandths. */
static bool read_decimals(const char **at, int64_t *thousandths)
{
    size_t count = strspn(*at, "0123456789");
    int64_t place = 100;

    for (size_t i = 0; i < count && i < 3; i++) {
        *thousandths += ((*at)[i] - '0') * place;
        place /= 10;
    }
    *at += count;
    return count > 0 && count <= 3;
}

bool unit_read(const char *text, const struct unit *units, int64_t max, int64_t *out)
{
    size_t whole = strspn(text, "0123456789");
    const char *unit = text + whole;
    int64_t thousandths;

    if (whole == 0 || whole > 12) {
        return false;
    }
    thousandths = strtoll(text, NULL, 10) * 1000;
    if (*unit == '.') {
        unit++;
        if (!read_decimals(&unit, &thousandths)) {
            return false;
        }
    }
    unit += strspn(unit, " ");
    for (; units->name != NULL; units++) {
        if (strcasecmp(units->name, unit) == 0) {
            if (thousandths / 1000 > max / units->factor) {
                return false;
            }
            *out = thousandths / 1000 * units->factor +
                   thousandths % 1000 * units->factor / 1000;
            return *out <= max;
        }
    }
    return false;
}

/* ---- durations ---- */

#define DIGITS "0123456789"
#define MS_NS  ((int64_t)1000000)

/* In nanoseconds. Go prints microseconds with the micro sign, and reads the Greek mu too. */
static const struct unit term_units[] = {
    {"d", DAY_MS *MS_NS},
    {"h", 3600000 * MS_NS},
    {"min", 60000 * MS_NS},
    {"ms", MS_NS},
    {"m", 60000 * MS_NS},
    {"s", 1000 * MS_NS},
    {"us", 1000},
    {"\xc2\xb5s", 1000},
    {"\xce\xbcs", 1000},
    {"ns", 1},
    {NULL, 0},
};

struct sum {
    int64_t ms; /* stops at INT64_MAX */
    int64_t ns;
    int64_t last_unit_ns;
    bool has_capital_m; /* Other programs mean months by it. */
};

static void add_ms(struct sum *sum, int64_t count, int64_t factor)
{
    sum->ms =
        count > (INT64_MAX - sum->ms) / factor ? INT64_MAX : sum->ms + count * factor;
}

/* Add a term such as "1.5h" and move *at past it. Its unit must be smaller than the last. */
static bool add_term(const char **at, struct sum *sum)
{
    size_t whole = strspn(*at, DIGITS);
    bool point = (*at)[whole] == '.';
    const char *decimals = *at + whole + point;
    size_t count = strspn(decimals, DIGITS);
    const char *name = decimals + count + strspn(decimals + count, " ");
    const struct unit *u = term_units;
    int64_t number = strtoll(*at, NULL, 10); /* stops at INT64_MAX too */
    int64_t place;

    while (u->name != NULL && strncasecmp(name, u->name, strlen(u->name)) != 0) {
        u++;
    }
    if (whole == 0 || (point && count == 0) || u->name == NULL ||
        u->factor >= sum->last_unit_ns) {
        return false;
    }
    if (u->factor >= MS_NS || number == INT64_MAX) {
        add_ms(sum, number, u->factor >= MS_NS ? u->factor / MS_NS : 1);
    } else {
        add_ms(sum, number / (MS_NS / u->factor), 1);
        sum->ns += number % (MS_NS / u->factor) * u->factor;
    }
    place = u->factor;
    for (size_t i = 0; i < count; i++) {
        place /= 10;
        sum->ns += (decimals[i] - '0') * place;
    }
    sum->last_unit_ns = u->factor;
    sum->has_capital_m |= name[0] == 'M' && u->name[1] == '\0';
    *at = name + strlen(u->name);
    return true;
}

static bool read_sum(const char *text, struct sum *sum)
{
    *sum = (struct sum){.last_unit_ns = INT64_MAX};
    if (strcmp(text, "0") == 0) {
        return true;
    }
    if (!add_term(&text, sum)) {
        return false;
    }
    while (*text != '\0') {
        text += strspn(text, " ");
        if (!add_term(&text, sum)) {
            return false;
        }
    }
    return true;
}

bool unit_read_long_duration(const char *text, int64_t *ms)
{
    struct sum sum;

    if (!read_sum(text, &sum) || sum.has_capital_m) {
        return false;
    }
    add_ms(&sum, (sum.ns + MS_NS - 1) / MS_NS, 1); /* rounded up: never early */
    *ms = sum.ms;
    return true;
}

bool unit_read_duration(const char *text, int64_t *ms)
{
    int64_t read;

    if (!unit_read_long_duration(text, &read) || read > SPAN_MAX_MS) {
        return false;
    }
    *ms = read;
    return true;
}

const char *unit_duration_problem(const char *text)
{
    int64_t ms;

    if (text != NULL && unit_is_ambiguous(text)) {
        return "is ambiguous: write 30d for a month, or 1m for a minute";
    }
    if (text != NULL && unit_read_long_duration(text, &ms)) {
        return "is longer than the maximum of 3650d";
    }
    if (text != NULL && text[0] == '-' && unit_read_long_duration(text + 1, &ms)) {
        return "is negative: the minimum is 0s";
    }
    return "is not a duration like 500ms, 30s, 1h30m or 7d";
}

bool unit_is_ambiguous(const char *text)
{
    struct sum sum;

    return read_sum(text, &sum) && sum.has_capital_m;
}

bool unit_is_required(const char *setting)
{
    static const char *const deleting[] = {"retention",    "retain_acked",
                                           "keep",         "keep_finished",
                                           "dedup_window", "delete_unused_after"};

    for (size_t i = 0; i < sizeof deleting / sizeof deleting[0]; i++) {
        if (strcmp(setting, deleting[i]) == 0) {
            return true;
        }
    }
    return false;
}

bool unit_simplify_waits(const char *text, char *out, size_t size)
{
    static const char separators[] = " ,";
    size_t len = 0;

    while (*text != '\0' && len < size) {
        size_t gap = strspn(text, separators);
        size_t n = strcspn(text + gap, separators);
        const struct unit *u = &unit_durations[0];
        char word[64];
        int64_t ms;

        (void)snprintf(word, sizeof word, "%.*s", (int)n, text + gap);
        while (u->name != NULL && strcmp(word + strspn(word, DIGITS), u->name) != 0) {
            u++;
        }
        if (u->name == NULL && n < sizeof word && unit_read_duration(word, &ms) &&
            strcmp(word, "0") != 0) {
            u = unit_for(ms, unit_durations);
            len += (size_t)snprintf(out + len, size - len, "%.*s%" PRId64 "%s",
                                    (int)gap, text, ms / u->factor, u->name);
        } else {
            len +=
                (size_t)snprintf(out + len, size - len, "%.*s", (int)(gap + n), text);
        }
        text += gap + n;
    }
    return len > 0 && len < size;
}

/* ---- attributes of queues ---- */

const struct unit *unit_for(int64_t value, const struct unit *units)
{
    const struct unit *best = &units[0];

    for (int i = 1; i < 5 && value != 0; i++) {
        best = value % units[i].factor == 0 ? &units[i] : best;
    }
    return best;
}

enum unit_kind unit_kind_of(const char *setting, size_t len)
{
    enum { MS = UNIT_MS, BYTES = UNIT_BYTES, PERCENT = UNIT_PERCENT };
    enum { COUNT = UNIT_NONE, BOOL = UNIT_NONE, ENUM = UNIT_NONE, TEXT = UNIT_TEXT };

#define X(name, number, type, fallback, low, high, choices, level, help)               \
    if (sizeof #name - 1 == len && memcmp(setting, #name, len) == 0) {                 \
        return (enum unit_kind)type;                                                   \
    }
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
    return len > 6 && memcmp(setting, "label.", 6) == 0 ? UNIT_TEXT : UNIT_ANY;
}

bool unit_read_amount(const char *text, enum unit_kind kind, int64_t *out)
{
    switch (kind) {
    case UNIT_MS:
        return unit_read_long_duration(text, out);
    case UNIT_BYTES:
        return unit_read(text, unit_sizes, INT64_MAX, out);
    case UNIT_PERCENT:
        return unit_read(text, percents, INT64_MAX, out);
    case UNIT_ANY:
        return unit_read_long_duration(text, out) ||
               unit_read(text, unit_sizes, INT64_MAX, out);
    case UNIT_NONE:
    case UNIT_TEXT:
        break;
    }
    return false;
}

/* ---- times ---- */

static bool read_field(const char **at, size_t digits, int low, int high, int *out)
{
    int value = 0;

    for (size_t i = 0; i < digits; i++) {
        char c = (*at)[i];

        if (c < '0' || c > '9') {
            return false;
        }
        value = value * 10 + (c - '0');
    }
    *at += digits;
    *out = value;
    return value >= low && value <= high;
}

static bool skip_char(const char **at, const char *any_of)
{
    if (**at == '\0' || strchr(any_of, **at) == NULL) {
        return false;
    }
    (*at)++;
    return true;
}

static bool read_date(const char **at, struct tm *tm)
{
    int year;
    int month;

    if (!read_field(at, 4, 1970, 9999, &year) || !skip_char(at, "-") ||
        !read_field(at, 2, 1, 12, &month) || !skip_char(at, "-") ||
        !read_field(at, 2, 1, 31, &tm->tm_mday) || !skip_char(at, "Tt ") ||
        !read_field(at, 2, 0, 23, &tm->tm_hour) || !skip_char(at, ":") ||
        !read_field(at, 2, 0, 59, &tm->tm_min) ||
        (skip_char(at, ":") && !read_field(at, 2, 0, 60, &tm->tm_sec))) {
        return false;
    }
    tm->tm_year = year - 1900;
    tm->tm_mon = month - 1;
    return true;
}

/* Rounded up to milliseconds, so that nothing happens early. */
static int64_t read_fraction(const char **at)
{
    int64_t ms = 0;
    int64_t place = 100;
    bool beyond = false;

    if (**at != '.' && **at != ',') {
        return 0;
    }
    for ((*at)++; **at >= '0' && **at <= '9'; (*at)++) {
        ms += (**at - '0') * place;
        beyond = beyond || (place == 0 && **at != '0');
        place /= 10;
    }
    return ms + beyond;
}

static bool read_offset(const char **at, int64_t *ms)
{
    int sign;
    int hours;
    int minutes = 0;

    (void)skip_char(at, " ");
    sign = **at == '-' ? -1 : 1;
    if (strncmp(*at, "UTC", 3) == 0) {
        *at += 3;
        *ms = 0;
        return true;
    }
    if (skip_char(at, "Zz")) {
        *ms = 0;
        return true;
    }
    if (!skip_char(at, "+-") || !read_field(at, 2, 0, 23, &hours)) {
        return false;
    }
    if ((skip_char(at, ":") || **at != '\0') && !read_field(at, 2, 0, 59, &minutes)) {
        return false;
    }
    *ms = sign * (hours * 3600000ll + minutes * 60000ll);
    return true;
}

bool unit_is_seconds(int64_t ms)
{
    return ms > 0 && ms < UNIX_MS_MIN;
}

bool unit_read_time(const char *text, int64_t *ms)
{
    struct tm tm = {0};
    struct tm checked;
    int64_t fraction;
    int64_t offset;
    time_t seconds;

    if (text[0] != '\0' && strspn(text, "0123456789") == strlen(text)) {
        errno = 0;
        *ms = strtoll(text, NULL, 10);
        return errno == 0 && !unit_is_seconds(*ms);
    }
    if (!read_date(&text, &tm)) {
        return false;
    }
    fraction = read_fraction(&text);
    if (!read_offset(&text, &offset) || *text != '\0') {
        return false;
    }
    checked = tm;
    seconds = timegm(&checked);
    if (checked.tm_mday != tm.tm_mday) {
        return false; /* the 31st of a month of 30 days */
    }
    *ms = (int64_t)seconds * 1000 + fraction - offset;
    return true;
}

const char *unit_time_doubt(const char *text)
{
    struct tm tm = {0};
    const char *at = text;
    int64_t offset;

    if (!read_date(&at, &tm)) {
        return NULL;
    }
    (void)read_fraction(&at);
    if (*at == '\0') {
        return "it has no time zone: append Z for UTC, or an offset like +01:00";
    }
    return !read_offset(&at, &offset) || *at != '\0'
               ? "its time zone must be Z for UTC, or an offset like +01:00"
               : "that date does not exist";
}
