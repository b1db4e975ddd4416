/* pull.c: the requests of a consumer about one queue: pull, query and update of its offset,
 * and the return of a failed message. lane.h has the rules.
 *
 * Only the next pull brings a timely commit. So while a lane has messages, a pull waits just
 * briefly: 2 ms after any progress, and twice as long each time, up to 100 ms. */
#include "broker/gateway/call/release.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/handle.h"
#include "broker/gateway/doors/rocketmq/remoting/progress.h"
#include "broker/gateway/doors/rocketmq/remoting/record.h"
#include "broker/gateway/doors/rocketmq/remoting/resume.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/clock.h"

#include <utlist.h>

#define PAUSE_FIRST_MS 2
#define PAUSE_LAST_MS  100
#define STALLED_MS                                                                     \
    32 /* from this pause on, a full lane asks for the client's progress */
#define TURN_MS          5000 /* after this time, a lane lets other message groups have a turn */
#define RETRIES_MAX      999999 /* by the range of max_failures */
#define DRAIN_MS         2000   /* the longest wait for a commit at the end of a turn */
#define STANDBY_MS       1000
#define ACTIVE_MS        25000    /* a live pull consumer is heard within this time */
#define DROP_MS          11500    /* clients take 10 s to drop a queue */
#define PARTITION_PREFIX "queue-" /* of the message group of a partition */
/* Java accepts 16 MiB. Decompression can make a response larger than its receive. */
#define RESPONSE_BYTES (8u << 20)
#define UNSENT_BYTES   (16u << 20) /* a client with this much to read gets no messages */

enum { PULL_COMMITS = 1, PULL_WAITS = 2, PULL_HAS_FILTER = 4, PULL_LITE = 16 };

/* ---- responses to a pull ---- */

static void respond(struct remoting_request *r, enum remoting_code code, int64_t next,
                    struct slice records)
{
    struct frame_field fields[] = {
        remoting_number(r, "nextBeginOffset", next),
        remoting_number(r, "maxOffset", next),
        remoting_number(r, "minOffset", r->lane != NULL ? r->lane->start_offset : next),
        remoting_field("suggestWhichBrokerId", "0")};

    remoting_respond(r, &(struct frame){.code = (int32_t)code,
                                        .fields = fields,
                                        .field_count = sizeof fields / sizeof fields[0],
                                        .body = records});
}

static void answer(struct remoting_request *r, struct slice records)
{
    respond(r, records.len > 0 ? REMOTING_OK : REMOTING_NO_MESSAGE,
            r->lane != NULL ? r->lane->next_offset
                            : frame_number(&r->frame, "queueOffset", 0),
            records);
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
    remoting_admit(server);
    (void)deferred_run();
}

static bool is_partition(struct slice group)
{
    return group.len > strlen(PARTITION_PREFIX) &&
           memcmp(group.data, PARTITION_PREFIX, strlen(PARTITION_PREFIX)) == 0;
}

/* NULL: out of memory. */
static const Rmq__Message *show(struct remoting_request *r,
                                const struct op_message *stored)
{
    Rmq__Message *m = rocketmq_message_show(&r->c, stored, &r->topic);

    if (m != NULL && r->lane->kind == LANE_PULL) { /* programs commit by this id */
        m->properties->queue_id = (int32_t)r->lane->queue_id;
    }
    /* The name of a partition is no sharding key of the sender. */
    if (m != NULL && m->properties->type != MESSAGE_TYPE_FIFO &&
        is_partition(stored->group) && m->n_user > 0 &&
        strcmp(m->user[m->n_user - 1]->key, MESSAGE_SHARDING_KEY) == 0) {
        m->n_user--;
    }
    return m;
}

/* A Java client that gives a message up sends a copy of it (produce.c). A concurrent one does so only if
 * request 36 has failed, so its first deliveries are spared the receipt. */
