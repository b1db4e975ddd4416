/* decimal.h: exact decimal numbers of any length, for filter expressions.
 *
 * Only integer arithmetic is used, so results do not depend on the processor, the C library
 * or the locale. The state machine routes by them: they must never change. */
#ifndef HF_PROTO_DECIMAL_H
#define HF_PROTO_DECIMAL_H

#include "proto/slice.h"

/* The value is sign * 0.DIGITS * 10^exponent, and the first digit is not 0. */
struct decimal {
    int32_t sign; /* -1, 0 or 1 */
    int32_t exponent;
    uint64_t head; /* the first 19 digits, padded with zeros */
    /* The remaining digits, without trailing zeros. They may include the decimal point. */
    struct slice tail;
};

/* Read the number at the start of `text`: 12, 1.5, .5, 5. or 5E-3, with an optional sign.
 * Returns its length, or 0 if there is none or its exponent exceeds 999,999,999. `out`
 * borrows from the text. */
uint32_t decimal_read(struct slice text, struct decimal *out);

/* Negative, 0 or positive as `a` is less than, equal to or greater than `b`. */
int decimal_compare(const struct decimal *a, const struct decimal *b);

#define DECIMAL_TEXT_BYTES 32u

/* Write the digits of an integer. The result points into `room`. */
struct slice decimal_of_integer(bool negative, uint64_t magnitude,
                                uint8_t room[DECIMAL_TEXT_BYTES]);

/* Write the shortest text that identifies the IEEE 754 double with these bits, in the layout
 * of printf's %g: 0.1, 100, 1e+21. Or "NaN", "Infinity" or "-Infinity". */
struct slice decimal_of_double(uint64_t bits, uint8_t room[DECIMAL_TEXT_BYTES]);

#endif
