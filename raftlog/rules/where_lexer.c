/* where_lexer.c: split a filter expression into tokens. */
#include "proto/encoding.h"
#include "raftlog/rules/where_inside.h"

struct spelling {
    const char *text;
    enum token_kind kind;
};

static const struct spelling keywords[] = {
    {"AND", TOKEN_AND},
    {"OR", TOKEN_OR},
    {"NOT", TOKEN_NOT},
    {"IS", TOKEN_IS},
    {"NULL", TOKEN_NULL},
    {"IN", TOKEN_IN},
    {"BETWEEN", TOKEN_BETWEEN},
    {"TRUE", TOKEN_TRUE},
    {"FALSE", TOKEN_FALSE},
    {"CONTAINS", TOKEN_CONTAINS},
    {"STARTSWITH", TOKEN_STARTSWITH},
    {"ENDSWITH", TOKEN_ENDSWITH},
};

/* A longer symbol comes before its prefix. */
static const struct spelling symbols[] = {
    {"<>", TOKEN_NOT_EQUAL}, {"<=", TOKEN_LESS_EQUAL}, {">=", TOKEN_GREATER_EQUAL},
    {"<", TOKEN_LESS},       {">", TOKEN_GREATER},     {"=", TOKEN_EQUAL},
    {"(", TOKEN_OPEN},       {")", TOKEN_CLOSE},       {",", TOKEN_COMMA},
    {"+", TOKEN_PLUS},       {"-", TOKEN_MINUS},       {"!=", TOKEN_OTHER},
    {"/*", TOKEN_UNCLOSED},
};

static bool has_at(struct slice text, uint32_t at, const char *part)
{
    for (; *part != '\0'; part++, at++) {
        if (at >= text.len || text.data[at] != (uint8_t)*part) {
            return false;
        }
    }
    return true;
}

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f';
}

static bool starts_name(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || c == '$';
}

/* The length of the white space or complete comment at the start of a text. */
static uint32_t blank_length(struct slice text)
{
    uint32_t at = 2;

    if (has_at(text, 0, "--")) {
        while (at < text.len && text.data[at] != '\n' && text.data[at] != '\r') {
            at++;
        }
        return at;
    }
    if (has_at(text, 0, "/*")) {
        while (at < text.len && !has_at(text, at, "*/")) {
            at++;
        }
        return at < text.len ? at + 2 : 0;
    }
    return text.len > 0 && is_space(text.data[0]);
}

/* The closing character stands for itself if it is written twice. */
static uint32_t read_quoted(struct slice text, uint8_t close, struct token *t)
{
    for (uint32_t at = 1; at < text.len; at++) {
        if (text.data[at] == close && (++at == text.len || text.data[at] != close)) {
            t->kind = close == '\'' ? TOKEN_STRING : TOKEN_QUOTED_NAME;
            return at;
        }
    }
    t->kind = TOKEN_UNCLOSED;
    return 1;
}

static uint32_t read_word(struct slice text, struct token *t)
{
    uint32_t len = 1;

    while (len < text.len &&
           (starts_name(text.data[len]) || is_digit(text.data[len]))) {
        len++;
    }
    t->kind = TOKEN_NAME;
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        if (where_is_word(slice_of(text.data, len), keywords[i].text)) {
            t->kind = keywords[i].kind;
        }
    }
    return len;
}

/* An integer may end with L, as in Java. */
static uint32_t read_number(struct slice text, struct token *t)
{
    uint32_t len = decimal_read(text, &t->number);
    uint32_t digits = 0;

    if (len == 0) {
        t->kind = TOKEN_OTHER;
        return 1;
    }
    while (digits < len && is_digit(text.data[digits])) {
        digits++;
    }
    t->kind = TOKEN_NUMBER;
    return len + (digits == len && (has_at(text, len, "L") || has_at(text, len, "l")));
}

static uint32_t read_token(struct slice text, struct token *t)
{
    uint8_t c = text.data[0];
    uint32_t code;

    if (c == '\'' || c == '[') {
        return read_quoted(text, c == '[' ? ']' : c, t);
    }
    if (starts_name(c)) {
        return read_word(text, t);
    }
    if (is_digit(c) || c == '.') {
        return read_number(text, t);
    }
    for (size_t i = 0; i < sizeof symbols / sizeof symbols[0]; i++) {
        if (has_at(text, 0, symbols[i].text)) {
            t->kind = symbols[i].kind;
            return (uint32_t)strlen(symbols[i].text);
        }
    }
    t->kind = TOKEN_OTHER;
    return encoding_utf8_next(text, &code);
}

struct token where_next_token(struct slice *rest)
{
    struct token t = {.kind = TOKEN_END};
    uint32_t len;

    while ((len = blank_length(*rest)) > 0) {
        *rest = slice_of(rest->data + len, rest->len - len);
    }
    len = rest->len > 0 ? read_token(*rest, &t) : 0;
    t.source = slice_of(rest->data, len);
    *rest = slice_of(rest->data + len, rest->len - len);
    return t;
}