static const char *receipt_for_copy(struct remoting_request *r,
                                    const struct lane_entry *entry)
{
    const struct handle handle = {.held = entry->from_held,
                                  .receipt =
                                      slice_of(entry->receipt, entry->receipt_len)};

    return r->lane->kind == LANE_ORDERLY ||
                   (r->lane->kind == LANE_CONCURRENT && entry->failures > 0)
               ? rocketmq_handle_write(&r->c, &handle)
               : NULL;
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

    if (count == 0 && r->paused_until_ms != 0 &&
        !r->gone) { /* nothing continues the run */
        r->lane->run_ended = !r->lane->has_partition;
        pause_pull(r, r->paused_until_ms - clock_mono_ms());
        return;
    }
    if (wanted) {
        r->lane->turn_ms =
            lane_count(r->lane) == 0 ? clock_mono_ms() : r->lane->turn_ms;
        r->lane->has_partition = is_partition(messages[count - 1]->group);
        r->lane->run_ended =
            !r->lane->has_partition &&
            count < remoting_clamp(frame_number(&r->frame, "maxMsgNums", 0), 1,
                                   RECEIVE_MAX);
    }
    for (; wanted && sent < count && records.len < RESPONSE_BYTES; sent++) {
        const Rmq__Message *m = show(r, messages[sent]);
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
                                               .receipt = receipt_for_copy(r, entry),
                                               .gateway = &r->lane->address},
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

static void copy_name(char out[LIMIT_QUEUE_NAME + 1], struct slice name)
{
    if (name.len > 0) {
        memcpy(out, name.data, name.len);
    }
    out[name.len] = '\0';
}

/* A pull consumer commits too seldom to ever hand a busy partition over. So those of one gateway
 * divide the queue ids among themselves. One that is denied gets none, and keeps asking, so that it
 * notices a new grant. */
static bool is_standby(struct lane *lane, int64_t now_ms)
{
    uint64_t count = 0, rank = 0;

    if (!lane_may_receive(lane)) {
        return false;
    }
    if (lane->kind != LANE_PULL || now_ms - lane->ranked_ms < TURN_MS) {
        return lane->standby;
    }
    for (const struct remoting_connection *c = lane->connection->server->connections;
         c != NULL; c = c->next) {
        const struct lane *other =
            lane_find(c, lane->group, lane->topic, lane->queue_id);

        rank = other == lane ? count : rank;
        count += lane_may_receive(other) && other->kind == LANE_PULL &&
                 c->stream != NULL && now_ms - other->heard_ms < ACTIVE_MS;
    }
    lane->ranked_ms = now_ms;
    lane->standby = count > 1 && (uint64_t)lane->queue_id % count != rank;
    return lane->standby;
}

enum step { STEP_WAIT, STEP_RECEIVE, STEP_CONTINUE };

/* A lane keeps its message group for a turn. An orderly one then runs empty before it takes
 * another, unless its commits stop: the client may need more messages before it commits. */
static enum step next_step(struct lane *lane, int64_t now_ms)
{
    const bool turn_is_over =
        now_ms - lane->turn_ms > TURN_MS && lane->committed_ms > lane->turn_ms;

    if (is_standby(lane, now_ms)) {
        return STEP_WAIT;
    }
    if (lane->kind == LANE_CONCURRENT || lane_count(lane) == 0) {
        return STEP_RECEIVE;
    }
    if (lane->kind == LANE_ORDERLY && turn_is_over &&
        now_ms - lane->committed_ms <
            remoting_clamp(2 * (lane->commit_gap_ms + PAUSE_LAST_MS), 0, DRAIN_MS)) {
        return STEP_WAIT;
    }
    lane->turn_ms = turn_is_over ? now_ms : lane->turn_ms;
    /* The other kinds commit seldom, and must not spend that time on one of many keys. */
    return lane->kind != LANE_ORDERLY && (turn_is_over || lane->run_ended)
               ? STEP_RECEIVE
               : STEP_CONTINUE;
}

static void receive(struct remoting_request *r, Rmq__Filter filter, int64_t wait_ms)
{
    struct lane *lane = r->lane;
    const int64_t now_ms = clock_mono_ms();
    const bool draining = r->connection->server->config.listener->net->draining;
    const enum step step = next_step(lane, now_ms);
    struct receive_plan plan = {
        .max = progress_room(lane, frame_number(&r->frame, "maxMsgNums", 0), now_ms),
        .wait_ms = wait_ms,
        .lease_ms = RELEASE_RENEW_MS,
        .in_order = lane->kind != LANE_CONCURRENT,
        .deliver = deliver};

    if (lane_count(lane) > 0 || draining) {
        lane->pause_ms =
            remoting_clamp(2 * lane->pause_ms, PAUSE_FIRST_MS, PAUSE_LAST_MS);
        plan.wait_ms = lane->pause_ms;
    }
    if ((plan.max == 0 && lane->pause_ms >= STALLED_MS) ||
        (draining && lane->kind == LANE_BROADCAST && lane_count(lane) > 0)) {
        progress_ask(lane, now_ms);
    }
    if (plan.max == 0 || step == STEP_WAIT || draining || *r->c.call.stopping ||
        r->gone) {
        pause_pull(r, remoting_clamp(plan.wait_ms, 0, STANDBY_MS));
        return;
    }
    if (step == STEP_CONTINUE) {
        plan.after = lane_last_receipt(lane);
        r->paused_until_ms = now_ms + plan.wait_ms; /* the cluster does not wait */
    }
    copy_name(lane->queue, r->names.queue);
    copy_name(lane->held_queue, r->names.held);
    /* The next heartbeat frees the subscription. */
    filter.expression = rocketmq_text(&r->c, slice_text(filter.expression));
    if ((plan.after.data == NULL || call_keep(&r->c.call, &plan.after)) &&
        rocketmq_filter_read(&r->c, &filter, &plan.filter)) {
        rocketmq_receive(&r->c, &r->names, &plan);
    }
}

/* The lane that a request names. NULL: it was rejected. */
static struct lane *open_lane(struct remoting_request *r,
                              const struct remoting_subscription *s)
{
    const char *group = frame_text(&r->frame, "consumerGroup");
    const char *topic = frame_text(&r->frame, "topic");
    const enum lane_kind kind = s != NULL && s->broadcasts ? LANE_BROADCAST
                                : s != NULL && !s->pulls   ? LANE_CONCURRENT
                                                           : LANE_PULL;
    struct lane *lane =
        remoting_is_retry_topic(topic) || remoting_read_consumer(r, s, topic, group)
            ? lane_open(r, group, topic, frame_number(&r->frame, "queueId", 0), kind)
            : NULL;

    if (lane != NULL && lane->kind != LANE_ORDERLY) {
        lane->kind = kind; /* it may be older than the first heartbeat */
    }
    return lane;
}

static const struct remoting_subscription *
subscription_of(const struct remoting_request *r)
{
    return remoting_subscription(r->connection, frame_text(&r->frame, "consumerGroup"),
                                 frame_text(&r->frame, "topic"));
}

/* A pull consumer needs no heartbeat, unless it may be one that broadcasts. */
static bool is_pull_consumer(int64_t flags, int64_t offset)
{
    return (flags & (PULL_HAS_FILTER | PULL_COMMITS)) == PULL_HAS_FILTER &&
           offset < LANE_RANGE_BROADCAST &&
           (offset >= LANE_RANGE_SHARED || (flags & PULL_LITE) == 0);
}

/* A consumer that was left to choose has asked for its offset, so it does not broadcast. */
static bool has_chosen_first(const struct remoting_request *r, int64_t offset)
{
    const struct lane *lane = lane_find(
        r->connection, frame_text(&r->frame, "consumerGroup"),
        frame_text(&r->frame, "topic"), frame_number(&r->frame, "queueId", 0));

    return offset == 0 && lane != NULL && lane->may_choose &&
           (frame_number(&r->frame, "sysFlag", 0) & PULL_HAS_FILTER) != 0;
}

static Rmq__Filter filter_of(struct remoting_request *r)
{
    Rmq__Filter filter = RMQ__FILTER__INIT;

    filter.type = strcmp(frame_text(&r->frame, "expressionType"), "SQL92") == 0
                      ? FILTER_BY_SQL
                      : FILTER_BY_TAG;
    filter.expression =
        rocketmq_text(&r->c, slice_text(frame_text(&r->frame, "subscription")));
    return filter;
}

/* False: the request has had its response. */
static bool check_offset(struct remoting_request *r, int64_t offset, int64_t commit)
{
    const struct lane *lane = resume_by_offset(r, offset);

    if (!lane_owns(lane, offset) && offset >= LANE_RANGE_ORDERLY &&
        offset < LANE_RANGE_SHARED) {
        /* Its leases will expire, and another thread will get the messages in its buffer. */
        r->connection->rebalance_at_ms = clock_mono_ms() + DROP_MS;
        respond(r, REMOTING_OFFSET_MOVED, commit, (struct slice){0});
        return false;
    }
    if (lane != NULL && lane->kind == LANE_PULL && lane_owns(lane, offset) &&
        offset < lane->committed_offset) {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED, REMOTING_NO_SEEK);
        return false;
    }
    return true;
}

