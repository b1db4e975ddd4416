/* tool_format.c: values of the command line into numbers, and numbers back. */
#include "broker/tool/tool_format.h"

#include "broker/base/invisible.h"
#include "broker/base/units.h"
#include "broker/message/text.h"
#include "broker/message/view_json.h"
#include "broker/tool/tool_json.h"
#include "proto/encoding.h"
#include "proto/queue_attributes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#define DAY_MS ((int64_t)86400000)

const char *format_pasted(const char *text, char room[FORMAT_PASTED])
{
    char *inside;
    size_t len;

    if (strlen(text) >= FORMAT_PASTED) {
        return text;
    }
    memcpy(room, text, strlen(text) + 1);
    inside = invisible_trim(room);
    len = strlen(inside);
    if (len > 2 && (inside[0] == '"' || inside[0] == '\'') && inside[len - 1] == inside[0]) {
        inside[len - 1] = '\0';
        inside++;
    }
    return inside;
}

bool format_read_id(const char *text, struct hf_id *id)
{
    char room[FORMAT_PASTED];

    return hf_id_parse(format_pasted(text, room), id) == HF_OK;
}

bool format_read_receipt(const char *text, unsigned char receipt[HF_RECEIPT_BYTES])
{
    char room[FORMAT_PASTED];

    return hf_receipt_parse(format_pasted(text, room), receipt) == HF_OK;
}

/* ---- times ---- */

void format_span(int64_t ms, char text[FORMAT_SPAN])
{
    if (ms < 1000) {
        snprintf(text, FORMAT_SPAN, "%" PRId64 " ms", ms);
    } else if (ms < 60000) {
        snprintf(text, FORMAT_SPAN, "%" PRId64 ".%" PRId64 " s", ms / 1000,
                 ms % 1000 / 100);
    } else if (ms < 3600000) {
        snprintf(text, FORMAT_SPAN, "%" PRId64 " min %" PRId64 " s", ms / 60000,
                 ms % 60000 / 1000);
    } else if (ms < DAY_MS) {
        snprintf(text, FORMAT_SPAN, "%" PRId64 " h %" PRId64 " min", ms / 3600000,
                 ms % 3600000 / 60000);
    } else {
        snprintf(text, FORMAT_SPAN, "%" PRId64 " d %" PRId64 " h", ms / DAY_MS,
                 ms % DAY_MS / 3600000);
    }
}

