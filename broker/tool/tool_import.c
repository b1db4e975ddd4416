/* tool_import.c: `queue import`, which sends the export of a frozen queue again.
 *
 * The file is read twice. The first pass checks and counts its messages, so that a bad line stores
 * nothing. The second sends them with RECOVER, as an undo does. The cluster records the progress under
 * a hash of the file, so a repeated command continues, and stores no message twice. */
#include "broker/json/json_fields.h"
#include "broker/message/json_memory.h"
#include "broker/message/view_json.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_frozen.h"
#include "proto/byte_order_mark.h"
#include "proto/bytes.h"
#include "proto/encoding.h"
#include "proto/secret.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define BATCH_BYTES (256U << 10)
#define ARENA_BYTES (64U << 20)

struct import {
    struct tool *tool;
    FILE *file;
    uint64_t line_number;
    uint8_t hash[SECRET_HASH_BYTES];
    uint64_t total; /* The messages of the file, without acked ones. */
    uint64_t acked;
    uint64_t taken;  /* How many of them the second pass has read. */
    uint64_t stored; /* How many of them the cluster has. */

    /* The batch, which ends with the message that was read last. */
    struct arena arena;
    struct op_send_entry entries[LIMIT_BATCH];
    uint32_t count;
    size_t bytes;
    bool is_parked;
};

/* Returns an exit code. */
typedef int (*line_fn)(struct import *im, json_t *message, struct slice line);

/* ---- a line ---- */

static int reject_line(const struct import *im, struct slice why)
{
    char text[512];

    (void)snprintf(text, sizeof text, "%.200s, line %" PRIu64 ": %.*s",
                   im->tool->words[1], im->line_number, (int)why.len,
                   (const char *)why.data);
    return tool_failed(im->tool, text,
                       "give a file that 'holdfast queue export' wrote");
}

static int reject_file(const struct import *im)
{
    char text[512];

    (void)snprintf(text, sizeof text, "%.200s: %s", im->tool->words[1],
                   strerror(errno));
    return tool_failed(im->tool, text, "check the file");
}

static bool has_state(const json_t *message, const char *state)
{
    const char *found = json_string_value(json_object_get(message, "state"));

    return found != NULL && strcmp(found, state) == 0;
}

/* Returns false if memory is short. */
static bool copy_member(json_t *to, const char *name, json_t *value)
{
    const bool is_empty = !json_is_string(value) && !json_is_number(value) &&
                          json_object_size(value) + json_array_size(value) == 0;

    return is_empty || json_object_set(to, name, value) == 0;
}

/* A retry holds back the rest of its group, and a delayed copy would not. */
static bool keeps_its_time(const json_t *message)
{
    const bool has_group = json_is_string(json_object_get(message, "group")) ||
                           json_is_string(json_object_get(message, "group_base64"));

    return has_state(message, "scheduled") &&
           !(has_group && json_is_true(json_object_get(message, "retry")));
}

/* The message as an entry of the HTTP API's send, or NULL if memory is short. */
static json_t *to_entry(const json_t *message)
{
    /* A member is left out if the message has a more exact one. */
    static const struct {
        const char *name, *unless;
    } members[] = {
        {"body", ""},         {"body_base64", ""},  {"tag", ""},
        {"tag_base64", ""},   {"group", ""},        {"group_base64", ""},
        {"rank", ""},         {"priority", "rank"}, {"attributes", EXPORT_ATTRIBUTES},
        {"keys", EXPORT_KEYS}};
    json_t *entry = keeps_its_time(message)
                        ? json_pack("{s:O*}", "deliver_at",
                                    json_object_get(message, "next_visible_at"))
                        : json_pack("{s:i}", "delay", 0);

    for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
        if (json_object_get(message, members[i].unless) == NULL &&
            !copy_member(entry, members[i].name,
                         json_object_get(message, members[i].name))) {
            json_decref(entry);
            return NULL;
        }
    }
    return entry;
}