void remoting_pull(struct remoting_request *r)
{
    const struct frame *f = &r->frame;
    const int64_t flags = frame_number(f, "sysFlag", 0);
    const int64_t offset = frame_number(f, "queueOffset", -1);
    const int64_t wait_ms =
        (flags & PULL_WAITS) != 0
            ? remoting_clamp(frame_number(f, "suspendTimeoutMillis", 0), 0,
                             LIMIT_WAIT_MS)
            : 0;
    int64_t commit =
        (flags & PULL_COMMITS) != 0 ? frame_number(f, "commitOffset", 0) : 0;
    const struct remoting_subscription *s;
    struct lane *lane;

    if (offset < 0 || offset > LANE_OFFSET_MAX || commit > LANE_OFFSET_MAX ||
        f->body.len > 0) {
        rocketmq_refuse(&r->c, CODE_BAD_REQUEST,
                        "a pull must have valid offsets and no body");
        return;
    }
    if (!check_offset(r, offset, commit)) {
        return;
    }
    s = subscription_of(r);
    if (s == NULL && !is_pull_consumer(flags, offset) && !has_chosen_first(r, offset)) {
        remoting_reject_unsubscribed(r);
        return;
    }
    lane = open_lane(r, s);
    if (lane == NULL) {
        return;
    }
    if (s != NULL && s->broadcasts &&
        (s->pulls || progress_is_unknown(r->connection, clock_mono_ms()))) {
        commit = offset;
    }
    r->names.from_first |= offset == 0;
    lane_resume(lane, offset, commit);
    lane->has_pulled = true;
    lane->consumer = rocketmq_consumers_key(&r->c, &r->names);
    lane->pull = r;
    lane->pull_opaque = f->opaque;
    lane->reconnected = false;
    r->lane = lane;
    if (remoting_is_retry_topic(lane->topic)) {
        pause_pull(r, wait_ms); /* retries come through their own topic */
    } else {
        receive(r,
                s == NULL || (s->pulls && (flags & PULL_HAS_FILTER) != 0) ? filter_of(r)
                                                                          : s->filter,
                wait_ms);
    }
}

