/* request.c: the command `request`. The library has no public function that sends any field, so this
 * file alone uses its inside, as the CLI and the gateway do. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "proto/check.h"
#include "proto/field.h"
#include "proto/pack.h"
#include "tests/clients/drivers/c/driver.h"

#include <string.h>

#define ARENA_BYTES (1u << 20)

static void fill_record(const struct record *record, const json_t *fields,
                        uint8_t *base, struct arena *arena);

static void *zeroed(struct arena *arena, size_t bytes)
{
    void *memory = arena_get(arena, bytes);

    CHECK(memory != NULL);
    return memset(memory, 0, bytes);
}

static struct slice packed_names(json_t *map, struct arena *arena)
{
    struct op_buffer bytes = {0};
    struct slice kept;
    const char *name;
    json_t *value;

    pack_map(&bytes, (uint32_t)json_object_size(map));
    json_object_foreach(map, name, value)
    {
        pack_text(&bytes, slice_text(name));
        pack_uint(&bytes, 1);
    }
    kept = slice_of(arena_copy(arena, bytes.data, bytes.len), bytes.len);
    op_buffer_done(&bytes);
    return kept;
}

/* Only the presence of a field matters, so one that holds no others gets any value. */
static void fill_field(const struct field *f, json_t *value, uint8_t *base,
                       struct arena *arena)
{
    static const struct slice text = {.data = (const uint8_t *)"x", .len = 1};
    void *at = base + f->offset;
    void *more = base + f->offset_more;
    uint8_t *items;

    switch ((enum field_kind)f->kind) {
    case KIND_U32:
    case KIND_STATUS:
        *(uint32_t *)at =
            (uint32_t)f->absent + 2; /* A `kind` of 1 is a cancel, which needs more. */
        break;
    case KIND_U64:
    case KIND_I64:
        *(int64_t *)at = f->absent + 2;
        break;
    case KIND_BOOL:
        *(bool *)at = true;
        break;
    case KIND_OPTIONAL_MS:
        *(struct optional_ms *)at = (struct optional_ms){.set = true, .value = 1};
        break;
    case KIND_BOUND:
    case KIND_OPTIONAL_ID:
        *(bool *)more = true;
        break;
    case KIND_ID:
        ((struct message_id *)at)->low = 1;
        break;
    case KIND_TEXT:
    case KIND_BYTES:
        *(struct slice *)at = text;
        break;
    case KIND_MAP:
        *(struct slice *)at = packed_names(value, arena);
        break;
    case KIND_TEXTS_RAW:
        *(struct slice *)at = slice_text("\x91\xa1x");
        break;
    case KIND_TEXTS:
        *(const struct slice **)at = &text;
        *(uint32_t *)more = 1;
        break;
    case KIND_RECORD:
        *(uint8_t **)at = items = zeroed(arena, f->record->bytes);
        fill_record(f->record, value, items, arena);
        break;
    case KIND_RECORDS:
        *(uint32_t *)more = (uint32_t)json_array_size(value);
        *(uint8_t **)at = items =
            zeroed(arena, json_array_size(value) * f->record->bytes);
        for (size_t i = 0; i < json_array_size(value); i++) {
            fill_record(f->record, json_array_get(value, i),
                        items + i * f->record->bytes, arena);
        }
        break;
    }
}

static void fill_record(const struct record *record, const json_t *fields,
                        uint8_t *base, struct arena *arena)
{
    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];
        const json_t *typed = json_object_get(fields, field_name(f->number));

        if (typed != NULL) {
            fill_field(f, json_array_get(typed, 1), base, arena);
        } else if (f->kind == KIND_U32) {
            *(uint32_t *)(void *)(base + f->offset) = (uint32_t)f->absent;
        } else if (f->kind == KIND_I64) {
            *(int64_t *)(void *)(base + f->offset) = f->absent;
        }
    }
}

void request_run(struct hf_client *client, const json_t *command,
                 struct hf_error *error)
{
    const enum op_code op = (enum op_code)number_in(command, "n");
    struct client_call *call = client_call_new(op);
    struct arena arena;

    CHECK(call != NULL);
    arena_init(&arena, ARENA_BYTES);
    fill_record(record_of_request(op), json_object_get(command, "fields"),
                (uint8_t *)&call->request.hello, &arena);
    (void)client_ask_numbers(client, call, NULL, error);
    arena_done(&arena);
}
