/* skipping.c: see skipping.h. */
#include "raftlog/machine/routing/skipping.h"

#include "proto/bytes.h"
#include "raftlog/machine/routing/timers.h"
#include "raftlog/machine/routing/backfill.h"

static uint64_t decode(struct machine *m, struct slice value)
{
    store_expect(m->store, value.len == 8);
    return value.len == 8 ? bytes_get_u64(value.data) : 0;
}

static void put(struct machine *m, struct slice key, uint64_t skipped)
{
    uint8_t value[8];

    bytes_put_u64(value, skipped);
    store_put(m->store, TREE_SKIPPING, key, slice_of(value, sizeof value));
}

void skipping_load(struct machine *m, struct slice topic,
                   struct topic_subscription *subs, uint32_t count)
{
    uint8_t wanted[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;
    bool more = m->level >= 7 && /* alike at level 6, which lacks TOPIC_SKIP */
                store_seek(m->store, TREE_SKIPPING, topic_sub_key(wanted, topic, 0),
                           &key, &value);

    /* Both are in the order of their queues' numbers. */
    for (uint32_t i = 0; i < count && more; i++) {
        if (slice_equal(key, topic_sub_key(wanted, topic, subs[i].queue->number))) {
            subs[i].skippable = true;
            subs[i].skipped = decode(m, value);
            more = store_next(m->store, TREE_SKIPPING, &key, &value);
        }
    }
}

void skipping_count(struct machine *m, struct slice topic, uint32_t queue)
{
    uint8_t bytes[TOPIC_SUB_KEY_MAX];
    const struct slice key = topic_sub_key(bytes, topic, queue);
    struct slice value;

    if (store_get(m->store, TREE_SKIPPING, key, &value)) {
        put(m, key, decode(m, value) + 1);
        m->copies_skipped++;
    }
}

void skipping_forget(struct machine *m, struct slice topic, uint32_t queue)
{
    uint8_t key[TOPIC_SUB_KEY_MAX];

    if (m->level >= 7) { /* alike at level 6, which lacks TOPIC_SKIP */
        (void)store_delete(m->store, TREE_SKIPPING, topic_sub_key(key, topic, queue));
    }
}

uint64_t machine_take_skipped(struct machine *m)
{
    const uint64_t count = m->copies_skipped;

    m->copies_skipped = 0;
    return count;
}

int check_topic_skip(struct machine *m, const struct op_topic_skip *op,
                     struct op_error *error)
{
    const struct op_topic_unsubscribe same = {op->topic, op->queue};

    return check_topic_unsubscribe(m, &same, error) == HF_OK
               ? topic_check_place(m, op->topic, queue_find(&m->queues, op->queue),
                                   error)
               : error->status;
}

void apply_topic_skip(struct machine *m, const struct apply *a)
{
    const struct op_topic_skip *op = &a->request->topic_skip;
    uint8_t bytes[TOPIC_SUB_KEY_MAX];
    struct slice key;
    struct slice value;
    uint32_t queue;

    if (check_topic_skip(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    backfill_make_lasting(m, op->topic, queue_find(&m->queues, op->queue));
    queue = queue_find(&m->queues, op->queue)->number;
    key = topic_sub_key(bytes, op->topic, queue);
    if (op->off) {
        skipping_forget(m, op->topic, queue);
    } else if (!store_get(m->store, TREE_SKIPPING, key, &value)) {
        put(m, key, 0);
        timers_wake(m);
    }
    m->chain = machine_mix(m->chain, ((uint64_t)queue << 1) | op->off);
}
