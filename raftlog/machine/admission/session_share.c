/* session_share.c: see session_share.h. */
#include "raftlog/machine/admission/session_share.h"

#include "proto/bytes.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/session.h"
#include "raftlog/rules/refuse.h"

#include <stdio.h>

static struct slice key_of(uint8_t key[8], uint64_t owner)
{
    bytes_put_u64(key, owner);
    return slice_of(key, 8);
}

static struct session_share decode(struct slice value)
{
    return (struct session_share){.producers = bytes_get_u32(value.data),
                                  .consumers = bytes_get_u32(value.data + 4),
                                  .result_units = bytes_get_i64(value.data + 8)};
}

static struct session_share load(struct machine *m, uint64_t owner)
{
    uint8_t key[8];
    struct slice value;

    if (owner == 0 ||
        !store_get(m->store, TREE_SESSION_SHARE, key_of(key, owner), &value)) {
        return (struct session_share){0};
    }
    if (value.len != SESSION_SHARE_RECORD_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return (struct session_share){0};
    }
    return decode(value);
}

uint64_t session_share_owner(struct machine *m, struct slice user)
{
    struct user found;

    return user.len > 0 && user_find(m, user, &found) ? found.number : 0;
}

static int refuse_share(struct machine *m, struct slice user, int64_t own,
                        const char *rest, struct op_error *error)
{
    return refuse(&m->arena, error, HF_E_RATE_LIMITED, "session",
                  "user %.*s has reached its share of %lld %s", (int)user.len,
                  (const char *)user.data, (long long)own, rest);
}

int session_share_check_producer(struct machine *m, struct slice user,
                                 struct op_error *error)
{
    const int64_t own = load(m, session_share_owner(m, user)).producers;

    return budget_share_has_room((uint64_t)own, m->sessions, LIMIT_SESSIONS)
               ? HF_OK
               : refuse_share(m, user, own, "producer sessions: close idle producers",
                              error);
}

int session_share_check_consumer(struct machine *m, struct slice user,
                                 struct op_error *error)
{
    const int64_t own = load(m, session_share_owner(m, user)).consumers;

    return budget_share_has_room((uint64_t)own, m->consumers, LIMIT_CONSUMERS)
               ? HF_OK
               : refuse_share(m, user, own,
                              "consumer sessions: use fewer; each expires an hour "
                              "after its last lease",
                              error);
}

static bool is_empty(struct session_share share)
{
    return share.producers == 0 && share.consumers == 0 && share.result_units == 0;
}

static void add(struct session_share *sum, struct session_share change)
{
    sum->producers += change.producers;
    sum->consumers += change.consumers;
    sum->result_units += change.result_units;
}

void session_share_add(struct machine *m, uint64_t owner, struct session_share change)
{
    uint8_t value[SESSION_SHARE_RECORD_BYTES];
    struct session_share share;
    uint8_t key[8];

    if (owner == 0 || is_empty(change)) {
        return;
    }
    share = load(m, owner);
    add(&share, change);
    store_expect(m->store, share.producers >= 0 && share.consumers >= 0 &&
                               share.result_units >= 0);
    if (is_empty(share)) {
        (void)store_delete(m->store, TREE_SESSION_SHARE, key_of(key, owner));
        return;
    }
    bytes_put_u32(value, (uint32_t)share.producers);
    bytes_put_u32(value + 4, (uint32_t)share.consumers);
    bytes_put_i64(value + 8, share.result_units);
    store_put(m->store, TREE_SESSION_SHARE, key_of(key, owner),
              slice_of(value, sizeof value));
}

uint32_t session_share_window(struct machine *m, uint64_t owner)
{
    uint32_t window = STEP(SESSION_WINDOW);
    uint64_t bytes;

    if (m->budgets.end == 0) {
        return window;
    }
    bytes = (uint64_t)load(m, owner).result_units * SESSION_SHARE_UNIT_BYTES;
    for (; bytes > SESSION_SHARE_RESULT_BYTES && window > 1; window /= 2) {
        bytes -= SESSION_SHARE_HALVING_BYTES;
    }
    return window;
}

/* ---- checking ---- */

/* Records and sessions are summed with opposite signs. Each is weighted by a hash of its owner, so
 * that the errors of two owners do not cancel out, and no table of owners is needed. */
struct balance {
    enum store_tree tree;
    uint64_t sums[3];
};

static int weigh(void *ctx, struct slice key, struct slice value)
{
    struct balance *b = ctx;
    struct session_share share = {0};
    uint64_t owner;
    uint64_t weight;

    if (b->tree == TREE_SESSION) {
        owner = session_owner_of_record(value, &share);
    } else if (b->tree == TREE_CONSUMER) {
        owner = consumer_owner_of_record(value);
        share.consumers = 1;
    } else {
        owner = bytes_get_u64(key.data);
        share = decode(value);
    }
    weight = owner != 0 ? machine_mix(0, owner) : 0;
    weight = b->tree == TREE_SESSION_SHARE ? 0 - weight : weight;
    b->sums[0] += weight * (uint64_t)share.producers;
    b->sums[1] += weight * (uint64_t)share.consumers;
    b->sums[2] += weight * (uint64_t)share.result_units;
    return HF_OK;
}

int session_share_verify(struct machine *m, struct store_view *view, char *why,
                         size_t size)
{
    static const enum store_tree trees[] = {TREE_SESSION, TREE_CONSUMER,
                                            TREE_SESSION_SHARE};
    struct balance b = {0};
    int rc = store_status(m->store);

    for (size_t i = 0; i < sizeof trees / sizeof trees[0] && rc == HF_OK; i++) {
        b.tree = trees[i];
        rc = store_view_each(view, b.tree, weigh, &b);
    }
    if (rc == HF_OK && (b.sums[0] | b.sums[1] | b.sums[2]) != 0) {
        (void)snprintf(why, size, "a user's share of the sessions is counted wrongly");
        rc = HF_E_CORRUPT;
    }
    return rc;
}
