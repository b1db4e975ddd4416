/* backlog.c: see backlog.h. */
#include "tests/lib/backlog.h"

#include "proto/limits.h"
#include "proto/status.h"
#include "tests/lib/probe.h"

#define WINDOW       1000U /* Requests in flight. */
#define BATCH_BYTES  (256U << 10)
#define DAY_MS       86400000
#define RETENTION_MS 60000

static const uint8_t body[BACKLOG_BODY_MAX] = "backlog";

const char *removal_name(enum removal how)
{
    static const char *const names[REMOVALS] = {
#define X(name) #name,
        REMOVAL_MAP(X)
#undef X
    };

    return names[how];
}

static int call(struct backlog *b, struct op_request request)
{
    struct answer a = {0};
    int rc = caller_call(&b->caller, &request, true, &a);

    answer_done(&a);
    return rc;
}

static int create_subscriber(struct backlog *b, const char *queue)
{
    struct op_request request = {.op = OP_TOPIC_SUBSCRIBE};
    int rc = queue_create(&b->caller, queue, "dead_letter=dead");

    request.topic_subscribe.topic = slice_text("both");
    request.topic_subscribe.queue = slice_text(queue);
    return rc == HF_OK ? call(b, request) : rc;
}

int backlog_create(struct backlog *b)
{
    struct op_request topic = {.op = OP_TOPIC_CREATE};
    int rc = queue_create(&b->caller, "dead", "");

    topic.topic_create.topic = slice_text("both");
    rc = rc == HF_OK ? call(b, topic) : rc;
    rc = rc == HF_OK ? create_subscriber(b, "keep") : rc;
    return rc == HF_OK ? create_subscriber(b, "drop") : rc;
}

/* ---- filling ---- */

static struct op_request next_batch(struct backlog *b, struct op_send_entry *entries)
{
    const uint64_t number = b->batches++;
    const bool kept = number % 2 == 0;
    struct op_request request = {.op = number % 31 == 0 ? OP_PUBLISH : OP_SEND};

    for (uint32_t i = 0; i < b->batch; i++) {
        const int64_t random = (int64_t)((number * LIMIT_BATCH + i) * 2654435761U >> 8);

        entries[i] = (struct op_send_entry){.body = slice_of(body, b->body_bytes)};
        entries[i].delay.set = request.op == OP_SEND && number % 5 == 0;
        entries[i].delay.value = kept ? DAY_MS + random % DAY_MS : random % 1000;
    }
    if (request.op == OP_PUBLISH) {
        request.publish = (struct op_publish){
            .topic = slice_text("both"), .entries = entries, .count = b->batch};
    } else {
        request.send = (struct op_send){.queue = slice_text(kept ? "keep" : "drop"),
                                        .entries = entries,
                                        .count = b->batch};
    }
    return request;
}

/* The first request finds the leader and gives the result. The others may fail. */
static int send_window(struct backlog *b)
{
    struct op_send_entry entries[LIMIT_BATCH];
    enum op_code ops[WINDOW];
    uint64_t ids[WINDOW];
    struct answer a = {0};
    uint32_t count = 0;
    int rc = call(b, next_batch(b, entries));

    if (rc != HF_OK) {
        return rc;
    }
    b->sent += b->batch;
    for (; count < WINDOW && count * b->batch * b->body_bytes < b->window_bytes;
         count++) {
        struct op_request request = next_batch(b, entries);

        ops[count] = request.op;
        ids[count] = wire_post(b->caller.wire, &request);
    }
    for (uint32_t i = 0; i < count && rc == HF_OK; i++) {
        rc = wire_take(b->caller.wire, ids[i], ops[i], b->caller.attempt_ms, &a);
        b->sent += rc == HF_OK && a.reply.error.status == HF_OK ? b->batch : 0;
    }
    answer_done(&a);
    return HF_OK;
}

int backlog_fill(struct backlog *b, uint64_t total)
{
    int rc = HF_OK;

    while (rc == HF_OK && b->sent < total) {
        rc = send_window(b);
    }
    return rc;
}

int backlog_send_more(struct backlog *b, uint64_t count, int64_t timeout_ms)
{
    const int64_t end = probe_mono_ms() + timeout_ms;
    struct op_send_entry entries[LIMIT_BATCH];
    struct op_request request = {
        .op = OP_SEND, .send = {.queue = slice_text("keep"), .entries = entries}};

    while (count > 0) {
        uint32_t n = 0;
        int rc;

        for (; n < count && n < LIMIT_BATCH && n * b->body_bytes < BATCH_BYTES; n++) {
            entries[n] = (struct op_send_entry){.body = slice_of(body, b->body_bytes)};
        }
        request.send.count = n;
        rc = call(b, request);
        if (rc == HF_OK) {
            b->sent += n;
            count -= n;
        } else if (rc == HF_E_DISK_LOW && probe_mono_ms() < end) {
            probe_pause(100);
        } else {
            return rc;
        }
    }
    return HF_OK;
}

/* ---- removing ---- */

uint64_t backlog_count(struct backlog *b, const char *queue)
{
    int rc;
    const struct op_queue_info q = queue_stats(&b->caller, queue, &rc);

    return rc == HF_OK                  ? q.ready + q.leased + q.scheduled + q.parked
           : rc == HF_E_QUEUE_NOT_FOUND ? 0
                                        : UINT64_MAX;
}

/* Settle messages until none is ready. */
static int consume(struct backlog *b, enum settle_kind kind)
{
    struct op_settle_entry entries[LIMIT_BATCH] = {0};
    struct op_request request = {
        .op = OP_SETTLE,
        .settle = {.queue = slice_text("drop"), .kind = kind, .entries = entries}};
    struct answer a = {0};
    int rc;

    do {
        rc = queue_receive(&b->caller, "drop", LIMIT_BATCH, 0, NO_LEASE, &a);
        request.settle.count = rc == HF_OK ? a.reply.receive.count : 0;
        for (uint32_t i = 0; i < request.settle.count; i++) {
            entries[i].receipt = a.reply.receive.messages[i].receipt;
        }
        rc = request.settle.count > 0 ? call(b, request) : rc;
    } while (rc == HF_OK && request.settle.count > 0);
    answer_done(&a);
    return rc == HF_E_UNKNOWN_OUTCOME ? HF_OK : rc; /* Those leases expire. */
}

static int begin_removal(struct backlog *b, enum removal how)
{
    switch (how) {
    case REMOVAL_purge:
        return queue_purge(&b->caller, "drop");
    case REMOVAL_delete:
        return queue_delete(&b->caller, "drop", true);
    case REMOVAL_expire:
        return queue_set(&b->caller, "drop", "retention=60000");
    case REMOVAL_expire_to_dead:
        return queue_set(&b->caller, "drop", "retention=60000 on_expire=dead_letter");
    default:
        return HF_OK;
    }
}

int backlog_remove(struct backlog *b, enum removal how)
{
    int64_t progress_ms = probe_mono_ms();
    uint64_t least = UINT64_MAX;
    uint64_t left;
    int rc = begin_removal(b, how);

    while (rc == HF_OK && (left = backlog_count(b, "drop")) > 0) {
        if (left < least) {
            least = left;
            progress_ms = probe_mono_ms();
        } else if (probe_mono_ms() - progress_ms >
                   RETENTION_MS + b->caller.timeout_ms) {
            return HF_E_TIMEOUT;
        }
        if (how == REMOVAL_drain || how == REMOVAL_reject) {
            rc = consume(b, how == REMOVAL_drain ? SETTLE_ACK : SETTLE_REJECT);
        }
        probe_pause(200);
    }
    return rc;
}
