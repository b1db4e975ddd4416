/* where_parser.c: check a filter expression and compile it to steps.
 *
 * This is an operator-precedence parser with its own two stacks, so it does not recurse. It
 * runs twice: where_check only counts steps and operands, and where_compile stores them.
 *
 * A name or constant produces no step until an operator uses it. A condition leaves its
 * result on the evaluator's stack. `a AND b` becomes: a, skip if false, b, and. */
#include "proto/check.h"
#include "proto/encoding.h"
#include "proto/limits.h"
#include "raftlog/rules/where_inside.h"

#include <stdio.h>
#include <sys/param.h>

#define SHOWN_BYTES 40u
#define ORDER_OTHER (ORDER_LESS | ORDER_GREATER)
/* No token causes more steps than it has bytes. */
#define STEPS_MAX LIMIT_WHERE
/* `OR n = 2` takes a skip, a comparison and the OR itself. */
#define STEPS_PER_OR 3U

/* The precedence of operators, from lowest to highest. */
enum strength { BRACKET, OR, AND, NOT, EQUALITY, RELATION };

struct term {
    enum operand_kind kind;
    uint16_t index; /* The term's index in the program's operands. */
    struct token token;
};

struct pending {
    enum strength strength;
    uint8_t accepts; /* For a comparison, the ORDER bits that make it true. */
    /* For AND and OR, the index of the step that skips the right side. */
    uint16_t skip;
};

struct parser {
    struct slice text, rest;
    struct token token; /* The next token, which is not consumed yet. */
    struct where program;
    uint8_t *strings; /* where the next name or string is stored; NULL while counting */
    struct term terms[WHERE_PENDING + 1];
    struct pending pending[WHERE_PENDING];
    uint32_t term_count, pending_count, depth;
    bool lists_numbers;
    struct where_error *error;
};

/* ---- errors ---- */

static const char *hint_for(const struct token *t)
{
    if (t->kind == TOKEN_NULL) {
        return " (write IS NULL or IS NOT NULL)";
    }
    if (t->kind == TOKEN_MINUS ||
        (t->kind == TOKEN_OTHER && t->source.data[0] == '.')) {
        return " (write a name that has dots or dashes in square brackets)";
    }
    if (t->kind == TOKEN_OTHER && t->source.data[0] == '"') {
        return " (write strings in single quotes)";
    }
    if (slice_equal(t->source, slice_text("!="))) {
        return " (write <>)";
    }
    return where_is_word(t->source, "LIKE") ? " (use CONTAINS, STARTSWITH or ENDSWITH)"
                                            : "";
}

/* The token in one line. A character that may be invisible is shown by its number. */
static void describe(const struct token *t, char out[SHOWN_BYTES + 1])
{
    uint32_t len = 0, code = 0, size;

    while ((size = encoding_utf8_next(
                slice_of(t->source.data + len, t->source.len - len), &code)) > 0 &&
           len + size <= SHOWN_BYTES && code >= ' ' &&
           (code < 0x7f || (code > 0xa0 && t->kind != TOKEN_OTHER))) {
        len += size;
    }
    if (t->kind == TOKEN_END) {
        (void)snprintf(out, SHOWN_BYTES + 1, "the end");
    } else if (len > 0) {
        (void)snprintf(out, SHOWN_BYTES + 1, "%.*s", (int)len,
                       (const char *)t->source.data);
    } else {
        (void)snprintf(out, SHOWN_BYTES + 1, "%s %04X",
                       size > 0 ? "the Unicode character" : "the byte",
                       size > 0 ? code : t->source.data[0]);
    }
}

/* Report that `what` was expected in place of the token. Always returns false, so that callers
 * can return its result. */
static bool expected(struct parser *p, const struct token *t, const char *what)
{
    struct slice before =
        slice_of(p->text.data, (size_t)(t->source.data - p->text.data));
    char found[SHOWN_BYTES + 1];

    describe(t, found);
    p->error->position = encoding_utf8_count(before) + 1;
    if (t->kind == TOKEN_UNCLOSED) {
        (void)snprintf(p->error->text, sizeof p->error->text,
                       "at position %u: expected this %s to be closed, found the end",
                       p->error->position, found);
    } else {
        (void)snprintf(p->error->text, sizeof p->error->text,
                       "at position %u: expected %s, found %s%s", p->error->position,
                       what, found, hint_for(t));
    }
    return false;
}

/* ---- tokens and output ---- */

static void advance(struct parser *p)
{
    p->token = where_next_token(&p->rest);
}