/* ---- offsets ---- */

static void answer_offset(struct remoting_request *r, int64_t offset)
{
    struct frame_field field = remoting_number(r, "offset", offset);

    remoting_respond(r, &(struct frame){.fields = &field, .field_count = 1});
}

/* The heartbeat of Java's pull consumer does not say where it wants to begin. If that matters, it
 * is told that the group has no offset, as RocketMQ would. It then asks for the end, or pulls from 0. */
static void answer_pull_consumer(struct rocketmq_call *c, const struct group *group)
{
    struct remoting_request *r = (struct remoting_request *)c;
    struct lane *lane = open_lane(r, subscription_of(r));

    if (lane == NULL) {
        return;
    }
    lane->may_choose = group->lacks_earlier;
    if (lane->may_choose) {
        remoting_respond(r, &(struct frame){.code = REMOTING_NO_OFFSET});
    } else {
        answer_offset(r, lane->committed_offset);
    }
}

/* Clients take any error for "no offset". The pull will report it. */
static void answer_without_group(struct remoting_request *r, const Rmq__Status *status)
{
    (void)status;
    r->rejected = NULL;
    answer_pull_consumer(&r->c, &(struct group){0});
}

/* A push consumer has dropped whatever it had of this queue. A pull consumer asks at any time. */
void remoting_query_offset(struct remoting_request *r)
{
    struct lane *lane = open_lane(r, subscription_of(r));

    if (lane == NULL) {
        return;
    }
    if (lane->kind != LANE_PULL) {
        lane_restart(lane, 0);
    } else if (!lane->has_pulled && !remoting_is_retry_topic(lane->topic)) {
        r->rejected = answer_without_group;
        rocketmq_group_recall(&r->c, &r->names, 0, answer_pull_consumer);
        return;
    }
    answer_offset(r, lane->committed_offset);
}

