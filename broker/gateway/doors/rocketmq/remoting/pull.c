/* pull.c: the requests of a push consumer about one queue: pull, query and update of its offset,
 * and the return of a failed message. lane.h has the rules.
 *
 * Only the next pull brings a timely commit. So while a lane has messages, a pull waits just
 * briefly: 2 ms after any progress, and twice as long each time, up to 100 ms. */
#include "broker/gateway/call/release.h"
#include "broker/gateway/doors/rocketmq/remoting/lane.h"
#include "broker/gateway/doors/rocketmq/remoting/record.h"
#include "proto/clock.h"
#include "proto/secret.h"

#include <utlist.h>

#define PAUSE_FIRST_MS 2
#define PAUSE_LAST_MS  100
/* A lane holds the messages of this many pulls. More would starve other consumers. */
#define PULLS_AHEAD 4u
/* Java pauses for 50 ms when it holds more than 1,000 messages of a queue. */
#define FAST_PULL_MAX 192
/* Java accepts 16 MiB. Decompression can make a response larger than its receive. */
#define RESPONSE_BYTES (8u << 20)
#define UNSENT_BYTES   (16u << 20) /* a client with this much to read gets no messages */

enum { PULL_COMMITS = 1, PULL_WAITS = 2 };

/* The lane that a request names. NULL: it was rejected. */
static struct lane *open_lane(struct remoting_request *r,
                              const struct remoting_subscription **subscription)
{
    const char *group = frame_text(&r->frame, "consumerGroup");
    const char *topic = frame_text(&r->frame, "topic");

    *subscription = remoting_subscription(r, group, topic);
    if (*subscription == NULL ||
        (!remoting_is_retry_topic(topic) && !remoting_read_names(r, topic, group))) {
        return NULL;
    }
    return lane_open(r, group, topic, frame_number(&r->frame, "queueId", 0));
}

/* ---- responses to a pull ---- */

static void answer(struct remoting_request *r, struct slice records)
{
    const int64_t asked = frame_number(&r->frame, "queueOffset", 0);
    const int64_t next = r->lane != NULL ? r->lane->next_offset : asked;
    struct frame_field fields[] = {
        remoting_number(r, "nextBeginOffset", next),
        remoting_number(r, "maxOffset", next),
        remoting_number(r, "minOffset",
                        r->lane != NULL ? r->lane->start_offset : asked),
        remoting_field("suggestWhichBrokerId", "0")};

    remoting_respond(
        r, &(struct frame){.code = records.len > 0 ? REMOTING_OK : REMOTING_NO_MESSAGE,
                           .fields = fields,
                           .field_count = sizeof fields / sizeof fields[0],
                           .body = records});
}

static void pause_pull(struct remoting_request *r, int64_t ms)
{
    struct remoting *server = r->connection->server;

    r->c.waits = true;
    r->paused_until_ms = r->gone ? 0 : clock_mono_ms() + ms;
    DL_APPEND2(server->paused, r, paused_prev, paused_next);
    if (r->paused_until_ms < server->paused_until_ms) {
        server->paused_until_ms = r->paused_until_ms;
    }
}

static void end_due_pauses(struct remoting *server)
{
    struct remoting_request *next;
    int64_t now_ms;

    if (server->paused_until_ms == INT64_MAX ||
        (now_ms = clock_mono_ms()) < server->paused_until_ms) {
        return;
    }
    server->paused_until_ms = INT64_MAX;
    for (struct remoting_request *r = server->paused; r != NULL; r = next) {
        next = r->paused_next;
        if (r->gone || r->paused_until_ms <= now_ms) {
            DL_DELETE2(server->paused, r, paused_prev, paused_next);
            answer(r, (struct slice){0});
        } else if (r->paused_until_ms < server->paused_until_ms) {
            server->paused_until_ms = r->paused_until_ms;
        }
    }
}

void remoting_end_pauses(struct remoting *server)
{
    end_due_pauses(server);
    (void)deferred_run();
}

