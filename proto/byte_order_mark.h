/* byte_order_mark.h: the bytes that some editors put in front of a text to name its encoding. */
#ifndef HF_PROTO_BYTE_ORDER_MARK_H
#define HF_PROTO_BYTE_ORDER_MARK_H

#include <stdbool.h>
#include <string.h>

#define BYTE_ORDER_MARK_UTF8     "\xef\xbb\xbf"
#define BYTE_ORDER_MARK_UTF16_LE "\xff\xfe"
#define BYTE_ORDER_MARK_UTF16_BE "\xfe\xff"
#define BYTE_ORDER_MARK_UTF32_LE "\xff\xfe\0\0"
#define BYTE_ORDER_MARK_UTF32_BE "\0\0\xfe\xff"

/* The length of the UTF-8 mark with which the text begins, or 0. */
static inline size_t byte_order_mark_utf8_len(const void *text, size_t len)
{
    const size_t mark = sizeof BYTE_ORDER_MARK_UTF8 - 1;

    return len >= mark && memcmp(text, BYTE_ORDER_MARK_UTF8, mark) == 0 ? mark : 0;
}

static inline bool byte_order_mark_is_utf16(const void *text, size_t len)
{
    return len >= 2 && (memcmp(text, BYTE_ORDER_MARK_UTF16_LE, 2) == 0 ||
                        memcmp(text, BYTE_ORDER_MARK_UTF16_BE, 2) == 0);
}

#endif
