/* lane.c: see lane.h. Nothing waits for an ack, release or renewal. If one fails, the lease
 * expires and the message is delivered again. */
#include "broker/gateway/doors/rocketmq/remoting/lane.h"

#include "broker/gateway/call/logins.h"
#include "broker/gateway/call/release.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/planted.h"
#include "proto/secret.h"

#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

/* A lease thus outlasts its connection by 45 s or more, and a client's lock only by 30 s. */
#define RENEW_MS 14000
/* Clients commit every 5 s, even while they do not pull. */
#define SILENCE_MS  120000
#define PACE_MS     100
#define UNLOCKED_MS 3000 /* the last commit follows an unlock */
#define RANDOM_BITS 40   /* of a lane's first offset */

static struct lane_entry *entries_of(const struct lane *lane)
{
    return (struct lane_entry *)(void *)lane->entries.data;
}

uint32_t lane_count(const struct lane *lane)
{
    return (uint32_t)(lane->entries.len / sizeof(struct lane_entry));
}

uint32_t lane_pace(struct lane *lane, int64_t now_ms)
{
    const int64_t periods = (now_ms - lane->acked_ms) / PACE_MS;

    if (periods > 0) {
        lane->acked_before = periods == 1 ? lane->acked : 0;
        lane->acked = 0;
        lane->acked_ms += periods * PACE_MS;
    }
    return lane->acked > lane->acked_before ? lane->acked : lane->acked_before;
}

struct slice lane_queue_of(const struct lane *lane, const struct lane_entry *entry)
{
    return slice_text(entry->from_held ? lane->held_queue : lane->queue);
}

uint32_t lane_count_below(const struct lane *lane, int64_t offset)
{
    uint32_t at = offset >= lane->next_offset ? lane_count(lane) : 0;

    while (at < lane_count(lane) && entries_of(lane)[at].offset < offset) {
        at++;
    }
    return at;
}

bool lane_owns(const struct lane *lane, int64_t offset)
{
    return lane != NULL && offset >= lane->start_offset && offset <= lane->next_offset;
}

bool lane_has_login(const struct lane *lane, const struct remoting_request *r)
{
    return secret_equal((const uint8_t *)lane->token, (const uint8_t *)r->token,
                        sizeof r->token);
}

struct slice lane_last_receipt(const struct lane *lane)
{
    const struct lane_entry *last = &entries_of(lane)[lane_count(lane) - 1];

    return slice_of(last->receipt, last->receipt_len);
}

struct renewal {
    struct remoting *server;
    int64_t start_offset; /* of the lane, which may be closed meanwhile */
};

/* If another consumer has the messages by now, an orderly client must stop working on them.
 * Without the lane, its next pull tells it so. */
static void on_renewed(void *ctx, int status)
{
    struct renewal *renewal = ctx;
    struct lane *lane = NULL;

    for (const struct remoting_connection *c =
             status == HF_E_IN_FLIGHT ? renewal->server->connections : NULL;
         c != NULL && lane == NULL; c = c->next) {
        LL_SEARCH_SCALAR(c->lanes, lane, start_offset, renewal->start_offset);
    }
    if (lane != NULL) {
        lane_close(lane, false);
    }
    free(renewal);
}

static void settle(const struct lane *lane, uint32_t from, uint32_t to,
                   enum release_mode mode)
{
    struct logins *logins = lane->connection->server->config.door->config.logins;
    struct hf_client *cluster;
    struct hf_error error;
    struct release *r;
    struct renewal *renewal = NULL;

    if (from == to) {
        return;
    }
    cluster = logins_find(logins, lane->token[0] != '\0' ? lane->token : NULL, &error);
    r = cluster != NULL ? release_open(cluster) : NULL;
    for (uint32_t i = from; i < to; i++) {
        const struct lane_entry *e = &entries_of(lane)[i];

        release_add(r, lane_queue_of(lane, e), slice_of(e->receipt, e->receipt_len),
                    mode);
    }
    if (mode == RELEASE_RENEW && lane->kind == LANE_ORDERLY &&
        (renewal = malloc(sizeof *renewal)) != NULL) {
        *renewal = (struct renewal){lane->connection->server, lane->start_offset};
    }
    release_close(r, renewal != NULL ? on_renewed : NULL, renewal);
}