/* If the response fails after all, the next pull releases what was added to the lane. */
static void deliver(struct rocketmq_call *c, const struct op_message *const *messages,
                    uint32_t count)
{
    struct remoting_request *r = (struct remoting_request *)c;
    const bool wanted = count > 0 && !r->gone &&
                        net_stream_unsent_bytes(r->connection->stream) < UNSENT_BYTES &&
                        lane_reserve(r->lane, count);
    struct op_buffer records = {0};
    uint32_t sent = 0;

    for (; wanted && sent < count && records.len < RESPONSE_BYTES; sent++) {
        const Rmq__Message *m = rocketmq_message_show(c, messages[sent], &r->topic);
        const struct lane_entry *entry = lane_add(r->lane, messages[sent]);

        if (m == NULL) {
            r->arena.failed = true;
            continue;
        }
        record_write(c, m,
                     &(struct record_delivery){.topic = r->lane->topic,
                                               .offset = entry->offset,
                                               .physical_offset =
                                                   (int64_t)entry->physical_offset,
                                               .failures = entry->failures,
                                               .gateway = &r->connection->local},
                     &records);
    }
    if (sent < count) {
        struct release *release = release_open(c->call.cluster);

        for (; sent < count; sent++) {
            release_add(release, messages[sent]->queue, messages[sent]->receipt,
                        RELEASE_FORCED);
        }
        release_close(release, NULL, NULL);
    }
    r->arena.failed |= records.failed;
    answer(r, slice_of(records.data, records.len));
    op_buffer_done(&records);
}

/* ---- pull ---- */

static int64_t clamp(int64_t value, int64_t low, int64_t high)
{
    return value < low ? low : value > high ? high : value;
}

static void copy_name(char out[LIMIT_QUEUE_NAME + 1], struct slice name)
{
    if (name.len > 0) {
        memcpy(out, name.data, name.len);
    }
    out[name.len] = '\0';
}

/* Each pull waits for a commit of the cluster, which would limit a fast consumer. Clients take
 * more messages than they ask for, so a lane may hold what its client finishes in 100 ms. A client
 * that asks for less than the usual 32 gets no more than that. */
static uint32_t pull_size(const struct remoting_request *r)
{
    const int64_t asked = frame_number(&r->frame, "maxMsgNums", 0);
    const uint32_t pace = lane_pace(r->lane, clock_mono_ms());

    return (uint32_t)(asked < RECEIVE_MAX
                          ? clamp(asked, 1, RECEIVE_MAX)
                          : clamp(pace / PULLS_AHEAD, RECEIVE_MAX, FAST_PULL_MAX));
}

static void receive(struct remoting_request *r, const Rmq__Filter *subscribed,
                    int64_t wait_ms)
{
    struct lane *lane = r->lane;
    const uint32_t max = pull_size(r);
    const int64_t room = (int64_t)(PULLS_AHEAD * max) - lane_count(lane);
    const bool draining = r->connection->server->config.listener->net->draining;
    struct receive_plan plan = {.max = (uint32_t)clamp(room, 1, max),
                                .wait_ms = wait_ms,
                                .lease_ms = RELEASE_RENEW_MS,
                                .in_order = lane->in_order,
                                .deliver = deliver};
    Rmq__Filter filter = *subscribed;

    if (lane_count(lane) > 0 || draining) {
        lane->pause_ms = clamp(2 * lane->pause_ms, PAUSE_FIRST_MS, PAUSE_LAST_MS);
        plan.wait_ms = lane->pause_ms;
    }
    if (room < 1 || draining || *r->c.call.stopping || r->gone) {
        pause_pull(r, plan.wait_ms);
        return;
    }
    copy_name(lane->queue, r->names.queue);
    copy_name(lane->held_queue, r->names.held);
    memcpy(lane->token, r->token, sizeof lane->token);
    /* The next heartbeat frees the subscription. */
    filter.expression = rocketmq_text(&r->c, slice_text(filter.expression));
    if (rocketmq_filter_read(&r->c, &filter, &plan.filter)) {
        rocketmq_receive(&r->c, &r->names, &plan);
    }
}

void remoting_pull(struct remoting_request *r)
{
    const struct frame *f = &r->frame;
    const int64_t flags = frame_number(f, "sysFlag", 0);
    const int64_t offset = frame_number(f, "queueOffset", -1);
    const int64_t commit =
        (flags & PULL_COMMITS) != 0 ? frame_number(f, "commitOffset", 0) : 0;
    const int64_t wait_ms =
        (flags & PULL_WAITS) != 0
            ? clamp(frame_number(f, "suspendTimeoutMillis", 0), 0, LIMIT_WAIT_MS)
            : 0;
    const struct remoting_subscription *subscription;
    struct lane *lane;

    if (offset < 0 || offset > LANE_OFFSET_MAX || commit > LANE_OFFSET_MAX ||
        f->body.len > 0) {
        rocketmq_refuse(&r->c, CODE_BAD_REQUEST,
                        "a pull must have valid offsets and no body");
        return;
    }
    lane = open_lane(r, &subscription);
    if (lane == NULL) {
        return;
    }
    lane_resume(lane, offset, commit);
    lane->pull = r;
    r->lane = lane;
    if (remoting_is_retry_topic(
            lane->topic)) { /* retries come through their own topic */
        pause_pull(r, wait_ms);
    } else {
        receive(r, &subscription->filter, wait_ms);
    }
}

