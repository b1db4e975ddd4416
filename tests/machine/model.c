/* model.c: the reference. Where it and raftlog disagree one of them is wrong;
 * semantics.md says which. */
#include "raftlog/command.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_simple.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

bool model_differ(struct model *m, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(m->why, sizeof m->why, format, args);
    va_end(args);
    return false;
}

bool model_same_status(struct model *m, int got, int wanted)
{
    return got == wanted ? true
                         : model_differ(m, "status %d, should be %d", got, wanted);
}

/* One is the beginning of another, and one is empty: no filter can ask for that. */
const char *const model_tags[MODEL_TAGS] = {"", "a", "ab", "b c", ""};

const char *const model_topic_names[MODEL_TOPICS] = {"t0", "t1", "t2"};

#define ALL 31u

const struct model_filter model_filters[MODEL_FILTERS] = {
    {"*", ALL, false},
    {"", ALL, false},
    {"a", 1u << 1, false},
    {"ab", 1u << 2, false},
    {"a || b c", 1u << 1 | 1u << 3, false},
    {" b c||ab||  b c ", 1u << 2 | 1u << 3, false},
    {"ab || a || no || b c", 1u << 1 | 1u << 2 | 1u << 3, false},
    {"b || c || abc", 0, false},
    {"a ||", 0, true},
    {"* || a", 0, true},
    {"||", 0, true},
};

void model_config_defaults(struct model_config *c, uint32_t level)
{
    *c = (struct model_config){.lease = 30000,
                               .max_delay = 31536000000ll,
                               .max_message_bytes = 262144,
                               .retention = level < 2 ? 345600000 : 0,
                               .max_lease_total = 43200000,
                               .priority = 8,
                               .retry_initial = 1000,
                               .retry_multiplier = 2,
                               .retry_max = level < 11 ? 60000 : 3600000,
                               .retry_jitter = 20,
                               .dedup_window = 300000,
                               .per_group = 1,
                               .rate_period = 1000,
                               .rate_burst = 1};
}

void model_init(struct model *m)
{
    memset(m, 0, sizeof *m);
    arena_init(&m->arena, SIZE_MAX);
    m->level = 1;
    m->next_id = 1;
    m->next_queue = 1;
    for (int i = 0; i < MODEL_QUEUES; i++) {
        (void)snprintf(m->queues[i].name, sizeof m->queues[i].name, "q%d", i);
    }
}

void model_name_readers(struct model *m)
{
    /* Like the names that they replace, these sort after all others. */
    static const char *const names[MODEL_READERS] = {"t0:a", "t0:b", "t1:a"};

    for (int i = 0; i < MODEL_READERS; i++) {
        struct model_queue *q = &m->queues[MODEL_FIRST_READER + i];

        (void)snprintf(q->name, sizeof q->name, "%s", names[i]);
    }
}

bool model_is_command(unsigned type)
{
    return type >= COMMAND_FIRE ? command_name((uint8_t)type) != NULL
                                : op_name(type) != NULL && op_is_logged(type);
}

static bool has_part(const struct op_send_entry *entries, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (entries[i].bundle.data != NULL) {
            return true;
        }
    }
    return false;
}

bool model_is_malformed(const struct op_request *request)
{
    const struct op_send_entry *job = request->bundle_close.final_job;

    switch (request->op) {
    case OP_PUBLISH:
        return has_part(request->publish.entries, request->publish.count);
    case OP_RECOVER:
        return has_part(request->recover.entries, request->recover.count);
    case OP_TOPIC_PREPARE:
        return has_part(request->topic_prepare.send, 1);
    case OP_RECUR_SET:
        return has_part(request->recur_set.template, 1);
    case OP_BUNDLE_CLOSE:
        return job != NULL && (has_part(job, 1) || job->delay.set || job->deliver_at.set ||
                               job->dedup_id.data != NULL);
    default:
        return false;
    }
}

void model_done(struct model *m)
{
    free(m->messages);
    free(m->gone);
    free(m->acked);
    free(m->recurs);
    free(m->redrives);
    free(m->held);
    arena_done(&m->arena);
}

void model_time(struct model *m, int64_t now_ms)
{
    m->now_ms = now_ms > m->now_ms ? now_ms : m->now_ms;
}

void model_attempt_id(uint8_t n, uint8_t id[16])
{
    memset(id, n + 1, 16);
}

int model_tag_of(struct slice tag)
{
    int i = MODEL_TAGS - 1;

    while (i > 0 &&
           (tag.data == NULL || !slice_equal(tag, slice_text(model_tags[i])))) {
        i--;
    }
    return i;
}