static void remove_entries(struct lane *lane, uint32_t from, uint32_t to)
{
    if (from < to) {
        memmove(entries_of(lane) + from, entries_of(lane) + to,
                (lane_count(lane) - to) * sizeof(struct lane_entry));
        lane->entries.len -= (to - from) * sizeof(struct lane_entry);
        lane->pause_ms = 0;
        lane->finished -= lane->finished < to - from ? lane->finished : to - from;
    }
    if (lane->entries.len == 0) {
        op_buffer_done(&lane->entries);
    }
}

static void release_from(struct lane *lane, uint32_t from, enum release_mode mode)
{
    settle(lane, from, lane_count(lane), mode);
    remove_entries(lane, from, lane_count(lane));
}

void lane_release(struct lane *lane)
{
    release_from(lane, 0, RELEASE_SEEN);
}

/* ---- offsets ---- */

void lane_end_pull(struct lane *lane)
{
    struct remoting_request *pull = lane->pull;

    if (pull != NULL) {
        lane->pull = NULL;
        pull->lane = NULL;
        remoting_abandon(pull);
    }
}

void lane_restart(struct lane *lane, int64_t offset)
{
    uint8_t random[8];

    CHECK(offset <= LANE_OFFSET_MAX);
    lane_end_pull(lane);
    lane_release(lane);
    if (!secret_random(random, sizeof random)) {
        bytes_put_u64(random, (uint64_t)clock_mono_us() << (64 - RANDOM_BITS));
    }
    offset = offset > lane->next_offset ? offset : lane->next_offset;
    offset = offset < LANE_OFFSET_MAX ? offset : LANE_OFFSET_MAX;
    offset += 1 + (int64_t)(bytes_get_u64(random) >> (64 - RANDOM_BITS));
    lane->start_offset = lane->committed_offset = lane->next_offset = offset;
}

void lane_commit(struct lane *lane, int64_t offset)
{
    lane->heard_ms = clock_mono_ms();
    if (offset <= lane->next_offset || PLANTED(commit_trusted)) {
        uint32_t count = lane_count_below(lane, offset);

        (void)lane_pace(lane, clock_mono_ms()); /* begins the current period */
        lane->acked += count;
        if (count > 0) {
            lane->commit_gap_ms =
                lane->heard_ms - (lane->committed_ms > entries_of(lane)[0].added_ms
                                      ? lane->committed_ms
                                      : entries_of(lane)[0].added_ms);
            lane->committed_ms = lane->heard_ms;
            lane->committed_offset = offset;
            lane->may_choose = false;
        }
        /* A broadcasting client also commits the messages that its listener has failed. */
        settle(lane, 0, count,
               lane->kind == LANE_BROADCAST ? RELEASE_UNREPORTED : RELEASE_ACK);
        remove_entries(lane, 0, count);
    }
}

void lane_resume(struct lane *lane, int64_t offset, int64_t commit)
{
    lane_end_pull(lane); /* the client has given up on it */
    if (offset > lane->next_offset || commit > lane->next_offset) {
        lane_restart(lane, offset > commit ? offset : commit);
        return;
    }
    lane->pulled_offset = offset;
    /* Acks go first: a release takes the later messages of its group with it. */
    lane_commit(lane, commit < offset ? commit : offset);
    if (!PLANTED(commit_trusted)) {
        release_from(lane, lane_count_below(lane, offset), RELEASE_FORCED);
    }
}

bool lane_reserve(struct lane *lane, uint32_t count)
{
    if (op_buffer_reserve(&lane->entries, count * sizeof(struct lane_entry)) == NULL) {
        lane->entries.failed = false; /* the entries that it has are intact */
        return false;
    }
    return true;
}

const struct lane_entry *lane_add(struct lane *lane, const struct op_message *m)
{
    struct lane_entry *e = entries_of(lane) + lane_count(lane);
    const struct message_id publish =
        m->topic_message_id.low != 0 ? m->topic_message_id : m->id;

    CHECK(lane->entries.capacity - lane->entries.len >= sizeof *e);
    lane->heard_ms = clock_mono_ms();
    *e = (struct lane_entry){
        .offset = lane->next_offset++,
        .physical_offset = publish.low & INT64_MAX,
        .added_ms = lane->heard_ms,
        .renewed_ms = lane->heard_ms,
        .failures = m->failures,
        .from_held = slice_equal(m->queue, slice_text(lane->held_queue)),
        .receipt_len = (uint8_t)(m->receipt.len <= LIMIT_RECEIPT ? m->receipt.len : 0)};
    memcpy(e->receipt, m->receipt.data, e->receipt_len);
    lane->entries.len += sizeof *e;
    lane->pause_ms = 0;
    return e;
}