static bool read_stored(struct import *im, const json_t *value, struct slice *out)
{
    return value == NULL ||
           (json_is_string(value) &&
            base64_read(slice_text(json_string_value(value)), &im->arena, out));
}

static int read_entry(struct import *im, const json_t *message,
                      struct op_send_entry *out)
{
    const json_t *attributes = json_object_get(message, EXPORT_ATTRIBUTES);
    const json_t *keys = json_object_get(message, EXPORT_KEYS);
    json_t *send = json_pack("{s:s, s:[o]}", "queue", im->tool->words[0], "entries",
                             to_entry(message));
    struct op_error error = {0};
    struct op_request request;
    const int rc = send != NULL
                       ? api_read_request(send, OP_SEND, &im->arena, &request, &error)
                       : HF_E_MEMORY_LOW;

    json_decref(send);
    if (rc != HF_OK) {
        return reject_line(im, error.message.len > 0 ? error.message
                                                     : slice_text(status_text(rc)));
    }
    *out = request.send.entries[0];
    if (!read_stored(im, attributes, &out->attributes) ||
        !read_stored(im, keys, &out->keys)) {
        return reject_line(im,
                           slice_text("its stored attributes or keys are not base64"));
    }
    if (attributes == NULL && keys == NULL &&
        json_object_get(message, VIEW_JSON_MARKER) != NULL) {
        return reject_line(
            im, slice_text("it has encoded values, but not their stored form"));
    }
    return TOOL_DONE;
}

/* An editor may add a byte order mark or change the ends of lines, and the hash must not change. */
static struct slice trim(const char *line, size_t len)
{
    const size_t start = byte_order_mark_utf8_len(line, len);

    while (len > start && isspace((unsigned char)line[len - 1])) {
        len--;
    }
    return slice_of(line + start, len - start);
}

static int read_lines(struct import *im, line_fn each)
{
    char *line = NULL;
    size_t capacity = 0;
    ssize_t len;
    int rc = TOOL_DONE;

    if (fseek(im->file, 0, SEEK_SET) != 0) {
        return tool_failed(im->tool, "the input cannot be read twice",
                           "save it to a file first");
    }
    im->line_number = 0;
    while (rc == TOOL_DONE && (len = getline(&line, &capacity, im->file)) > 0) {
        const struct slice text = trim(line, (size_t)len);
        json_t *message;

        im->line_number++;
        if (text.len == 0) {
            continue;
        }
        message =
            json_memory_load((const char *)text.data, text.len, JSON_ALLOW_NUL, NULL);
        rc = json_is_string(json_object_get(message, "state"))
                 ? each(im, message, text)
                 : reject_line(im, slice_text("it is not an exported message"));
        json_decref(message);
    }
    if (rc == TOOL_DONE && !feof(im->file)) {
        rc = reject_file(im);
    }
    free(line);
    return rc;
}

/* ---- the first pass ---- */

/* A queue that was created again under its name gets the messages again. */
static int begin_hash(struct import *im)
{
    const struct op_request request = {
        .op = OP_QUEUE_SHOW, .queue_show.queue = slice_text(im->tool->words[0])};
    struct client_answer *answer = NULL;
    const int rc = tool_ask(im->tool, &request, NULL, &answer);

    if (rc == TOOL_DONE && answer->reply.queue_list.count > 0) {
        bytes_put_i64(im->hash, answer->reply.queue_list.queues[0].created_at);
    }
    if (rc == TOOL_DONE) {
        client_answer_free(answer);
    }
    return rc;
}

static int count_line(struct import *im, json_t *message, struct slice line)
{
    uint8_t before[SECRET_HASH_BYTES];

    if (has_state(message, "acked")) {
        im->acked++;
        return TOOL_DONE;
    }
    im->total++;
    memcpy(before, im->hash, sizeof before);
    secret_hmac(slice_of(before, sizeof before), line, im->hash);
    arena_reset(&im->arena);
    return read_entry(im, message, &im->entries[0]);
}