static bool accept(struct parser *p, enum token_kind kind)
{
    if (p->token.kind != kind) {
        return false;
    }
    advance(p);
    return true;
}

static bool require(struct parser *p, enum token_kind kind, const char *what)
{
    return accept(p, kind) || expected(p, &p->token, what);
}

/* Returns the index of the step. */
static uint16_t emit(struct parser *p, struct step step)
{
    if (p->strings != NULL) {
        CHECK(p->program.step_count < STEPS_MAX);
        p->program.steps[p->program.step_count] = step;
    }
    return (uint16_t)p->program.step_count++;
}

static void emit_test(struct parser *p, enum step_code code, uint8_t accepts,
                      const struct term *left, const struct term *right)
{
    emit(p, (struct step){(uint8_t)code, accepts, left->index, right->index, 0});
}

/* Complete an AND or OR. */
static void emit_join(struct parser *p, enum step_code code, uint16_t skip)
{
    emit(p, (struct step){.code = (uint8_t)code});
    if (p->strings != NULL) {
        p->program.steps[skip].right = (uint16_t)p->program.step_count;
    }
}

/* The text of a token without its quotes, in the program's memory. */
static struct slice store_text(struct parser *p, const struct token *t)
{
    uint32_t quoted = t->kind == TOKEN_STRING || t->kind == TOKEN_QUOTED_NAME;
    uint8_t *start = p->strings;

    for (uint32_t i = quoted; i < t->source.len - quoted; i++) {
        *p->strings++ = t->source.data[i];
        i += quoted && t->source.data[i] == t->source.data[t->source.len - 1];
    }
    return slice_of(start, (size_t)(p->strings - start));
}

static void store_operand(struct parser *p, const struct term *term)
{
    struct operand *o = &p->program.operands[term->index];

    o->kind = term->kind;
    if (term->kind == OPERAND_ATTRIBUTE) {
        o->name = store_text(p, &term->token);
        o->name_key = where_name_key(o->name);
        return;
    }
    o->value = (struct where_value){.text = store_text(p, &term->token),
                                    .as_number = WHERE_NO_NUMBER};
    if (term->kind == OPERAND_NUMBER) {
        /* Read the number again, so that its `tail` points into the stored copy of the text. */
        (void)decimal_read(o->value.text, &o->value.number);
        o->value.number.sign = term->token.number.sign;
        o->value.as_number = WHERE_NUMBER;
    }
}

/* ---- operands ---- */

static bool is_name(const struct term *t)
{
    return t->kind <= OPERAND_KEYS;
}

static bool is_truth(const struct term *t)
{
    return t->kind == OPERAND_BOOLEAN || t->kind == OPERAND_RESULT;
}

/* The kind of operand that a token is. Returns OPERAND_RESULT if it is neither a name nor a
 * constant. */
static enum operand_kind kind_of(const struct token *t)
{
    switch (t->kind) {
    case TOKEN_NAME:
        return slice_equal(t->source, slice_text("TAGS"))   ? OPERAND_TAG
               : slice_equal(t->source, slice_text("KEYS")) ? OPERAND_KEYS
                                                            : OPERAND_ATTRIBUTE;
    case TOKEN_QUOTED_NAME:
        return t->source.len > 2 ? OPERAND_ATTRIBUTE : OPERAND_RESULT;
    case TOKEN_STRING:
        return OPERAND_STRING;
    case TOKEN_NUMBER:
        return OPERAND_NUMBER;
    case TOKEN_TRUE:
    case TOKEN_FALSE:
        return OPERAND_BOOLEAN;
    default:
        return OPERAND_RESULT;
    }
}

static bool read_term(struct parser *p, const char *what, struct term *out)
{
    const uint8_t *start = p->token.source.data;
    int32_t sign = 1;

    for (; p->token.kind == TOKEN_PLUS || p->token.kind == TOKEN_MINUS; advance(p)) {
        sign = p->token.kind == TOKEN_MINUS ? -sign : sign;
    }
    *out = (struct term){kind_of(&p->token), (uint16_t)p->program.operand_count++,
                         p->token};
    out->token.number.sign *= sign;
    if (start != p->token.source.data && out->kind != OPERAND_NUMBER) {
        return expected(p, &p->token, "a number after the sign");
    }
    if (out->kind == OPERAND_RESULT) {
        return expected(p, &p->token, what);
    }
    if (p->strings != NULL) {
        store_operand(p, out);
    }
    /* An error about this term shows its signs too. */
    out->token.source = slice_of(start, (size_t)(p->rest.data - start));
    advance(p);
    return true;
}