/* A client checks a seek against these bounds, and then pulls from that offset, which releases the
 * later messages. If it got an error here, its next commit would ack them.
 *
 * The request names no group, so the range covers all pull consumers of the connection. It also
 * covers broken connections, whose lanes that pull would resume. False: there is no such lane. */
static bool find_seek_range(const struct remoting_request *r, int64_t *min,
                            int64_t *max)
{
    const char *topic = frame_text(&r->frame, "topic");
    const int64_t queue_id = frame_number(&r->frame, "queueId", 0);

    *min = INT64_MAX;
    *max = 0;
    for (const struct remoting_connection *c = r->connection->server->connections;
         c != NULL; c = c->next) {
        for (const struct lane *lane =
                 c == r->connection || c->stream == NULL ? c->lanes : NULL;
             lane != NULL; lane = lane->next) {
            if (lane->kind == LANE_PULL && lane->queue_id == queue_id &&
                strcmp(lane->topic, topic) == 0 && lane_has_login(lane, r)) {
                const int64_t first = lane->may_choose ? 0 : lane->committed_offset;

                *min = first < *min ? first : *min;
                *max = lane->next_offset > *max ? lane->next_offset : *max;
            }
        }
    }
    return *max != 0;
}

void remoting_min_offset(struct remoting_request *r)
{
    int64_t min;
    int64_t max;

    if (find_seek_range(r, &min, &max)) {
        answer_offset(r, min);
    } else {
        rocketmq_refuse(&r->c, CODE_NOT_IMPLEMENTED, REMOTING_NO_SEEK);
    }
}

/* The history is not searched by time, and too much is better than too little. */
void remoting_search_offset(struct remoting_request *r)
{
    int64_t min;
    int64_t max;

    if (find_seek_range(r, &min, &max) && min == 0) {
        answer_offset(r, min);
    } else {
        remoting_broadcast_offset(r);
    }
}

void remoting_max_offset(struct remoting_request *r)
{
    int64_t min;
    int64_t max;

    if (find_seek_range(r, &min, &max)) {
        answer_offset(r, max);
    } else {
        remoting_broadcast_offset(r);
    }
}

/* The Go client waits 30 s for a pull whose connection broke, but takes the response from any
 * connection. A client that no longer waits ignores it. */
static void end_lost_pull(struct remoting_request *r, struct lane *lane)
{
    struct frame_field next =
        remoting_number(r, "nextBeginOffset", lane->pulled_offset);

    if (lane->kind != LANE_PULL && lane_owns(lane, lane->pulled_offset) &&
        !r->arena.failed) {
        remoting_write(r->connection, &(struct frame){.code = REMOTING_NO_MESSAGE,
                                                      .opaque = lane->pull_opaque,
                                                      .flags = FRAME_RESPONSE,
                                                      .fields = &next,
                                                      .field_count = 1});
    }
    lane->reconnected = false;
}

void remoting_update_offset(struct remoting_request *r)
{
    const int64_t offset = frame_number(&r->frame, "commitOffset", 0);
    struct lane *lane = resume_by_offset(r, offset);

    if (lane != NULL) {
        lane_commit(lane, offset);
        if (lane->reconnected && lane_owns(lane, offset)) { /* it is the same process */
            end_lost_pull(r, lane);
        }
    }
    remoting_ok(r);
}

/* ---- a failed message ---- */

/* Returns the lane that had the entry, or NULL. A connection has a message twice if the first lease has
 * ended. The latest delivery must then fail, or a commit would ack a message that has never succeeded. */
static struct lane *take_entry(const struct remoting_request *r,
                               const struct remoting_connection *connection,
                               bool needs_login, struct lane_entry *out)
{
    const char *group = frame_text(&r->frame, "group");
    const uint64_t offset = (uint64_t)frame_number(&r->frame, "offset", -1);
    const struct lane_entry *latest = NULL;
    struct lane *holder = NULL;

    for (struct lane *lane = connection->lanes; lane != NULL; lane = lane->next) {
        const bool may_hold = strcmp(lane->group, group) == 0 &&
                              (!needs_login || lane_has_login(lane, r));
        const struct lane_entry *entry =
            may_hold ? lane_find_entry(lane, offset) : NULL;

        if (entry != NULL && (latest == NULL || entry->added_ms > latest->added_ms)) {
            latest = entry;
            holder = lane;
        }
    }
    if (holder != NULL) {
        *out = lane_take(holder, latest);
    }
    return holder;
}

