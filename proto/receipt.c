/* receipt.c: message ids and receipts: their bytes and their printed forms. */
#include "proto/receipt.h"
#include "proto/crc32c.h"
#include "proto/encoding.h"

#include <stddef.h>

#define RECEIPT_VERSION 1u
#define RECEIPT_CHECKED 27u /* bytes before the check code */

static void put_be(uint8_t *p, uint64_t value, unsigned bytes)
{
#pragma GCC unroll 8 /* then it becomes one store */
    for (unsigned i = bytes; i > 0; i--) {
        p[i - 1] = (uint8_t)value;
        value >>= 8;
    }
}

static uint64_t get_be(const uint8_t *p, unsigned bytes)
{
    uint64_t value = 0;

#pragma GCC unroll 8
    for (unsigned i = 0; i < bytes; i++) {
        value = value << 8 | p[i];
    }
    return value;
}

void message_id_pack(struct message_id id, uint8_t bytes[MESSAGE_ID_BYTES])
{
    put_be(bytes, id.high, 8);
    put_be(bytes + 8, id.low, 8);
}

struct message_id message_id_unpack(const uint8_t bytes[MESSAGE_ID_BYTES])
{
    return (struct message_id){.high = get_be(bytes, 8), .low = get_be(bytes + 8, 8)};
}

void message_id_format(struct message_id id, char text[MESSAGE_ID_TEXT])
{
    uint8_t bytes[MESSAGE_ID_BYTES];

    message_id_pack(id, bytes);
    (void)encoding_to_hex(slice_of(bytes, sizeof bytes), text);
}

static int alias_parse(const char *text, struct message_id *id)
{
    uint64_t value = 0;

    if (*text == '\0') {
        return HF_E_INVALID_ARGUMENT;
    }
    for (; *text != '\0'; text++) {
        uint64_t digit = (uint64_t)(*text - '0');

        if (*text < '0' || *text > '9' || value > (UINT64_MAX - digit) / 10) {
            return HF_E_INVALID_ARGUMENT;
        }
        value = value * 10 + digit;
    }
    *id = (struct message_id){.low = value};
    return HF_OK;
}

bool message_id_read(struct slice text, uint8_t bytes[MESSAGE_ID_BYTES])
{
    uint8_t digits[2 * MESSAGE_ID_BYTES];
    size_t len = 0;

    if (text.len != sizeof digits + 4) {
        return text.len == sizeof digits && encoding_from_hex(text, bytes);
    }
    for (uint32_t i = 0; i < text.len && len < sizeof digits; i++) {
        if (i != 8 && i != 13 && i != 18 && i != 23) {
            digits[len++] = text.data[i];
        } else if (text.data[i] != '-') {
            return false;
        }
    }
    return encoding_from_hex(slice_of(digits, len), bytes);
}

int message_id_parse(const char *text, struct message_id *id)
{
    uint8_t bytes[MESSAGE_ID_BYTES];

    if (!message_id_read(slice_text(text), bytes)) {
        return alias_parse(text, id);
    }
    *id = message_id_unpack(bytes);
    return HF_OK;
}

static uint32_t receipt_check(const uint8_t *bytes, uint64_t salt)
{
    uint8_t salt_bytes[8];

    put_be(salt_bytes, salt, sizeof salt_bytes);
    return crc32c(crc32c(0, salt_bytes, sizeof salt_bytes), bytes, RECEIPT_CHECKED);
}

void receipt_pack(const struct receipt *receipt, uint64_t salt,
                  uint8_t bytes[RECEIPT_BYTES])
{
    bytes[0] = RECEIPT_VERSION;
    put_be(bytes + 1, receipt->shard, 2);
    put_be(bytes + 3, receipt->queue, 4);
    put_be(bytes + 7, receipt->message, 8);
    put_be(bytes + 15, receipt->epoch, 4);
    put_be(bytes + 19, (uint64_t)receipt->deadline_ms, 8);
    put_be(bytes + RECEIPT_CHECKED, receipt_check(bytes, salt), 4);
}

int receipt_unpack(struct slice bytes, uint64_t salt, struct receipt *receipt)
{
    const uint8_t *p = bytes.data;

    if (p == NULL || bytes.len != RECEIPT_BYTES || p[0] != RECEIPT_VERSION) {
        return HF_E_RECEIPT_MALFORMED;
    }
    if (get_be(p + RECEIPT_CHECKED, 4) != receipt_check(p, salt)) {
        return HF_E_RECEIPT_MALFORMED;
    }
    *receipt = (struct receipt){
        .shard = (uint16_t)get_be(p + 1, 2),
        .queue = (uint32_t)get_be(p + 3, 4),
        .message = get_be(p + 7, 8),
        .epoch = (uint32_t)get_be(p + 15, 4),
        .deadline_ms = (int64_t)get_be(p + 19, 8),
    };
    return HF_OK;
}

void receipt_format(const uint8_t bytes[RECEIPT_BYTES], char text[RECEIPT_TEXT])
{
    (void)encoding_to_hex(slice_of(bytes, RECEIPT_BYTES), text);
}

int receipt_parse(const char *text, uint8_t bytes[RECEIPT_BYTES])
{
    uint8_t parsed[RECEIPT_BYTES];

    if (strlen(text) != 2 * sizeof parsed || !encoding_from_hex(slice_text(text), parsed)) {
        return HF_E_RECEIPT_MALFORMED;
    }
    memcpy(bytes, parsed, sizeof parsed);
    return HF_OK;
}