static bool read_string(struct parser *p, struct term *out)
{
    const char *what = "a string in single quotes";

    return (p->token.kind == TOKEN_STRING || expected(p, &p->token, what)) &&
           read_term(p, what, out);
}

static bool require_numeric(struct parser *p, const struct term *t)
{
    return is_name(t) || t->kind == OPERAND_NUMBER ||
           expected(p, &t->token, "a number or a name, which can be ordered");
}

/* Put the term on the evaluator's stack, unless it is there. */
static bool make_result(struct parser *p, struct term *t, enum step_code code)
{
    if (!is_name(t) && !is_truth(t)) {
        return expected(p, &t->token, "a condition");
    }
    if (t->kind != OPERAND_RESULT) {
        emit_test(p, t->kind == OPERAND_BOOLEAN ? STEP_AS_TRUTH : code, ORDER_EQUAL, t,
                  t);
    }
    t->kind = OPERAND_RESULT;
    return true;
}

static struct term *top(struct parser *p)
{
    return &p->terms[p->term_count - 1];
}

/* ---- operators between two operands, and NOT ---- */

static bool compare(struct parser *p, const struct pending *op, struct term *left,
                    struct term *right)
{
    bool numbers = op->strength == RELATION || left->kind == OPERAND_NUMBER ||
                   right->kind == OPERAND_NUMBER;

    if (op->strength == EQUALITY && (is_truth(left) || is_truth(right))) {
        /* Equality is symmetric, so the order of the two values on the stack does not matter. */
        if (!make_result(p, left, STEP_AS_TRUTH) ||
            !make_result(p, right, STEP_AS_TRUTH)) {
            return false;
        }
        emit(p, (struct step){.code = STEP_COMPARE_TRUTHS, .accepts = op->accepts});
        return true;
    }
    if (numbers && (!require_numeric(p, left) || !require_numeric(p, right))) {
        return false;
    }
    emit_test(p, numbers ? STEP_COMPARE_NUMBERS : STEP_COMPARE_STRINGS, op->accepts,
              left, right);
    left->kind = OPERAND_RESULT;
    return true;
}

/* Apply the waiting operators that bind at least this strongly. */
static bool reduce(struct parser *p, enum strength strength)
{
    while (p->pending_count > 0 &&
           p->pending[p->pending_count - 1].strength >= strength) {
        const struct pending *op = &p->pending[--p->pending_count];
        struct term *right = top(p);

        p->term_count -= op->strength != NOT;
        if (op->strength > NOT ? !compare(p, op, top(p), right)
                               : !make_result(p, right, STEP_IS_TRUE)) {
            return false;
        }
        if (op->strength == NOT) {
            emit(p, (struct step){.code = STEP_NOT});
        } else if (op->strength < NOT) {
            emit_join(p, op->strength == AND ? STEP_AND : STEP_OR, op->skip);
        }
    }
    return true;
}

/* Consume the next token, which is this operator or an opening bracket, and put it on the stack
 * of pending operators. */
static bool push_pending(struct parser *p, struct pending op)
{
    p->depth += op.strength == BRACKET;
    if (p->pending_count == WHERE_PENDING || p->depth > LIMIT_WHERE_DEPTH) {
        return expected(p, &p->token, "less nesting (brackets can be 32 deep)");
    }
    p->pending[p->pending_count++] = op;
    advance(p);
    return true;
}

/* A name or constant, with any brackets and NOTs before it. */
static bool read_operand(struct parser *p)
{
    while (p->token.kind == TOKEN_OPEN || p->token.kind == TOKEN_NOT) {
        struct pending op = {.strength = p->token.kind == TOKEN_NOT ? NOT : BRACKET};

        if (!push_pending(p, op)) {
            return false;
        }
    }
    return read_term(p, "a name, a string or a number", &p->terms[p->term_count++]);
}

static bool read_comparison(struct parser *p, enum strength strength, uint8_t accepts)
{
    return reduce(p, strength) &&
           push_pending(p, (struct pending){strength, accepts, 0}) && read_operand(p);
}

static bool read_join(struct parser *p, enum strength strength)
{
    struct step skip = {.code =
                            strength == AND ? STEP_SKIP_IF_FALSE : STEP_SKIP_IF_TRUE};

    return reduce(p, strength) && make_result(p, top(p), STEP_IS_TRUE) &&
           push_pending(p, (struct pending){strength, 0, emit(p, skip)}) &&
           read_operand(p);
}

/* ---- operators after one operand ---- */

