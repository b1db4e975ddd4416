/* failure.c: see failure.h. */
#include "raftlog/failure.h"

#include "proto/field.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define FLAG_IN_COMMAND 1U
#define FLAG_IN_SKIP    2U

_Static_assert(15 + 2 * FAILURE_NAME_BYTES + LIMIT_QUEUE_NAME + 1 +
                       FAILURE_SOURCE_BYTES + FAILURE_CAUSE_BYTES <=
                   FAILURE_ENCODED_BYTES,
               "every failure can be encoded");

static bool is_source_folder(const char *path)
{
    static const char *const folders[] = {"raftlog/", "broker/", "proto/", "tests/"};

    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++) {
        if (strncmp(path, folders[i], strlen(folders[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* The folder in which the program was built may have any name, so the last match counts. */
bool failure_set_source(struct failure *f, const char *file, int line)
{
    const char *relative = NULL;

    for (const char *at = file; *at != '\0'; at++) {
        if ((at == file || at[-1] == '/') && is_source_folder(at)) {
            relative = at;
        }
    }
    if (relative != NULL) {
        (void)snprintf(f->source, sizeof f->source, "%s:%d", relative, line);
    }
    return relative != NULL;
}

enum failure_subject failure_subject_of(const struct op_request *request,
                                        struct slice *name)
{
    const struct record *record = record_of_request(request->op);

    for (uint32_t i = 0; record != NULL && i < record->count; i++) {
        const struct field *field = &record->fields[i];

        if (field->number != FIELD_QUEUE && field->number != FIELD_TOPIC) {
            continue;
        }
        memcpy(name, (const uint8_t *)&request->hello + field->offset, sizeof *name);
        if (name->len > 0) {
            return field->number == FIELD_QUEUE ? FAILURE_OF_QUEUE : FAILURE_OF_TOPIC;
        }
    }
    return FAILURE_OF_NOTHING;
}

/* The operation and what it worked on. */
static void describe_work(const struct failure *f, char *text, size_t size)
{
    if (f->subject_kind != FAILURE_OF_NOTHING) {
        (void)snprintf(text, size, "%s on %s \"%s\"", f->operation,
                       f->subject_kind == FAILURE_OF_QUEUE ? "queue" : "topic",
                       f->subject);
    } else if (f->feature[0] != '\0' && strcmp(f->feature, f->operation) != 0) {
        (void)snprintf(text, size, "%s of \"%s\"", f->operation, f->feature);
    } else {
        (void)snprintf(text, size, "%s", f->operation);
    }
}

void failure_describe(const struct failure *f, char text[FAILURE_TEXT_BYTES])
{
    char work[FAILURE_NAME_BYTES + LIMIT_QUEUE_NAME + 16];
    char where[sizeof work + 64];

    describe_work(f, work, sizeof work);
    if (f->in_command) {
        (void)snprintf(where, sizeof where,
                       "entry %" PRIu64 ", command %" PRIu32 " (%s)", f->index,
                       f->command + 1, work);
    } else if (work[0] != '\0') {
        (void)snprintf(where, sizeof where, "%s (near entry %" PRIu64 ")", work,
                       f->index);
    } else {
        (void)snprintf(where, sizeof where, "an access to the state at entry %" PRIu64,
                       f->index);
    }
    (void)snprintf(text, FAILURE_TEXT_BYTES, "%s failed at %s: %s", where, f->source,
                   f->cause);
}

bool failure_is_avoidable(const struct failure *f)
{
    return f->kind == FAILURE_DEFECT && !f->in_command && f->operation[0] != '\0';
}

bool failure_is_same_command(const struct failure *a, const struct failure *b)
{
    return a->in_command && b->in_command && a->index == b->index &&
           a->command == b->command;
}

bool failure_is_same_place(const struct failure *a, const struct failure *b)
{
    return failure_is_same_command(a, b) ||
           (a->source[0] != '\0' && strcmp(a->source, b->source) == 0 &&
            strcmp(a->operation, b->operation) == 0);
}

void failure_encode(const struct failure *f, struct bytes_writer *out)
{
    bytes_write_u8(out, (uint8_t)f->kind);
    bytes_write_u8(out, (uint8_t)((f->in_command ? FLAG_IN_COMMAND : 0) |
                                  (f->in_skip ? FLAG_IN_SKIP : 0)));
    bytes_write_u8(out, (uint8_t)f->subject_kind);
    bytes_write_u64(out, f->index);
    bytes_write_u32(out, f->command);
    bytes_write_text(out, f->operation);
    bytes_write_text(out, f->feature);
    bytes_write_text(out, f->subject);
    bytes_write_text(out, f->source);
    bytes_write_text(out, f->cause);
}

bool failure_decode(struct bytes_reader *in, struct failure *f)
{
    const uint8_t kind = bytes_read_u8(in);
    const uint8_t flags = bytes_read_u8(in);
    const uint8_t subject_kind = bytes_read_u8(in);

    *f = (struct failure){.kind = (enum failure_kind)kind,
                          .in_command = (flags & FLAG_IN_COMMAND) != 0,
                          .in_skip = (flags & FLAG_IN_SKIP) != 0,
                          .subject_kind = (enum failure_subject)subject_kind};
    f->index = bytes_read_u64(in);
    f->command = bytes_read_u32(in);
    bytes_read_text(in, f->operation, sizeof f->operation);
    bytes_read_text(in, f->feature, sizeof f->feature);
    bytes_read_text(in, f->subject, sizeof f->subject);
    bytes_read_text(in, f->source, sizeof f->source);
    bytes_read_text(in, f->cause, sizeof f->cause);
    if (in->failed || kind == FAILURE_NONE || kind > FAILURE_LOCAL ||
        subject_kind > FAILURE_OF_TOPIC || f->index == 0 ||
        f->command >= LIMIT_ENTRY_COMMANDS) {
        *f = (struct failure){0};
        return false;
    }
    return true;
}
