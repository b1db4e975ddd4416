/* test.h: what every cmocka program includes: cmocka, the headers that must precede it, and the
 * parts of the C library that nearly every test uses. */
#ifndef HF_TESTS_LIB_TEST_H
#define HF_TESTS_LIB_TEST_H

#include "proto/slice.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* Does the text, such as the message of an error, contain these words? */
static inline bool says(struct slice text, const char *word)
{
    return text.data != NULL && memmem(text.data, text.len, word, strlen(word)) != NULL;
}

#endif