const struct lane_entry *lane_find_entry(const struct lane *lane,
                                         uint64_t physical_offset)
{
    for (uint32_t i = lane_count(lane); i > 0; i--) {
        if (entries_of(lane)[i - 1].physical_offset == physical_offset) {
            return &entries_of(lane)[i - 1];
        }
    }
    return NULL;
}

struct lane_entry lane_take(struct lane *lane, const struct lane_entry *entry)
{
    const struct lane_entry taken = *entry;
    const uint32_t at = (uint32_t)(entry - entries_of(lane));

    remove_entries(lane, at, at + 1);
    return taken;
}

/* ---- the lanes of a connection ---- */

struct lane *lane_find(const struct remoting_connection *connection, const char *group,
                       const char *topic, int64_t queue_id)
{
    struct lane *lane = connection->lanes;

    while (lane != NULL &&
           (lane->queue_id != queue_id || strcmp(lane->topic, topic) != 0 ||
            strcmp(lane->group, group) != 0)) {
        lane = lane->next;
    }
    return lane;
}

struct lane *lane_open(struct remoting_request *r, const char *group, const char *topic,
                       int64_t queue_id, enum lane_kind kind)
{
    struct remoting_connection *connection = r->connection;
    struct lane *lane = lane_find(connection, group, topic, queue_id);

    if (lane == NULL &&
        (connection->lane_count == LANES_MAX || strlen(group) >= sizeof lane->group ||
         strlen(topic) >= sizeof lane->topic)) {
        rocketmq_refuse(
            &r->c, CODE_BAD_REQUEST,
            "a connection can consume %u queues, with names of up to 255 bytes",
            LANES_MAX);
        return NULL;
    }
    if (lane == NULL) {
        lane = calloc(1, sizeof *lane);
        if (lane == NULL) {
            call_refuse_memory(&r->c.call);
            return NULL;
        }
        lane->connection = connection;
        lane->queue_id = queue_id;
        (void)snprintf(lane->group, sizeof lane->group, "%s", group);
        (void)snprintf(lane->topic, sizeof lane->topic, "%s", topic);
        DL_APPEND(connection->lanes, lane);
        connection->lane_count++;
        lane->kind = kind;
        lane->address = remoting_own_address(r, frame_text(&r->frame, "bname"));
        lane_restart(lane, kind == LANE_ORDERLY     ? LANE_RANGE_ORDERLY
                           : kind == LANE_BROADCAST ? LANE_RANGE_BROADCAST
                                                    : LANE_RANGE_SHARED);
    }
    memcpy(lane->token, r->token, sizeof lane->token);
    lane->unlocked = false;
    lane->heard_ms = clock_mono_ms();
    return lane;
}

bool lane_may_receive(const struct lane *lane)
{
    return lane != NULL && lane->has_pulled &&
           !rocketmq_consumers_is_denied(
               &lane->connection->server->config.door->consumers, lane->consumer);
}

void lane_close(struct lane *lane, bool release)
{
    lane_end_pull(lane);
    if (release) {
        lane_release(lane);
    }
    DL_DELETE(lane->connection->lanes, lane);
    lane->connection->lane_count--;
    op_buffer_done(&lane->entries);
    secret_wipe(lane->token, sizeof lane->token);
    free(lane);
}

/* All are renewed together, in one request. */
static void renew(struct lane *lane, int64_t now_ms)
{
    if (lane_count(lane) > 0 && now_ms - entries_of(lane)[0].renewed_ms >= RENEW_MS) {
        settle(lane, 0, lane_count(lane), RELEASE_RENEW);
        for (uint32_t i = 0; i < lane_count(lane); i++) {
            entries_of(lane)[i].renewed_ms = now_ms;
        }
    }
}

void lanes_tick(struct remoting_connection *connection, int64_t now_ms)
{
    struct lane *next;

    for (struct lane *lane = connection->lanes; lane != NULL; lane = next) {
        next = lane->next;
        if (now_ms - lane->heard_ms >
            (lane->unlocked && lane->pull == NULL ? UNLOCKED_MS : SILENCE_MS)) {
            lane_close(lane, true);
        } else {
            renew(lane, now_ms);
        }
    }
}

bool lanes_have_messages(const struct remoting_connection *connection)
{
    for (const struct lane *lane = connection->lanes; lane != NULL; lane = lane->next) {
        if (lane_count(lane) > 0) {
            return true;
        }
    }
    return false;
}