const struct model_filter *model_filter_of(struct slice text)
{
    int i = 0;

    while (text.data != NULL && !slice_equal(text, slice_text(model_filters[i].text))) {
        i++;
    }
    return &model_filters[i];
}

int model_queue_of(const struct model *m, struct slice name)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].exists && slice_equal(name, slice_text(m->queues[i].name))) {
            return i;
        }
    }
    return -1;
}

struct model_message *model_find(struct model *m, uint64_t id)
{
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->messages[i].id == id) {
            return &m->messages[i];
        }
    }
    return NULL;
}

struct model_message *model_make_message(struct model *m)
{
    struct model_message *msg;

    if (m->count == m->capacity) {
        m->capacity = m->capacity != 0 ? 2 * m->capacity : 256;
        m->messages = realloc(m->messages, m->capacity * sizeof *m->messages);
    }
    msg = &m->messages[m->count++];
    memset(msg, 0, sizeof *msg);
    return msg;
}

void model_take_away(struct model *m, struct model_message *msg)
{
    model_leave(m, msg);
    *msg = m->messages[--m->count];
}

void model_remember(struct model *m, uint64_t id, enum gone_reason reason,
                    uint32_t epoch)
{
    struct model_message *msg = model_find(m, id);

    if (msg != NULL) {
        model_job_ends(m, msg, reason);
        model_bundle_leave(m, msg, reason);
        msg->progress_len = 0;
    }
    if (m->gone_count == m->gone_capacity) {
        m->gone_capacity = m->gone_capacity != 0 ? 2 * m->gone_capacity : 256;
        m->gone = realloc(m->gone, m->gone_capacity * sizeof *m->gone);
    }
    m->gone[m->gone_count++] = (struct model_gone){id, reason, epoch, m->now_ms, m->level};
}

static int64_t minute_of(const struct model *m, const struct model_gone *g)
{
    return model_seen_between(m, 0, g->at_ms) / 60000;
}

/* Below level 11, the ack of a first delivery hides a later move in the same minute. */
static const struct model_gone *shown_for(const struct model *m, const struct model_gone *last)
{
    for (const struct model_gone *g = m->gone;
         last->reason == GONE_DEAD_LETTERED && last->level < 11 && g < last; g++) {
        if (g->id == last->id && g->reason == GONE_ACKED && g->epoch == 1 &&
            minute_of(m, g) == minute_of(m, last)) {
            return g;
        }
    }
    return last;
}

enum gone_reason model_recall(const struct model *m, uint64_t id, uint32_t *epoch)
{
    *epoch = 0;
    for (uint32_t i = m->gone_count; i > 0; i--) {
        const struct model_gone *g = &m->gone[i - 1];

        /* To the end of its minute, and five more. */
        if (g->id == id && (minute_of(m, g) + 1) * 60000 + MODEL_MEMORY_MS > model_age_ms(m, 0)) {
            g = shown_for(m, g);
            *epoch = g->epoch;
            return g->reason;
        }
    }
    return GONE_UNKNOWN;
}

uint64_t model_count_state(const struct model *m, int queue, enum message_state state)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        n += m->messages[i].queue == queue && m->messages[i].state == state;
    }
    return n;
}

uint64_t model_count_all(const struct model *m, int queue)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        n += m->messages[i].queue == queue;
    }
    return n;
}

uint64_t model_count_bytes(const struct model *m, int queue)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        n += m->messages[i].queue == queue ? m->messages[i].bytes : 0;
    }
    return n;
}

struct model_use model_limit_use(const struct model *m, int queue)
{
    struct model_use use = {0};

    for (const struct model_message *msg = m->messages; msg < m->messages + m->count; msg++) {
        if (msg->queue == queue && !model_awaits_deletion(msg)) {
            use.messages++;
            use.bytes += msg->bytes;
        }
    }
    return use;
}

bool model_is_too_large(const struct model *m, int queue, uint64_t bytes)
{
    const struct model_config *c = &m->queues[queue].config;

    return bytes > (uint64_t)c->max_message_bytes ||
           (c->max_bytes != 0 && bytes > (uint64_t)c->max_bytes);
}

bool model_is_too_large_to_move(const struct model *m, int queue,
                                const struct model_message *msg)
{
    const int64_t limit = m->queues[queue].config.max_message_bytes;

    return m->level >= 8 ? msg->body_bytes > limit || msg->bytes > limit + 4096
                         : msg->bytes > limit;
}

