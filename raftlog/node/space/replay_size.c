/* replay_size.c: how large the state will be when the node has applied the log that it started with.
 *
 * A few small publishes to many subscribers can grow the state by hundreds of MiB. If they are in
 * the log of a full node, the advice to restore only its reserve would let it stop again and again.
 * So a node that starts with little space reads the entries that it has not applied, and adds up
 * what they will store. Only the advice in remedy.c depends on the result. */
#include "raftlog/node/node.h"

#include "raftlog/machine/frozen/frozen.h"

/* A copy has its record and its place, and a group takes as much again. Its keys, group and tag
 * stand in up to three records each. Both figures allow for pages that are not full. */
#define COPY_BYTES   320U
#define INDEX_FACTOR 4U
#define ARENA_BYTES  (1U << 20)

static uint64_t copies_bytes(struct machine *m, struct slice fields,
                             struct arena *arena)
{
    struct op_error error = {0};
    struct op_request request;
    uint64_t bytes = 0;

    if (op_decode_fields(fields, OP_PUBLISH, arena, &request, &error) != HF_OK) {
        return 0;
    }
    request.op = OP_PUBLISH;
    if (frozen_check(m, &request, arena, &error) != HF_OK) {
        return 0;
    }
    for (uint32_t i = 0; i < request.publish.count; i++) {
        const struct op_send_entry *e = &request.publish.entries[i];

        bytes += e->group.len > 0 ? COPY_BYTES : 0;
        bytes += COPY_BYTES + INDEX_FACTOR * (e->keys.len + e->group.len + e->tag.len +
                                              e->dedup_id.len);
    }
    return bytes * machine_records(m, &request) / command_records(&request);
}

static uint64_t growth_bytes(struct machine *m, struct slice entry)
{
    uint64_t bytes = 2 * (uint64_t)entry.len;
    struct entry_reader reader;
    struct command command;
    struct arena arena;

    if (entry_open(entry, &reader) != HF_OK) {
        return 0;
    }
    arena_init(&arena, ARENA_BYTES);
    while (reader.count > 0 && entry_next(&reader, &command) == HF_OK) {
        bytes += command.type == OP_PUBLISH ? copies_bytes(m, command.body, &arena) : 0;
        arena_reset(&arena);
    }
    arena_done(&arena);
    return bytes;
}

static void on_read(void *ctx, uint64_t first, const struct slice *payloads,
                    uint32_t count)
{
    struct raftlog *r = ctx;
    struct replay_size *size = &r->space.replay;

    size->is_reading = false;
    size->next = first + count;
    for (uint32_t i = 0; i < count && node_may(r, MAY_USE_LOG); i++) {
        if (driver_entry_is_command(r->driver, first + i)) {
            size->state_bytes += growth_bytes(r->machine, payloads[i]);
        }
    }
}

bool replay_size_step(struct raftlog *r)
{
    struct replay_size *size = &r->space.replay;

    /* After a failure, the log may hold a command that must not even be looked at. */
    if (!node_may(r, MAY_USE_LOG) || halt_is_wary(&r->halt)) {
        return false;
    }
    if (size->next == 0) {
        size->next = machine_applied(r->machine) + 1;
        size->last = r->space.verdict.fullness > SPACE_AMPLE
                         ? driver_progress(r->driver).stored
                         : 0;
        size->state_bytes = machine_store_bytes(r->machine);
    }
    if (!size->is_reading && size->next <= size->last &&
        size->next >= driver_first_index(r->driver) &&
        size->last <= driver_progress(r->driver).stored) {
        size->is_reading =
            driver_read(r->driver, size->next, size->last, on_read, r) == HF_OK;
    }
    return size->is_reading;
}

uint64_t replay_size_lacking_bytes(const struct raftlog *r)
{
    const struct replay_size *size = &r->space.replay;

    if (r->machine == NULL || machine_durable(r->machine) >= size->last) {
        return 0;
    }
    return bytes_above(size->state_bytes, r->space.facts.store.live_bytes);
}
