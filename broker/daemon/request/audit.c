/* audit.c: see audit.h. */
#include "broker/daemon/request/audit.h"

#include "broker/daemon/request/access.h"
#include "broker/daemon/request/audit.gen.h"
#include "proto/field.h"
#include "proto/pack.h"
#include "proto/push_settings.h"
#include "proto/push_url.h"
#include "proto/receipt.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* How one field of a request is shown: see "The audit log" in proto/spec/README.md. */
struct part {
    enum op_code op;
    uint16_t field;
    const char *present; /* "{}" stands for the value. */
    const char *absent;
};

static const struct part parts[] = {AUDIT_ROWS};

struct words {
    char *out;
    size_t len;
    bool joined; /* The next item needs no comma. */
    int64_t date_offset_ms;
};

static void put_raw(struct words *w, const char *text, size_t len)
{
    for (size_t i = 0; i < len && w->len + 1 < AUDIT_CHANGE; i++) {
        w->out[w->len++] = text[i];
    }
    w->out[w->len] = '\0';
}

static void put(struct words *w, const char *text)
{
    put_raw(w, text, strlen(text));
}

static void put_bytes(struct words *w, struct slice bytes)
{
    for (uint32_t i = 0; i < bytes.len && i < AUDIT_VALUE_BYTES; i++) {
        const char c = (char)bytes.data[i];

        put_raw(w, c > ' ' && c < 0x7f && c != '=' && c != ',' ? &c : "?", 1);
    }
    put(w, bytes.len > AUDIT_VALUE_BYTES ? "..." : "");
}

/* Begin an item with the part of `form` that comes before its value. */
static void next(struct words *w, const char *form)
{
    put(w, w->len > 0 && !w->joined ? "," : "");
    w->joined = false;
    put_raw(w, form, strcspn(form, "{"));
}

static void put_scalar(struct words *w, const struct pack_scalar *s)
{
    char number[32];

    switch (s->type) {
    case PACK_BOOL:
        put(w, s->boolean ? "true" : "false");
        break;
    case PACK_INT:
        (void)snprintf(number, sizeof number, "%" PRId64, (int64_t)s->number.value);
        put(w, number);
        break;
    case PACK_TEXT:
        put_bytes(w, s->bytes);
        break;
    default:
        break; /* nil: the default */
    }
}

/* A URL may hold a secret in its query, and a rejected request anywhere. So only the names of
 * settings are written, the values that are not text, and a valid URL without its query. */
static void put_push_setting(struct words *w, struct slice name,
                             const struct pack_scalar *value)
{
    const enum push_setting setting = push_setting_find(name);

    put(w, setting < PUSH_SETTINGS ? push_setting_info(setting)->name : "unknown");
    if (value->type != PACK_TEXT) {
        put(w, "=");
        put_scalar(w, value);
    } else if (setting == PUSH_SETTING_url && push_url_problem(value->bytes) == NULL) {
        put(w, "=");
        put_bytes(w, slice_of(value->bytes.data, push_url_public_len(value->bytes)));
    }
}

/* Labels may hold anything, such as an endpoint with its secret. So a map shows its values only
 * if its form is "{}". A malformed map is refused, and needs no full account. */
static void put_map(struct words *w, const struct part *part, struct slice map)
{
    struct pack_reader r;
    struct slice name;
    struct pack_scalar value;
    uint32_t count = 0;

    pack_reader_init(&r, map);
    if (pack_read_map(&r, &count) != HF_OK) {
        return;
    }
    for (uint32_t i = 0; i < count && pack_read_bytes(&r, &name) == HF_OK &&
                         pack_read_scalar(&r, &value) == HF_OK;
         i++) {
        next(w, part->present);
        if (part->op == OP_PUSH_SET) {
            put_push_setting(w, name, &value);
            continue;
        }
        put_bytes(w, name);
        if (strcmp(part->present, "{}") == 0) {
            put(w, "=");
            put_scalar(w, &value);
        }
    }
}

static void put_number(struct words *w, uint64_t number, bool is_signed)
{
    char text[24];

    if (is_signed) {
        (void)snprintf(text, sizeof text, "%" PRId64, (int64_t)number);
    } else {
        (void)snprintf(text, sizeof text, "%" PRIu64, number);
    }
    put(w, text);
}