/* The Go client takes any response for success, and commits past the message. Its lease then
 * expires. A connection's own lanes need no login for this, as nothing is settled. */
void remoting_send_back_rejected(struct remoting_request *r)
{
    struct lane_entry taken;

    (void)take_entry(r, r->connection, false, &taken);
}

/* After an error the client would send a copy. The lease brings the message back instead. */
static void on_failed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    (void)error;
    (void)reply;
    remoting_ok(ctx);
}

/* r->state is the settle request. */
static void fail(void *ctx, const struct op_error *error, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct op_request *request = r->state;

    (void)reply;
    if (error != NULL) {
        rocketmq_warn(r->c.door,
                      "cannot raise max_failures to a consumer's maxReconsumeTimes",
                      rocketmq_text(&r->c, error_message(error)),
                      slice_text(frame_text(&r->frame, "originTopic")),
                      slice_text(frame_text(&r->frame, "group")));
    }
    call_try(&r->c.call, request, on_failed, r);
}

/* The group's default gives way to a client that wants more retries. Any other limit stays. */
static void allow_more_retries(void *ctx, const struct op_error *error,
                               const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    struct op_request request = {
        .op = OP_QUEUE_SET,
        .queue_set.queue = ((const struct op_request *)r->state)->settle.queue};
    struct pairs attributes = {0};
    struct pack_scalar limit;

    if (reply == NULL ||
        !pairs_find(reply->queue_list.queues[0].attributes, "max_failures", &limit) ||
        limit.number.value != GROUP_ATTEMPTS) {
        fail(r, error, NULL);
        return;
    }
    pairs_number(&attributes, "max_failures",
                 1 + remoting_clamp(frame_number(&r->frame, "maxReconsumeTimes", 0), 0,
                                    RETRIES_MAX));
    if (call_keep_pairs(&r->c.call, &attributes, &request.queue_set.attributes)) {
        call_try(&r->c.call, &request, fail, r);
    }
}

void remoting_send_back(struct remoting_request *r)
{
    const int64_t level = frame_number(&r->frame, "delayLevel", 0);
    const int64_t retries = frame_number(&r->frame, "maxReconsumeTimes", -1);
    struct {
        struct lane_entry taken;
        struct op_settle_entry entry;
        struct op_request request;
    } *made = call_alloc(&r->c.call, sizeof *made);
    struct op_request request = {.op = OP_SETTLE,
                                 .settle = {.kind = SETTLE_FAIL, .count = 1}};
    const struct lane *lane;

    if (made == NULL) {
        return;
    }
    lane = take_entry(r, r->connection, true, &made->taken);
    /* An orderly Go consumer connects anew, to the address in the record. */
    for (const struct remoting_connection *other = r->connection->server->connections;
         lane == NULL && other != NULL; other = other->next) {
        lane = take_entry(r, other, true, &made->taken);
    }
    if (lane == NULL) { /* it was released with its lane */
        remoting_ok(r);
        return;
    }
    made->entry.receipt = slice_of(made->taken.receipt, made->taken.receipt_len);
    if (level < 0 || (retries >= 0 && made->taken.failures >= retries)) {
        request.settle.kind = SETTLE_REJECT;
    } else if (level > 0) {
        made->entry.delay = (struct optional_ms){true, record_level_ms(&r->c, level)};
    }
    request.settle.entries = &made->entry;
    request.settle.queue = lane_queue_of(lane, &made->taken);
    if (!call_keep(&r->c.call, &request.settle.queue)) {
        return;
    }
    made->request = request;
    r->state = &made->request;
    if (retries >= GROUP_ATTEMPTS && made->taken.failures == GROUP_ATTEMPTS - 1) {
        call_try(&r->c.call,
                 &(struct op_request){.op = OP_QUEUE_SHOW,
                                      .queue_show.queue = request.settle.queue},
                 allow_more_retries, r);
    } else {
        fail(r, NULL, NULL);
    }
}
