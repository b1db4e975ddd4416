/* recovery.c: see recovery.h. */
#include "raftlog/machine/undo/recovery.h"

#include "proto/bytes.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/routing/holding.h"
#include "raftlog/machine/routing/publish.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"

#define NAME_AT      33u
#define KEY_BYTES    (NAME_AT + LIMIT_QUEUE_NAME)
#define RECORD_BYTES 29u

bool recovery_is_sound(struct slice key, struct slice value)
{
    return key.len > NAME_AT && key.len <= KEY_BYTES && value.len == RECORD_BYTES;
}

static void load(struct machine *m, struct slice key, struct op_recover_reply *progress)
{
    struct slice value;

    if (store_get(m->store, TREE_META, key, &value) && recovery_is_sound(key, value)) {
        progress->total = bytes_get_u64(value.data + 8);
        progress->offset = bytes_get_u64(value.data + 16);
        progress->epoch = bytes_get_u32(value.data + 24);
        progress->done = value.data[28] != 0;
    }
}

static void save(struct machine *m, struct slice key,
                 const struct op_recover_reply *progress)
{
    uint8_t value[RECORD_BYTES] = {[28] = progress->done};

    bytes_put_u64(value, m->applied);
    bytes_put_u64(value + 8, progress->total);
    bytes_put_u64(value + 16, progress->offset);
    bytes_put_u32(value + 24, progress->epoch);
    store_put(m->store, TREE_META, key, slice_of(value, sizeof value));
    m->chain = machine_mix(m->chain, progress->offset);
}

static void make_room(struct machine *m)
{
    uint8_t bytes[KEY_BYTES] = {RECOVERY_TAG};
    struct slice oldest = slice_of(bytes, 1);
    uint64_t oldest_index = UINT64_MAX;
    uint32_t count = 0;
    struct slice key, value;

    for (bool more = store_seek(m->store, TREE_META, oldest, &key, &value);
         more && key.data[0] == RECOVERY_TAG && recovery_is_sound(key, value);
         more = store_next(m->store, TREE_META, &key, &value)) {
        count++;
        if (bytes_get_u64(value.data) < oldest_index) {
            oldest_index = bytes_get_u64(value.data);
            oldest = slice_of(memcpy(bytes, key.data, key.len), key.len);
        }
    }
    if (STEP_REACHED(RECOVERIES_MAX, count)) {
        (void)store_delete(m->store, TREE_META, oldest);
    }
}

int check_recover(struct machine *m, const struct op_recover *op,
                  struct op_error *error)
{
    const struct op_send send = {
        .queue = op->queue, .entries = op->entries, .count = op->count};

    if (op->offset + op->count > op->total) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "total",
                      "offset and entries together exceed the total");
    }
    if (op->count == 0) {
        return HF_OK;
    }
    if (!op->route_when_due) {
        return check_send_request(m, &send, error);
    }
    return holding_check(m, op->queue, QUEUE_TIMERS, error) == HF_OK
               ? check_entries(m, &send, error)
               : error->status;
}

static void store_entries(struct machine *m, const struct apply *a)
{
    const struct op_recover *op = &a->request->recover;
    struct op_recover_reply *reply = &a->reply->recover;
    struct queue *q = op->route_when_due
                          ? holding_open(m, op->queue, QUEUE_TIMERS, a->command->random)
                          : queue_find(&m->queues, op->queue);
    struct audience audience;

    reply->results = apply_array(m, op->count, sizeof *reply->results);
    if (q == NULL || reply->results == NULL ||
        (op->route_when_due && !publish_audience(m, op->queue, &audience))) {
        return; /* The store has failed. */
    }
    while (reply->count < op->count) {
        struct op_send_entry e = op->entries[reply->count];
        struct op_send_result *result = &reply->results[reply->count++];
        const struct arrival arrival = {.source = SOURCE_UNDO,
                                        .messages = 1,
                                        .bytes =
                                            (uint64_t)e.body.len + e.attributes.len};

        if (op->route_when_due) {
            match_ahead_select(&m->match_ahead, reply->count - 1);
            publish_hold(m, q, &audience, &e, result);
            if (result->state != MESSAGE_SCHEDULED) {
                result->due_ms = 0; /* It repeats a publish that had no due time. */
            }
        } else if (q->config.value[QUEUE_on_full] != FULL_REFUSES &&
                   admit(m, q, &arrival) != ADMIT_YES) {
            (void)refuse(&m->arena, &result->error, HF_E_QUEUE_FULL, "queue",
                         "the queue is full, and an undo displaces nothing: consume "
                         "messages, or raise max_messages and max_bytes");
        } else {
            e.park = op->park && e.dedup_id.data == NULL;
            send_entry(m, q, &e, result);
        }
        if (result->error.status != HF_OK) {
            return;
        }
        reply->offset++;
    }
}

void apply_recover(struct machine *m, const struct apply *a)
{
    const struct op_recover *op = &a->request->recover;
    struct op_recover_reply *progress = &a->reply->recover;
    uint8_t bytes[KEY_BYTES] = {RECOVERY_TAG};
    const struct slice key = slice_of(bytes, NAME_AT + op->queue.len);

    if (check_recover(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    memcpy(bytes + 1, op->hash.data, NAME_AT - 1);
    memcpy(bytes + NAME_AT, op->queue.data, op->queue.len);
    load(m, key, progress);
    if (op->epoch > progress->epoch) {
        if (progress->epoch == 0) {
            make_room(m);
        }
        *progress = (struct op_recover_reply){
            .epoch = op->epoch, .total = op->total, .offset = op->offset};
    }
    if (op->epoch == 0 || op->epoch != progress->epoch ||
        op->total != progress->total || op->offset != progress->offset) {
        return;
    }
    if (op->count > 0) {
        store_entries(m, a);
    }
    progress->done |= op->done && progress->offset == progress->total;
    save(m, key, progress);
}