/* The word of a number, or the words of a sum. */
static void put_words(struct words *w, const struct field *f, uint64_t number)
{
    const bool is_sum = (f->flags & FIELD_SUM) != 0;
    uint64_t value = is_sum && f->low == 0 ? 1 : (uint64_t)f->low;
    bool found = false;

    for (const char *word = f->words; *word != '\0'; value += is_sum ? value : 1) {
        const size_t len = strcspn(word, "|");

        if (is_sum ? (number & value) != 0 : number == value) {
            put(w, found ? "," : "");
            put_raw(w, word, len);
            found = true;
        }
        word += len + (word[len] == '|');
    }
    if (!found) {
        put_number(w, number, false);
    }
}

static void put_id(struct words *w, const struct message_id *id)
{
    char text[MESSAGE_ID_TEXT];

    message_id_format(*id, text);
    put(w, text);
}

/* The value of a number, or the length of a list; `absent` for every other kind. */
static uint64_t number_of(const struct field *f, const char *record)
{
    const void *at = record + f->offset;

    switch (f->kind) {
    case KIND_U32:
        return *(const uint32_t *)at;
    case KIND_U64:
    case KIND_I64:
    case KIND_BOUND:
        return *(const uint64_t *)at;
    case KIND_OPTIONAL_MS:
        return (uint64_t)((const struct optional_ms *)at)->value;
    case KIND_TEXTS:
    case KIND_RECORDS:
        return *(const uint32_t *)(const void *)(record + f->offset_more);
    default:
        return (uint64_t)f->absent;
    }
}

static bool is_set(const struct part *part, const struct field *f, const char *record)
{
    const void *at = record + f->offset;

    switch (f->kind) {
    case KIND_BOOL:
        return *(const bool *)at;
    case KIND_OPTIONAL_MS:
        return ((const struct optional_ms *)at)->set;
    case KIND_BOUND:
    case KIND_OPTIONAL_ID:
        return *(const bool *)(record + f->offset_more);
    case KIND_ID:
        return memcmp(at, &(struct message_id){0}, sizeof(struct message_id)) != 0;
    case KIND_TEXT:
    case KIND_BYTES:
    case KIND_MAP:
    case KIND_TEXTS_RAW:
        return ((const struct slice *)at)->len > 0;
    case KIND_RECORD:
        return *(const void *const *)at != NULL;
    default: /* In a field that every request has, the default is a value like any other. */
        return number_of(f, record) != (uint64_t)f->absent ||
               ((f->kind == KIND_U32 || f->kind == KIND_U64) && f->offset_more != 0 &&
                *(const bool *)(record + f->offset_more)) ||
               ((f->flags & (FIELD_REQUIRED | FIELD_ALWAYS)) != 0 &&
                part->absent[0] == '\0');
    }
}

static void put_value(struct words *w, const struct field *f, const char *record)
{
    const void *at = record + f->offset;

    if (f->kind == KIND_TEXT || f->kind == KIND_TEXTS_RAW) {
        put_bytes(w, *(const struct slice *)at);
    } else if (f->kind == KIND_ID || f->kind == KIND_OPTIONAL_ID) {
        put_id(w, at);
    } else if (f->words != NULL) {
        put_words(w, f, number_of(f, record));
    } else if ((f->flags & FIELD_TIME) != 0 && number_of(f, record) != 0) {
        put_number(w, number_of(f, record) - (uint64_t)w->date_offset_ms, true);
    } else {
        put_number(w, number_of(f, record), f->kind != KIND_U64);
    }
}

/* A list of a single message is shown as that message's id. NULL for every other field. */
static const struct message_id *only_id(const struct field *f, const char *record)
{
    const char *item;

    if (f->kind != KIND_RECORDS || number_of(f, record) != 1 ||
        f->record->fields[0].number != FIELD_ID) {
        return NULL;
    }
    memcpy((void *)&item, record + f->offset, sizeof item);
    return (const void *)(item + f->record->fields[0].offset);
}