/* ---- offsets ---- */

/* The client starts afresh: it has dropped whatever it had of this queue. */
void remoting_query_offset(struct remoting_request *r)
{
    const struct remoting_subscription *subscription;
    struct lane *lane = open_lane(r, &subscription);
    struct frame_field offset;

    if (lane != NULL) {
        lane_restart(lane, 0);
        offset = remoting_number(r, "offset", lane->next_offset);
        remoting_respond(r, &(struct frame){.fields = &offset, .field_count = 1});
    }
}

void remoting_update_offset(struct remoting_request *r)
{
    const struct frame *f = &r->frame;
    struct lane *lane =
        lane_find(r->connection, frame_text(f, "consumerGroup"), frame_text(f, "topic"),
                  frame_number(f, "queueId", 0));

    if (lane != NULL) {
        lane_commit(lane, frame_number(f, "commitOffset", 0));
    }
    remoting_ok(r);
}

/* ---- a failed message ---- */

/* The lane that had the entry, or NULL. */
static struct lane *take_entry(const struct remoting_request *r,
                               const struct remoting_connection *connection,
                               struct lane_entry *out)
{
    const char *group = frame_text(&r->frame, "group");
    const uint64_t offset = (uint64_t)frame_number(&r->frame, "offset", -1);
    struct lane *lane = connection->lanes;

    while (lane != NULL && (strcmp(lane->group, group) != 0 ||
                            !secret_equal((const uint8_t *)lane->token,
                                          (const uint8_t *)r->token, sizeof r->token) ||
                            !lane_take(lane, offset, out))) {
        lane = lane->next;
    }
    return lane;
}

/* The Go client takes any response for success, and commits past the message. Its lease then
 * expires. A connection's own lanes need no login for this, as nothing is settled. */
void remoting_send_back_rejected(struct remoting_request *r)
{
    const uint64_t offset = (uint64_t)frame_number(&r->frame, "offset", -1);
    struct lane *lane = r->connection->lanes;
    struct lane_entry taken;

    while (lane != NULL && !lane_take(lane, offset, &taken)) {
        lane = lane->next;
    }
}

/* After an error the client would send a copy. The lease brings the message back instead. */
static void on_failed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    (void)error;
    (void)reply;
    remoting_ok(ctx);
}

void remoting_send_back(struct remoting_request *r)
{
    const int64_t level = frame_number(&r->frame, "delayLevel", 0);
    const int64_t retries = frame_number(&r->frame, "maxReconsumeTimes", -1);
    struct {
        struct lane_entry taken;
        struct op_settle_entry entry;
    } *made = call_alloc(&r->c.call, sizeof *made);
    struct op_request request = {.op = OP_SETTLE,
                                 .settle = {.kind = SETTLE_FAIL, .count = 1}};
    const struct lane *lane;

    if (made == NULL) {
        return;
    }
    lane = take_entry(r, r->connection, &made->taken);
    /* An orderly Go consumer connects anew, to the address in the record. */
    for (const struct remoting_connection *other = r->connection->server->connections;
         lane == NULL && other != NULL; other = other->next) {
        lane = take_entry(r, other, &made->taken);
    }
    if (lane == NULL) { /* it was released with its lane */
        remoting_ok(r);
        return;
    }
    made->entry.receipt = slice_of(made->taken.receipt, made->taken.receipt_len);
    if (level < 0 || (retries >= 0 && made->taken.failures >= retries)) {
        request.settle.kind = SETTLE_REJECT;
    } else if (level > 0) {
        made->entry.delay = (struct optional_ms){true, record_level_ms(level)};
    }
    request.settle.entries = &made->entry;
    request.settle.queue = lane_queue_of(lane, &made->taken);
    if (call_keep(&r->c.call, &request.settle.queue)) {
        call_try(&r->c.call, &request, on_failed, r);
    }
}