static bool read_is_null(struct parser *p)
{
    uint8_t accepts;

    if (!reduce(p, EQUALITY)) {
        return false;
    }
    advance(p);
    accepts = accept(p, TOKEN_NOT) ? ORDER_OTHER : ORDER_EQUAL;
    emit_test(p, top(p)->kind == OPERAND_RESULT ? STEP_IS_UNKNOWN : STEP_IS_NULL,
              accepts, top(p), top(p));
    top(p)->kind = OPERAND_RESULT;
    return require(p, TOKEN_NULL, "NULL or NOT NULL");
}

static bool read_between(struct parser *p, const struct term *value, bool negated)
{
    struct term low, high;
    uint16_t skip;

    if (!require_numeric(p, value) || !read_term(p, "a number or a name", &low) ||
        !require_numeric(p, &low) || !require(p, TOKEN_AND, "AND") ||
        !read_term(p, "a number or a name", &high) || !require_numeric(p, &high)) {
        return false;
    }
    if (low.kind == OPERAND_NUMBER && high.kind == OPERAND_NUMBER &&
        decimal_compare(&low.token.number, &high.token.number) > 0) {
        return expected(p, &high.token,
                        "an upper bound that is not below the lower one");
    }
    emit_test(p, STEP_COMPARE_NUMBERS, ORDER_GREATER | ORDER_EQUAL, value, &low);
    skip = emit(p, (struct step){.code = STEP_SKIP_IF_FALSE});
    emit_test(p, STEP_COMPARE_NUMBERS, ORDER_LESS | ORDER_EQUAL, value, &high);
    emit_join(p, STEP_AND, skip);
    if (negated) {
        emit(p, (struct step){.code = STEP_NOT});
    }
    return true;
}

static bool is_at_number(const struct parser *p)
{
    return p->token.kind == TOKEN_NUMBER || p->token.kind == TOKEN_PLUS ||
           p->token.kind == TOKEN_MINUS;
}

/* Read the numbers of `n IN (1, 2)`, which means `n = 1 OR n = 2`. */
static bool read_numbers(struct parser *p, const struct term *value, uint8_t accepts)
{
    struct step step = {STEP_IN_NUMBERS, ORDER_EQUAL, value->index,
                        (uint16_t)p->program.operand_count, 0};
    struct term number;

    do {
        if (!is_at_number(p)) {
            return expected(p, &p->token, "a number, like the first in the list");
        }
        if (!read_term(p, "a number", &number)) {
            return false;
        }
        step.count++;
    } while (accept(p, TOKEN_COMMA));
    emit(p, step);
    p->program.saved_steps += STEPS_PER_OR * (step.count - 1U);
    if (accepts != ORDER_EQUAL) {
        emit(p, (struct step){.code = STEP_NOT});
    }
    p->lists_numbers = true;
    return require(p, TOKEN_CLOSE, "a comma or )");
}

static bool read_in(struct parser *p, const struct term *value, uint8_t accepts)
{
    struct step step = {STEP_IN, accepts, value->index,
                        (uint16_t)p->program.operand_count, 0};
    struct term string;

    if (!is_name(value)) {
        return expected(p, &value->token, "a name before IN");
    }
    if (!require(p, TOKEN_OPEN, "(")) {
        return false;
    }
    if (is_at_number(p)) {
        return read_numbers(p, value, accepts);
    }
    do {
        if (!read_string(p, &string)) {
            return false;
        }
        step.count++;
    } while (accept(p, TOKEN_COMMA));
    emit(p, step);
    return require(p, TOKEN_CLOSE, "a comma or )");
}

static bool read_search(struct parser *p, enum step_code code, const struct term *value,
                        uint8_t accepts)
{
    struct term pattern;

    if (!is_name(value) && value->kind != OPERAND_STRING) {
        return expected(p, &value->token, "a name or a string to search in");
    }
    if (!read_string(p, &pattern)) {
        return false;
    }
    emit_test(p, code, accepts, value, &pattern);
    return true;
}

/* [NOT] BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH. */
static bool read_predicate(struct parser *p)
{
    struct term value;
    uint8_t accepts;

    if (!reduce(p, RELATION)) {
        return false;
    }
    value = *top(p);
    top(p)->kind = OPERAND_RESULT;
    accepts = accept(p, TOKEN_NOT) ? ORDER_OTHER : ORDER_EQUAL;
    if (accept(p, TOKEN_BETWEEN)) {
        return read_between(p, &value, accepts == ORDER_OTHER);
    }
    if (accept(p, TOKEN_IN)) {
        return read_in(p, &value, accepts);
    }
    if (accept(p, TOKEN_CONTAINS)) {
        return read_search(p, STEP_CONTAINS, &value, accepts);
    }
    if (accept(p, TOKEN_STARTSWITH)) {
        return read_search(p, STEP_STARTSWITH, &value, accepts);
    }
    return require(p, TOKEN_ENDSWITH,
                   "BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH") &&
           read_search(p, STEP_ENDSWITH, &value, accepts);
}