static void put_part(struct words *w, const struct part *part, const struct field *f,
                     const char *record)
{
    const char *value = strstr(part->present, "{}");

    if (!is_set(part, f, record)) {
        if (part->absent[0] != '\0') {
            next(w, part->absent);
        }
    } else if (f->kind == KIND_MAP) {
        put_map(w, part, *(const struct slice *)(const void *)(record + f->offset));
    } else if (only_id(f, record) != NULL) {
        next(w, "id=");
        put_id(w, only_id(f, record));
    } else {
        next(w, part->present);
        if (value != NULL) {
            put_value(w, f, record);
            put(w, value + 2);
            w->joined = value[2] != '\0';
        }
    }
}

void audit_change(const struct op_request *request, int64_t date_offset_ms,
                  char out[AUDIT_CHANGE])
{
    const struct record *record = record_of_request(request->op);
    const char *values =
        (const char *)&request->hello; /* All requests share a union. */
    struct words w = {.out = out, .date_offset_ms = date_offset_ms};

    out[0] = '\0';
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        for (uint32_t k = 0; parts[i].op == request->op && k < record->count; k++) {
            if (record->fields[k].number == parts[i].field) {
                put_part(&w, &parts[i], &record->fields[k], values);
            }
        }
    }
}

/* Append a line to `lines`, which may be NULL. */
static char *add_line(char *lines, const struct audit_event *event)
{
    char fields[AUDIT_FIELDS_BYTES];
    size_t len = lines != NULL ? strlen(lines) : 0;
    char *longer;

    audit_line_fields(event, fields);
    longer = realloc(lines, len + strlen(fields) + 2);
    if (longer == NULL) {
        audit_line_write(fields, status_name(HF_E_UNKNOWN_OUTCOME));
        return lines;
    }
    (void)stpcpy(stpcpy(longer + len, fields), "\n");
    return longer;
}

static char *add_cancels(struct audit_event event, const struct op_tx *tx)
{
    char change[AUDIT_CHANGE];
    char *lines = NULL;

    for (uint32_t i = 0; i < tx->count; i++) {
        const struct op_cancel *cancel = tx->items[i].cancel;

        if (cancel != NULL) {
            const struct op_request modify = {
                .op = OP_MODIFY,
                .modify = {.kind = MODIFY_CANCEL,
                           .has_id = cancel->has_id,
                           .id = cancel->id,
                           .key = cancel->key,
                           .include_ready = cancel->include_ready,
                           .revoke = cancel->revoke,
                           .if_version = cancel->if_version}};

            audit_change(&modify, 0, change);
            event.target = tx->items[i].queue;
            event.change = slice_text(change);
            lines = add_line(lines, &event);
        }
    }
    return lines;
}

/* FREEZE and THAW have their target in one of three fields, and `change` says in which. */
static struct slice subject_of(struct slice queue, struct slice topic,
                               struct slice feature)
{
    if (queue.data != NULL) {
        return queue;
    }
    return topic.data != NULL ? topic : feature;
}

char *audit_begin(const struct audit_event *who, const struct op_request *request,
                  int64_t date_offset_ms)
{
    struct audit_event event = *who;
    char change[AUDIT_CHANGE] = "";
    char number[24];

    event.op = slice_text(op_name(request->op));
    if (request->op == OP_TX) {
        return add_cancels(event, &request->tx);
    }
    event.target = access_target(request);
    if (access_number(request) != 0) {
        (void)snprintf(number, sizeof number, "%" PRIu64, access_number(request));
        event.target = slice_text(number);
    }
    if (request->op == OP_FREEZE) {
        event.target = subject_of(request->freeze.queue, request->freeze.topic,
                                  request->freeze.feature);
    } else if (request->op == OP_THAW) {
        event.target =
            subject_of(request->thaw.queue, request->thaw.topic, request->thaw.feature);
    }
    if (event.target.len > 0 || !access_has_target(request->op)) {
        audit_change(request, date_offset_ms,
                     change); /* An invalid request comes without its fields. */
    }
    event.change = slice_text(change);
    return add_line(NULL, &event);
}

void audit_end(char *lines, int status)
{
    for (char *line = lines, *end; line != NULL && *line != '\0'; line = end + 1) {
        end = strchr(line, '\n');
        *end = '\0';
        audit_line_write(line, status_name(status));
    }
    free(lines);
}
