/* tool_format.h: values of the command line into numbers, and numbers back into text
 * and JSON. */
#ifndef HF_BROKER_TOOL_FORMAT_H
#define HF_BROKER_TOOL_FORMAT_H

#include "raftlog/rules/filter_doubt.h"
#include "broker/base/format_time.h"
#include "proto/holdfast.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

/* What was pasted, without spaces of any kind and a pair of quotes around it. Longer texts are
 * given back as they are: no number, time or receipt is. */
#define FORMAT_PASTED 128
const char *format_pasted(const char *text, char room[FORMAT_PASTED]);

/* An id or a receipt, as printed. */
bool format_read_id(const char *text, struct hf_id *id);
bool format_read_receipt(const char *text, unsigned char receipt[HF_RECEIPT_BYTES]);

/* "k=v" of a message, the value by its shape: true and false; a whole number; one with
 * decimals; anything else is text, and so is what stands in "double quotes", without
 * them. Borrows `pair`. False: there is no name before a '='. */
bool format_read_attribute(const char *pair, struct hf_attribute *out);
/* The same of a queue, where a duration (in ms) or a size ("64KiB", "1MB", in bytes) is
 * a number, nothing at all is nil, which sets the default, and what is text there is text
 * whatever it looks like. False: `why` says what is wrong. A duration needs its unit: most
 * other brokers count in seconds, and messages would be deleted a thousand times too
 * early. */
#define FORMAT_WHY 320
bool format_read_setting(const char *pair, struct hf_attribute *out,
                         char why[FORMAT_WHY]);
/* A queue's attribute as it would be given: 30s, 256KiB. */
void format_setting(FILE *out, const struct hf_attribute *a);

/* "1.5 s", "20 ms", "2 h 5 min". */
#define FORMAT_SPAN 32
void format_span(int64_t ms, char text[FORMAT_SPAN]);

/* A line of details: the label in a column of 11, and the time. A time of 0 prints nothing. */
void format_time_line(FILE *out, const char *label, int64_t time_ms);

/* "1.2 GiB". */
void format_bytes(uint64_t bytes, char text[FORMAT_SPAN]);

/* "ready", "leased", ...; and back, -1 for no such state. */
const char *format_state(int state);
int format_read_state(const char *text);
const char *format_gone(int gone);
const char *format_role(int role);

/* Set object[name] to the text, or object[name_base64] when it is not UTF-8. Absent
 * bytes set nothing. */
void format_json_bytes(json_t *object, const char *name, struct hf_bytes bytes);
/* A time of 0 sets nothing. */
void format_json_time(json_t *object, const char *name, int64_t time_ms);
json_t *format_json_attributes(const struct hf_attribute *attributes, size_t count);
/* As `receive` prints it. */
json_t *format_json_message(const struct hf_message *message, struct hf_part_of part_of);
/* "receive", "send", "both". */
const char *format_pause(int mode);
json_t *format_json_queue(const struct hf_queue *queue, bool attributes, bool counters);

/* Users' text is printed only through these. A control character, or a byte that is not
 * UTF-8, becomes '.', so no text can drive a terminal or forge a line of output. */
void format_text(FILE *out, struct hf_bytes bytes);
/* At most `width` bytes; what was cut is shown by "...". */
void format_preview(FILE *out, struct hf_bytes bytes, size_t width);
/* The rest of a line, with an error. One of several lines follows on lines of its own, each
 * behind "    | ", so that none can pass for other output. */
void format_error(FILE *out, struct hf_bytes error);
/* Like fprintf, for at most one line: only the line feed that ends `format` passes. */
void format_print(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A whole body: with its line feeds and tabs on a terminal, and unchanged anywhere else. */
void format_body(FILE *out, struct hf_bytes body);
/* Compact JSON, with the controls that JSON allows in strings escaped too. */
void format_json_text(FILE *out, const char *json);

/* The value of an attribute, as it would be given. */
void format_value(FILE *out, const struct hf_attribute *a);

#endif
