/* where_inside.h: what the lexer, the parser and the evaluator of where.h share. */
#ifndef HF_PROTO_WHERE_INSIDE_H
#define HF_PROTO_WHERE_INSIDE_H

#include "raftlog/rules/where.h"

/* ---- tokens ---- */

enum token_kind {
    TOKEN_END,
    TOKEN_NAME,
    TOKEN_QUOTED_NAME,
    TOKEN_STRING,
    TOKEN_NUMBER,
    TOKEN_OPEN,
    TOKEN_CLOSE,
    TOKEN_COMMA,
    TOKEN_PLUS,
    TOKEN_MINUS,
    TOKEN_EQUAL,
    TOKEN_NOT_EQUAL,
    TOKEN_LESS,
    TOKEN_LESS_EQUAL,
    TOKEN_GREATER,
    TOKEN_GREATER_EQUAL,
    TOKEN_AND,
    TOKEN_OR,
    TOKEN_NOT,
    TOKEN_IS,
    TOKEN_NULL,
    TOKEN_IN,
    TOKEN_BETWEEN,
    TOKEN_TRUE,
    TOKEN_FALSE,
    TOKEN_CONTAINS,
    TOKEN_STARTSWITH,
    TOKEN_ENDSWITH,
    TOKEN_UNCLOSED, /* a string, quoted name or comment that reaches the end */
    TOKEN_OTHER     /* a character that begins no token */
};

struct token {
    enum token_kind kind;
    struct slice source; /* as it is written, with any quotes */
    struct decimal number;
};

/* Take the next token off `rest`, which is valid UTF-8. */
struct token where_next_token(struct slice *rest);

/* ---- programs ----
 *
 * A program is a list of steps for a stack of truth values. A step reads its other operands
 * from the message or from the table of constants and names. */

/* The most operators that can wait for their right operand. Each has at most one value on the
 * stack. */
#define WHERE_PENDING 256u

enum operand_kind {
    OPERAND_ATTRIBUTE,
    OPERAND_TAG,
    OPERAND_KEYS,
    OPERAND_STRING,
    OPERAND_NUMBER,
    OPERAND_BOOLEAN,
    OPERAND_RESULT /* only while parsing: a value on the stack */
};

struct operand {
    enum operand_kind kind;
    union {
        struct where_value value; /* Of a constant. */
        struct {                  /* Of an attribute. */
            struct slice name;
            uint64_t name_key;
        };
    };
};

/* The outcomes of a comparison. A step is true for those in its `accepts`. */
enum { ORDER_LESS = 1, ORDER_EQUAL = 2, ORDER_GREATER = 4 };

enum step_code {
    /* These push a value. */
    STEP_COMPARE_NUMBERS,
    STEP_COMPARE_STRINGS,
    STEP_IN,         /* the strings are the `count` operands from `right` on */
    STEP_IN_NUMBERS, /* and likewise the numbers */
    STEP_CONTAINS,
    STEP_STARTSWITH,
    STEP_ENDSWITH,
    STEP_IS_NULL,
    STEP_IS_TRUE,  /* an operand that stands alone */
    STEP_AS_TRUTH, /* an operand that is compared with a truth value */
    /* These work on the top of the stack. */
    STEP_SKIP_IF_FALSE, /* continue at the step `right` */
    STEP_SKIP_IF_TRUE,
    STEP_AND,
    STEP_OR,
    STEP_NOT,
    STEP_IS_UNKNOWN,
    STEP_COMPARE_TRUTHS
};

struct step {
    uint8_t code;
    /* The ORDER bits for which the step is true. A step that does not compare treats a match as
     * ORDER_EQUAL, and a mismatch as ORDER_LESS. */
    uint8_t accepts;
    uint16_t left, right, count;
};

struct where {
    struct step *steps;
    struct operand *operands;
    uint32_t step_count, operand_count;
    /* The further steps that its lists of numbers would take as ORs. They count as work. */
    uint32_t saved_steps;
};

/* A name of up to this many bytes shares its key with no other name. */
#define WHERE_SHORT_NAME 7u

static inline uint64_t where_name_key(struct slice name)
{
    const bool is_short = name.len <= WHERE_SHORT_NAME;
    const uint64_t factor =
        is_short ? 256 : UINT64_C(1099511628211); /* The prime of FNV. */
    uint64_t key = 1;

    for (uint32_t i = 0; i < name.len; i++) {
        key = key * factor ^ name.data[i];
    }
    return is_short ? key : key | UINT64_C(1) << 63;
}

/* `word` is in upper case. Unlike strncasecmp, this does not depend on the locale. */
static inline bool where_is_word(struct slice text, const char *word)
{
    uint32_t i = 0;

    while (i < text.len && word[i] != '\0' && (text.data[i] & ~0x20) == word[i]) {
        i++;
    }
    return i == text.len && word[i] == '\0';
}

#endif