/* ---- the whole expression ---- */

static bool close_bracket(struct parser *p)
{
    if (!reduce(p, OR)) {
        return false;
    }
    p->pending_count--;
    p->depth--;
    advance(p);
    return true;
}

/* Read an operator, and whatever it needs on its right. */
static bool read_operator(struct parser *p)
{
    switch (p->token.kind) {
    case TOKEN_OR:
        return read_join(p, OR);
    case TOKEN_AND:
        return read_join(p, AND);
    case TOKEN_EQUAL:
        return read_comparison(p, EQUALITY, ORDER_EQUAL);
    case TOKEN_NOT_EQUAL:
        return read_comparison(p, EQUALITY, ORDER_OTHER);
    case TOKEN_LESS:
        return read_comparison(p, RELATION, ORDER_LESS);
    case TOKEN_LESS_EQUAL:
        return read_comparison(p, RELATION, ORDER_LESS | ORDER_EQUAL);
    case TOKEN_GREATER:
        return read_comparison(p, RELATION, ORDER_GREATER);
    case TOKEN_GREATER_EQUAL:
        return read_comparison(p, RELATION, ORDER_GREATER | ORDER_EQUAL);
    case TOKEN_IS:
        return read_is_null(p);
    case TOKEN_NOT:
    case TOKEN_BETWEEN:
    case TOKEN_IN:
    case TOKEN_CONTAINS:
    case TOKEN_STARTSWITH:
    case TOKEN_ENDSWITH:
        return read_predicate(p);
    default:
        if (p->token.kind == TOKEN_CLOSE && p->depth > 0) {
            return close_bracket(p);
        }
        return expected(p, &p->token,
                        p->depth > 0 ? "an operator or )" : "an operator or the end");
    }
}

static bool check_characters(struct parser *p)
{
    struct token t = {.kind = TOKEN_OTHER, .source = p->text};

    while (t.source.len > 0) {
        uint32_t code = 0;
        uint32_t len = encoding_utf8_next(t.source, &code);

        if (len == 0 || code == 0) {
            return expected(p, &t, "UTF-8 text without NUL");
        }
        if (p->text.len - t.source.len + len > LIMIT_WHERE) {
            t.source.len = len;
            return expected(p, &t, "the end (an expression can have 4096 bytes)");
        }
        t.source = slice_of(t.source.data + len, t.source.len - len);
    }
    return true;
}

static bool parse(struct parser *p)
{
    p->rest = p->text;
    advance(p);
    if (!check_characters(p) || !read_operand(p)) {
        return false;
    }
    while (p->token.kind != TOKEN_END || p->depth > 0) {
        if (!read_operator(p)) {
            return false;
        }
    }
    return reduce(p, OR) && make_result(p, top(p), STEP_IS_TRUE);
}

static size_t string_bytes(struct slice text)
{
    return roundup(text.len, _Alignof(struct operand));
}

size_t where_check(struct slice text, struct where_error *error)
{
    struct parser p = {.text = text.data != NULL ? text : slice_text(""),
                       .error = error};

    if (!parse(&p)) {
        return 0;
    }
    return sizeof(struct where) + p.program.operand_count * sizeof(struct operand) +
           p.program.step_count * sizeof(struct step) + string_bytes(text);
}

bool where_lists_numbers(struct slice text)
{
    struct where_error error;
    struct parser p = {.text = text, .error = &error};

    return text.data != NULL && parse(&p) && p.lists_numbers;
}

/* The memory holds the program, its strings, its operands and its steps, in this order. */
const struct where *where_compile(struct slice text, void *memory)
{
    struct step steps[STEPS_MAX];
    struct where *w = memory;
    struct where_error error;
    struct parser p = {.text = text, .error = &error, .strings = (uint8_t *)(w + 1)};

    p.program.operands = (void *)(p.strings + string_bytes(text));
    p.program.steps = steps;
    CHECK(parse(&p));
    *w = p.program;
    w->steps =
        memcpy(w->operands + w->operand_count, steps, w->step_count * sizeof *steps);
    return w;
}