bool model_entry_is_too_large(const struct model *m, int queue,
                              const struct op_send_entry *e)
{
    const struct model_config *c = &m->queues[queue].config;
    int64_t bytes = (int64_t)e->body.len + e->attributes.len;

    if (e->counted_bytes == 0) {
        return model_is_too_large(m, queue, (uint64_t)bytes);
    }
    return e->counted_bytes > c->max_message_bytes ||
           bytes > c->max_message_bytes + 4096 ||
           (c->max_bytes != 0 && bytes > c->max_bytes);
}

bool model_is_full(const struct model *m, int queue, uint64_t bytes)
{
    const struct model_config *c = &m->queues[queue].config;

    return (c->max_messages != 0 &&
            model_limit_use(m, queue).messages >= (uint64_t)c->max_messages) ||
           (c->max_bytes != 0 &&
            model_limit_use(m, queue).bytes + bytes > (uint64_t)c->max_bytes);
}

static bool send_or_publish(struct model *m, const struct op_request *request,
                            const struct op_reply *reply)
{
    const bool sends = request->op == OP_SEND;
    bool agrees;

    m->overfills = sends ? request->send.overfill : request->publish.overfill;
    agrees = sends ? model_send(m, &request->send, reply) : model_publish(m, &request->publish, reply);
    m->overfills = false;
    return agrees;
}

bool model_apply(struct model *m, const struct op_request *request,
                 const struct model_config *config, const struct op_reply *reply)
{
    if (model_is_malformed(request)) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    switch (request->op) {
    case OP_FREEZE:
    case OP_THAW:
        return model_freeze(m, request, reply);
    case OP_QUEUE_CREATE:
        return model_queue_create(m, &request->queue_create, config, reply);
    case OP_QUEUE_SET:
        return model_queue_set(m, &request->queue_set, config, reply);
    case OP_QUEUE_PURGE:
        return model_queue_purge(m, &request->queue_purge, reply);
    case OP_QUEUE_DELETE:
        return model_queue_delete(m, &request->queue_delete, reply);
    case OP_SESSION_OPEN:
        return model_session_open(m, &request->session_open, reply);
    case OP_SEND:
    case OP_PUBLISH:
        return send_or_publish(m, request, reply);
    case OP_RECEIVE:
        return model_receive(m, &request->receive, reply);
    case OP_HEARTBEAT:
        return model_heartbeat(m, &request->heartbeat, reply);
    case OP_TX:
        return model_tx(m, &request->tx, reply);
    case OP_SETTLE:
        return model_settle(m, &request->settle, reply);
    case OP_PAUSE:
        return model_pause(m, &request->pause, reply);
    case OP_REPLAY:
        return model_replay(m, &request->replay, reply);
    case OP_KICK:
        return model_kick(m, &request->kick, reply);
    case OP_RECLAIM:
        return model_reclaim(m, &request->reclaim, reply);
    case OP_RECUR_SET:
        return model_recur_set(m, &request->recur_set, reply);
    case OP_TOPIC_CREATE:
    case OP_TOPIC_DELETE:
    case OP_TOPIC_SUBSCRIBE:
    case OP_TOPIC_LABEL:
    case OP_TOPIC_SKIP:
    case OP_TOPIC_HISTORY:
    case OP_TOPIC_UNSUBSCRIBE:
        return model_topic(m, request, reply);
    case OP_TOPIC_PREPARE:
    case OP_TOPIC_DECIDE:
    case OP_TOPIC_CHECK:
    case OP_TOPIC_MODIFY:
    case OP_TOPIC_SET:
        return model_held(m, request, reply);
    case OP_REDRIVE_START:
        return model_redrive_start(m, &request->redrive_start, reply);
    case OP_REDRIVE_CONTROL:
        return model_redrive_control(m, &request->redrive_control, reply);
    case OP_POLICY_SET:
        return model_policy_set(m, &request->policy_set, config->lease, reply);
    case OP_USER_LIMIT:
    case OP_USER_SET:
    case OP_USER_REMOVE:
    case OP_TOKEN_CREATE:
    case OP_TOKEN_REVOKE:
    case OP_GRANT_SET:
        return model_user(m, request, reply);
    case OP_RECUR_RUN:
        return model_recur_run(m, &request->recur_run, reply);
    case OP_BUNDLE_OPEN:
    case OP_BUNDLE_CLOSE:
    case OP_BUNDLE_CANCEL:
    case OP_BUNDLE_RELEASE:
        return model_bundle_apply(m, request, reply);
    case OP_RECUR_REMOVE:
        return model_recur_remove(m, &request->recur_remove, reply);
    case OP_PUSH_SET:
    case OP_PUSH_REMOVE:
    case OP_PUSH_CONTROL:
        return model_push(m, request, reply);
    case OP_MODIFY:
        return model_modify(m, &request->modify, reply);
    default:
        return simple_apply(m, request, reply);
    }
}