void format_bytes(uint64_t bytes, char text[FORMAT_SPAN])
{
    static const char *const names[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double value = (double)bytes;
    size_t i = 0;

    for (; value >= 1024 && i < 4; i++) {
        value /= 1024;
    }
    snprintf(text, FORMAT_SPAN, "%.*f %s", i > 0 && value < 10 ? 1 : 0, value, names[i]);
}

/* ---- attributes ---- */

static bool is_whole_number(const char *text, int64_t *value)
{
    const char *digits = text[0] == '-' ? text + 1 : text;

    /* 007 is not 7: who writes it that way means text. */
    if (digits[0] == '0' && digits[1] != '\0') {
        return false;
    }
    return unit_read_number(text, INT64_MIN, INT64_MAX, value);
}

/* 1.5 and -0.25; 1.50 and .5 are not: who writes them that way means text. */
static bool is_real_number(const char *text, double *value)
{
    const char *digits = text[0] == '-' ? text + 1 : text;
    size_t whole = strspn(digits, "0123456789");
    size_t decimals = 0;
    char again[64];

    if (whole == 0 || whole > 15 || (whole > 1 && digits[0] == '0') ||
        digits[whole] != '.') {
        return false;
    }
    decimals = strspn(digits + whole + 1, "0123456789");
    if (decimals == 0 || whole + decimals > 15 ||
        digits[whole + 1 + decimals] != '\0') {
        return false;
    }
    *value = strtod(text, NULL);
    snprintf(again, sizeof again, "%.*f", (int)decimals, *value);
    return strcmp(again, text) == 0 && text[strlen(text) - 1] != '0';
}

static bool split_pair(const char *pair, struct hf_attribute *out, const char **value)
{
    const char *equals = strchr(pair, '=');

    if (equals == NULL || equals == pair) {
        return false;
    }
    *value = equals + 1;
    memset(out, 0, sizeof *out);
    out->name = hf_data(pair, (size_t)(equals - pair));
    return true;
}

static void set_text(struct hf_attribute *a, const char *value)
{
    size_t len = strlen(value);

    a->type = HF_TEXT;
    a->bytes = len >= 2 && value[0] == '"' && value[len - 1] == '"'
                   ? hf_data(value + 1, len - 2)
                   : hf_data(value, len);
}

/* True, false, or a whole number. */
static bool set_common(struct hf_attribute *a, const char *value)
{
    int64_t number;

    if (strcmp(value, "true") == 0 || strcmp(value, "false") == 0) {
        a->type = HF_BOOL;
        a->integer = value[0] == 't';
        return true;
    }
    if (is_whole_number(value, &number)) {
        a->type = HF_INT;
        a->integer = number;
        return true;
    }
    return false;
}

bool format_read_attribute(const char *pair, struct hf_attribute *out)
{
    const char *value;

    if (!split_pair(pair, out, &value)) {
        return false;
    }
    if (set_common(out, value)) {
        return true;
    }
    if (is_real_number(value, &out->real)) {
        out->type = HF_REAL;
    } else {
        set_text(out, value);
    }
    return true;
}

static enum unit_kind kind_of(const struct hf_attribute *a)
{
    return unit_kind_of((const char *)a->name.data, a->name.len);
}

/* Does a word of a list of waits lack its unit? */
static bool has_bare_number(const char *waits)
{
    static const char between[] = " ,";

    for (waits += strspn(waits, between); *waits != '\0';
         waits += strspn(waits, between)) {
        size_t len = strcspn(waits, between);

        if (strspn(waits, "0123456789") == len && strspn(waits, "0") != len) {
            return true;
        }
        waits += len;
    }
    return false;
}

static void say_units(const char *pair, int64_t number, char why[FORMAT_WHY])
{
    const struct unit *best = &unit_durations[1];

    for (const struct unit *u = best; u->name != NULL; u++) {
        best = number % (u->factor / 1000) == 0 ? u : best;
    }
    if (best == &unit_durations[1]) {
        snprintf(why, FORMAT_WHY, "'%.100s' has no unit: write %" PRId64 "s or "
                                  "%" PRId64 "ms", pair, number, number);
    } else {
        snprintf(why, FORMAT_WHY, "'%.100s' has no unit: write %" PRId64 "s, "
                                  "%" PRId64 "%s or %" PRId64 "ms", pair, number, number / (best->factor / 1000),
                 best->name, number);
    }
}

static bool refuse_setting(const char *pair, const char *what, char why[FORMAT_WHY])
{
    snprintf(why, FORMAT_WHY, "'%.100s' %s", pair, what);
    return false;
}

bool format_read_setting(const char *pair, struct hf_attribute *out,
                         char why[FORMAT_WHY])
{
    static char waits[LIMIT_RETRY_STEPS_TEXT + 1]; /* a command sets one such list */
    char room[FORMAT_PASTED];
    const char *given;
    const char *value;

    if (!split_pair(pair, out, &given)) {
        return refuse_setting(pair, "is not NAME=VALUE", why);
    }
    while (out->name.len > 1 && pair[out->name.len - 1] == ' ') {
        out->name.len--;
    }
    value = format_pasted(given, room);
    if (value[0] == '\0') {
        out->type = HF_NIL;
        return true;
    }
    if (kind_of(out) != UNIT_TEXT) {
        if (set_common(out, value)) {
            if (kind_of(out) == UNIT_MS && out->type == HF_INT && out->integer > 0) {
                say_units(pair, out->integer, why);
                return false;
            }
            return true;
        }
        if (unit_read_amount(value, kind_of(out), &out->integer)) {
            out->type = HF_INT;
            return true;
        }
    }
    switch (kind_of(out)) {
    case UNIT_MS:
        return refuse_setting(pair, unit_duration_problem(value), why);
    case UNIT_BYTES:
        return refuse_setting(pair, "is not a size like 65536, 64KiB or 1MB", why);
    default:
        out->type = HF_TEXT; /* of `pair`, which outlives us */
        out->bytes = hf_data(strstr(given, value), strlen(value));
    }
    if (out->name.len != 11 || memcmp(pair, "retry_steps", 11) != 0) {
        return true;
    }
    if (unit_simplify_waits(value, waits, sizeof waits)) {
        out->bytes = hf_text(waits);
    }
    return !has_bare_number(value) ||
           refuse_setting(pair, "has a duration without a unit: write "
                                "\"retry_steps=1s 10s 5m\"",
                          why);
}

static void put_in_units(FILE *out, int64_t value, const struct unit *units)
{
    const struct unit *best = unit_for(value, units);

    fprintf(out, "%" PRId64 "%s", value / best->factor, best->name);
}

void format_setting(FILE *out, const struct hf_attribute *a)
{
    if (a->type == HF_INT && kind_of(a) == UNIT_MS) {
        put_in_units(out, a->integer, unit_durations);
    } else if (a->type == HF_INT && kind_of(a) == UNIT_BYTES && a->integer > 0) {
        put_in_units(out, a->integer, unit_sizes);
    } else {
        format_value(out, a);
    }
}

/* ---- names of numbers ---- */

static const char *const states[] = {"deleted",   "ready",  "leased",
                                     "scheduled", "parked", "acked"};

const char *format_state(int state)
{
    return state >= 0 && state < (int)(sizeof states / sizeof *states) ? states[state]
                                                                       : "unknown";
}

int format_read_state(const char *text)
{
    for (int i = HF_MESSAGE_READY; i <= HF_MESSAGE_ACKED; i++) {
        if (strcmp(states[i], text) == 0) {
            return i;
        }
    }
    return -1;
}

const char *format_gone(int gone)
{
    static const char *const names[] = {"unknown",       "acked",     "expired",
                                        "dead-lettered", "cancelled", "purged",
                                        "queue deleted", "routed", "rolled back"};

    return gone >= 0 && gone < (int)(sizeof names / sizeof *names) ? names[gone]
                                                                   : "unknown";
}

const char *format_role(int role)
{
    static const char *const names[] = {"blank", "spare", "standby", "voter"};

    return role >= 0 && role < (int)(sizeof names / sizeof *names) ? names[role]
                                                                   : "unknown";
}

/* ---- JSON ---- */

void format_json_bytes(json_t *object, const char *name, struct hf_bytes bytes)
{
    if (bytes.data != NULL) {
        (void)view_json_add_bytes(object, name, slice_of(bytes.data, bytes.len));
    }
}

static void put_value(json_t *object, const char *name, const struct hf_attribute *a)
{
    switch (a->type) {
    case HF_NIL:
        json_object_set_new(object, name, json_null());
        break;
    case HF_BOOL:
        json_object_set_new(object, name, json_boolean(a->integer));
        break;
    case HF_INT:
        json_object_set_new(object, name, json_integer(a->integer));
        break;
    case HF_UINT:
        json_object_set_new(object, name, json_real((double)a->unsigned_integer));
        break;
    case HF_REAL:
        json_object_set_new(object, name, json_real(a->real));
        break;
    case HF_TEXT:
    case HF_DATA:
        format_json_bytes(object, name, a->bytes);
        break;
    }
}

/* {"k": v, ...} */
json_t *format_json_attributes(const struct hf_attribute *attributes, size_t count)
{
    json_t *object = json_object();

    for (size_t i = 0; i < count; i++) {
        char name[256];
        size_t len = attributes[i].name.len;

        len = len < sizeof name ? len : sizeof name - 1;
        memcpy(name, attributes[i].name.data, len);
        name[len] = '\0';
        put_value(object, name, &attributes[i]);
    }
    return object;
}

static void put_u64(json_t *object, const char *name, uint64_t value)
{
    json_object_set_new(object, name, json_integer((json_int_t)value));
}

static void put_i64(json_t *object, const char *name, int64_t value)
{
    json_object_set_new(object, name, json_integer(value));
}

static void put_bytes_or_null(json_t *object, const char *name, struct hf_bytes bytes)
{
    if (bytes.data == NULL) {
        json_object_set_new(object, name, json_null());
    }
    format_json_bytes(object, name, bytes);
}

static json_t *format_json_letters(const struct hf_message *m)
{
    json_t *list = json_array();

    for (size_t i = 0; i < m->dead_letter_count; i++) {
        const struct hf_dead_letter *l = &m->dead_letters[i];
        json_t *object = json_object();

        format_json_bytes(object, "queue", l->queue);
        format_json_bytes(object, "reason", l->reason);
        put_u64(object, "deliveries", l->deliveries);
        put_u64(object, "failures", l->failures);
        put_i64(object, "dead_lettered_at", l->at_ms);
        format_json_bytes(object, "consumer", l->consumer);
        format_json_bytes(object, "last_error", l->last_error);
        json_array_append_new(list, object);
    }
    return list;
}

void format_json_time(json_t *object, const char *name, int64_t time_ms)
{
    if (time_ms != 0) {
        put_i64(object, name, time_ms);
    }
}

void format_time_line(FILE *out, const char *label, int64_t time_ms)
{
    char text[FORMAT_TIME];

    if (time_ms != 0) {
        format_time(time_ms, text);
        fprintf(out, "%-11s %s\n", label, text);
    }
}

json_t *format_json_message(const struct hf_message *m, struct hf_part_of part_of)
{
    json_t *object = json_object();
    char text[HF_RECEIPT_TEXT];
    char id[HF_ID_TEXT];

    hf_id_format(m->id, id);
    json_object_set_new(object, "id", json_string(id));
    format_json_bytes(object, "queue", m->queue);
    if (hf_receipt_format(m->receipt, text) == HF_OK) {
        json_object_set_new(object, "receipt", json_string(text));
    }
    format_json_bytes(object, "body", m->body);
    tool_json_add_contents(object, m);
    put_bytes_or_null(object, "tag", m->tag);
    put_bytes_or_null(object, "group", m->group);
    if (m->follows) {
        json_object_set_new(object, "follows", json_true());
    }
    put_u64(object, "priority", m->priority);
    put_u64(object, "deliveries", m->deliveries);
    put_u64(object, "failures", m->failures);
    json_object_set_new(object, "state", json_string(format_state(m->state)));
    if (m->retry) {
        json_object_set_new(object, "retry", json_true());
    }
    put_i64(object, "sent_at", m->sent_at);
    put_i64(object, "first_received_at", m->first_received_at);
    put_i64(object, "next_visible_at", m->next_visible_at);
    if (m->topic_id.low != 0) {
        char topic_id[HF_ID_TEXT];

        hf_id_format(m->topic_id, topic_id);
        json_object_set_new(object, "topic_message_id", json_string(topic_id));
    }
    format_json_bytes(object, "bundle", part_of.bundle);
    format_json_bytes(object, "bundle_queue", part_of.bundle_queue);
    format_json_time(object, "leased_since", m->leased_since);
    if (m->version != 0) {
        put_u64(object, "version", m->version);
    }
    format_json_bytes(object, "consumer", m->consumer);
    format_json_bytes(object, "last_error", m->last_error);
    if (m->dead_letter_count != 0) {
        json_object_set_new(object, "dead_letters", format_json_letters(m));
    }
    return object;
}

const char *format_pause(int mode)
{
    static const char *const names[] = {"none", "receive", "send", "both"};

    return mode >= 0 && mode < 4 ? names[mode] : "?";
}

json_t *format_json_queue(const struct hf_queue *q, bool attributes, bool counters)
{
    json_t *object = json_object();

    format_json_bytes(object, "queue", q->name);
    if (counters) {
        put_u64(object, "ready", q->ready);
        put_u64(object, "leased", q->leased);
        put_u64(object, "scheduled", q->scheduled);
        put_u64(object, "parked", q->parked);
        put_u64(object, "acked", q->acked);
        put_u64(object, "bytes", q->bytes);
        put_i64(object, "oldest_ready_ms", q->oldest_ready_ms);
        put_u64(object, "overdue", q->overdue);
        put_u64(object, "sent", q->sent);
        put_u64(object, "received", q->received);
        put_u64(object, "acked_total", q->acked_total);
        put_u64(object, "failed", q->failed);
        put_u64(object, "dead_lettered", q->dead_lettered);
        put_u64(object, "expired", q->expired);
        put_u64(object, "purged", q->purged);
        put_u64(object, "acked_bytes", q->acked_bytes);
        if (q->paused != HF_PAUSE_NONE) {
            json_object_set_new(object, "paused", json_string(format_pause(q->paused)));
            put_i64(object, "paused_until", q->paused_until);
            format_json_bytes(object, "pause_reason", q->pause_reason);
        }
    }
    if (attributes) {
        json_object_set_new(object, "attributes",
                            format_json_attributes(q->attributes, q->attribute_count));
    }
    return object;
}

/* ---- text ---- */

/* Write whole characters, up to `limit` bytes. `kept` names the controls that pass. */
static void put_printable(FILE *out, struct hf_bytes bytes, size_t limit, const char *kept)
{
    const unsigned char *data = bytes.data;

    for (size_t at = 0; at < limit;) {
        uint32_t c = 0;
        size_t left = bytes.len - at;
        size_t len = encoding_utf8_next(slice_of(data + at, left < 4 ? left : 4), &c);

        if (at + len > limit) {
            break;
        }
        if (len > 0 &&
            (!invisible_is_control(c) || (c > 0 && c < 0x20 && strchr(kept, (int)c) != NULL))) {
            fwrite(data + at, 1, len, out);
        } else {
            fputc('.', out);
        }
        at += len > 0 ? len : 1;
    }
}

void format_preview(FILE *out, struct hf_bytes bytes, size_t width)
{
    put_printable(out, bytes, bytes.len <= width ? bytes.len : width - 3, "");
    if (bytes.len > width) {
        fputs("...", out);
    }
}

void format_text(FILE *out, struct hf_bytes bytes)
{
    put_printable(out, bytes, bytes.len, "");
}

void format_error(FILE *out, struct hf_bytes error)
{
    const char *at = error.data;
    const char *end = at + error.len;

    while (end > at && (end[-1] == '\n' || end[-1] == '\r')) {
        end--;
    }
    if (memchr(at, '\n', (size_t)(end - at)) == NULL) {
        fputc(' ', out);
        format_text(out, hf_data(at, (size_t)(end - at)));
        at = end;
    }
    while (at < end) {
        const char *next = memchr(at, '\n', (size_t)(end - at));
        size_t len = (size_t)((next != NULL ? next : end) - at);
        struct hf_bytes line = hf_data(at, len - (len > 0 && at[len - 1] == '\r'));

        fputs("\n    | ", out);
        put_printable(out, line, line.len, "\t");
        at = next != NULL ? next + 1 : end;
    }
    fputc('\n', out);
}

void format_body(FILE *out, struct hf_bytes body)
{
    if (isatty(fileno(out))) {
        put_printable(out, body, body.len, "\t\n");
    } else {
        fwrite(body.data, 1, body.len, out);
    }
}

void format_print(FILE *out, const char *format, ...)
{
    size_t ends_line = format[0] != '\0' && format[strlen(format) - 1] == '\n';
    char *text = NULL;
    va_list args;
    int len;

    va_start(args, format);
    len = vasprintf(&text, format, args);
    va_end(args);
    if (len < 0) {
        fputs("(out of memory)", out);
    } else {
        format_text(out, hf_data(text, (size_t)len - ends_line));
        free(text);
    }
    if (ends_line) {
        fputc('\n', out);
    }
}

void format_json_text(FILE *out, const char *json)
{
    struct slice rest = slice_text(json);

    while (rest.len > 0) {
        uint32_t c = 0xfffd;
        unsigned len = encoding_utf8_next(rest, &c);

        if (len == 0 || invisible_is_control(c)) {
            fprintf(out, "\\u%04X", len == 0 ? 0xfffdu : (unsigned)c);
        } else {
            fwrite(rest.data, 1, len, out);
        }
        len += len == 0;
        rest = slice_of(rest.data + len, rest.len - len);
    }
}

void format_value(FILE *out, const struct hf_attribute *a)
{
    char real[TEXT_NUMBER_BYTES];

    switch (a->type) {
    case HF_NIL:
        break;
    case HF_BOOL:
        fputs(a->integer ? "true" : "false", out);
        break;
    case HF_INT:
        fprintf(out, "%" PRId64, a->integer);
        break;
    case HF_UINT:
        fprintf(out, "%" PRIu64, a->unsigned_integer);
        break;
    case HF_REAL:
        text_of_real(a->real, real);
        fputs(real, out);
        break;
    case HF_TEXT:
    case HF_DATA:
        format_preview(out, a->bytes, 200);
        break;
    }
}