/* ---- the second pass ---- */

/* Send the last `count` messages of the batch. With 0, it only learns the progress. */
static int advance(struct import *im, uint32_t count)
{
    const struct op_request request = {
        .op = OP_RECOVER,
        .recover = {.queue = slice_text(im->tool->words[0]),
                    .hash = slice_of(im->hash, sizeof im->hash),
                    .epoch = count > 0 ? 1 : 0,
                    .total = im->total,
                    .offset = im->stored,
                    .entries = count > 0 ? im->entries + (im->count - count) : NULL,
                    .count = count,
                    .park = im->is_parked}};
    const struct op_recover_reply *recorded;
    struct client_answer *answer = NULL;
    int rc = tool_ask(im->tool, &request, NULL, &answer);

    if (rc != TOOL_DONE) {
        return rc;
    }
    recorded = &answer->reply.recover;
    if (recorded->count > 0 &&
        recorded->results[recorded->count - 1].error.status != HF_OK) {
        struct hf_error error;

        client_error_from_op(&error, &recorded->results[recorded->count - 1].error);
        rc = tool_refused(im->tool, im->tool->words[0], &error);
    } else if (count > 0 && recorded->offset <= im->stored) {
        rc = tool_failed(im->tool, "the cluster no longer knows this import",
                         "look at the queue");
    }
    im->stored = recorded->offset;
    client_answer_free(answer);
    return rc;
}

/* Another run of the same command may have stored a part of the batch. */
static int send_batch(struct import *im)
{
    int rc = TOOL_DONE;

    while (rc == TOOL_DONE && im->stored < im->taken) {
        rc = advance(im, (uint32_t)(im->taken - im->stored));
    }
    arena_reset(&im->arena);
    im->count = 0;
    im->bytes = 0;
    return rc;
}

static int send_line(struct import *im, json_t *message, struct slice line)
{
    const bool is_parked = has_state(message, "parked");
    int rc = TOOL_DONE;

    if (has_state(message, "acked")) {
        return TOOL_DONE;
    }
    if (im->count == LIMIT_BATCH || im->bytes + line.len > BATCH_BYTES ||
        is_parked != im->is_parked) {
        rc = send_batch(im);
    }
    im->is_parked = is_parked;
    im->bytes += line.len;
    im->taken++;
    return rc == TOOL_DONE ? read_entry(im, message, &im->entries[im->count++]) : rc;
}

static int send_all(struct import *im)
{
    const uint64_t before = im->stored;
    int rc = read_lines(im, send_line);

    if (rc == TOOL_DONE) {
        rc = send_batch(im);
    }
    if (rc != TOOL_DONE) {
        format_print(stderr,
                     "holdfast: queue import: stopped after %" PRIu64 " of %" PRIu64
                     " messages: run the same command again to continue\n",
                     im->stored, im->total);
    } else if (im->tool->json) {
        tool_print(json_pack("{s:I, s:I, s:I}", "imported",
                             (json_int_t)(im->total - before), "imported_before",
                             (json_int_t)before, "acked", (json_int_t)im->acked));
    } else {
        printf("%" PRIu64 " imported, %" PRIu64 " imported before, %" PRIu64
               " left out as acked\n",
               im->total - before, before, im->acked);
    }
    return rc;
}

int tool_queue_import(struct tool *t)
{
    struct import im = {.tool = t, .file = fopen(t->words[1], "re")};
    int rc;

    if (im.file == NULL) {
        return reject_file(&im);
    }
    arena_init(&im.arena, ARENA_BYTES);
    rc = begin_hash(&im);
    if (rc == TOOL_DONE) {
        rc = read_lines(&im, count_line);
    }
    if (rc == TOOL_DONE) {
        rc = advance(&im, 0);
    }
    if (rc == TOOL_DONE) {
        rc = send_all(&im);
    }
    arena_done(&im.arena);
    (void)fclose(im.file); /* It was only read. */
    return rc;
}
