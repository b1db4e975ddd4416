/* model_once.c: dedup ids: a list of what was sent under which id. */
#include "tests/machine/model_inside.h"

#include <stdio.h>

enum { WINDOW = 0, UNTIL_DONE = 1, REPLACE = 2 };

static void copy_text(char to[8], struct slice from)
{
    (void)snprintf(to, 8, "%.*s", from.data != NULL ? (int)from.len : 0,
                   from.data != NULL ? (const char *)from.data : "");
}

static struct model_once *find_once(struct model *m, int queue,
                                    const struct op_send_entry *e, bool make)
{
    const struct model_queue *q = &m->queues[queue];
    struct model_once wanted = {.queue = q->number};

    copy_text(wanted.id, e->dedup_id);
    if (q->config.dedup_scope == 1) {
        copy_text(wanted.scope, e->group);
    }
    for (uint32_t i = 0; i < m->once_count; i++) {
        struct model_once *o = &m->once[i];

        if (o->queue == wanted.queue && strcmp(o->id, wanted.id) == 0 &&
            strcmp(o->scope, wanted.scope) == 0) {
            return o;
        }
    }
    if (!make || m->once_count == MODEL_ONCE) {
        return NULL;
    }
    m->once[m->once_count] = wanted;
    return &m->once[m->once_count++];
}

static bool counts_returns(const struct model *m, int queue)
{
    return m->level >= 7 && m->queues[queue].config.dedup_mode == UNTIL_DONE;
}

/* In the record's queue, not over its time, and from level 11 on not dead. */
static struct model_message *there(struct model *m, const struct model_once *o)
{
    struct model_message *msg = model_find(m, o->message);

    return msg != NULL && m->queues[msg->queue].number == o->queue &&
                   (m->level < 11 || model_standing(m, msg) != MODEL_DEAD) &&
                   (!msg->moved || counts_returns(m, msg->queue)) &&
                   (msg->state == MESSAGE_LEASED || !model_is_expired(m, msg))
               ? msg
               : NULL;
}

static void set_look(struct model *m, const struct model_config *c,
                     struct model_once *o)
{
    int64_t wait = c->dedup_window > 60000 ? c->dedup_window : 60000;
    int64_t at;

    wait = m->now_ms - o->sent_ms > wait ? m->now_ms - o->sent_ms : wait;
    at = c->dedup_mode == WINDOW ? o->sent_ms + c->dedup_window : m->now_ms + wait;
    o->look_ms = (at / 10000 + 1) * 10000;
}

static struct model_once *find_returned(struct model *m, int queue,
                                        const struct model_message *msg, bool make)
{
    struct op_send_entry e = {.dedup_id = slice_text(msg->dedup_id)};

    if (msg->own_group != 0) {
        e.group = slice_text(model_groups[msg->own_group]);
    }
    return counts_returns(m, queue) && e.dedup_id.len > 0 ? find_once(m, queue, &e, make)
                                                          : NULL;
}

bool model_once_taken(struct model *m, int queue, const struct model_message *msg)
{
    const struct model_once *o = find_returned(m, queue, msg, false);

    return o != NULL && o->message != msg->id && there(m, o) != NULL;
}

void model_once_take(struct model *m, const struct model_message *msg)
{
    struct model_once *o = find_returned(m, msg->queue, msg, true);

    if (o != NULL && o->message != msg->id) {
        o->message = msg->id;
        o->sent_ms = msg->sent_ms;
        o->state = MESSAGE_READY;
        o->due_ms = m->now_ms;
        set_look(m, &m->queues[msg->queue].config, o);
    }
}

/* The window was longer when this look was set. */
static bool is_outdated(const struct model *m, const struct model_config *c,
                        const struct model_once *o)
{
    return c->dedup_mode == WINDOW &&
           o->look_ms > ((m->now_ms + c->dedup_window) / 10000 + 1) * 10000;
}

bool model_once_any_outdated(const struct model *m)
{
    for (uint32_t i = 0; i < m->once_count; i++) {
        for (int queue = 0; queue < MODEL_QUEUES; queue++) {
            const struct model_queue *q = &m->queues[queue];

            if (q->exists && q->number == m->once[i].queue &&
                is_outdated(m, &q->config, &m->once[i])) {
                return true;
            }
        }
    }
    return false;
}

void model_once_fire(struct model *m, int queue)
{
    const struct model_config *c = &m->queues[queue].config;

    for (uint32_t i = m->once_count; i > 0; i--) {
        struct model_once *o = &m->once[i - 1];
        bool gone;

        if (o->queue != m->queues[queue].number ||
            (o->look_ms > m->now_ms && !(m->level >= 9 && is_outdated(m, c, o)))) {
            continue;
        }
        gone = c->dedup_mode == WINDOW ? o->sent_ms + c->dedup_window <= m->now_ms
                                       : there(m, o) == NULL;
        if (gone) {
            *o = m->once[--m->once_count];
        } else {
            set_look(m, c, o);
        }
    }
}

void model_once_drop(struct model *m, int queue)
{
    for (uint32_t i = m->once_count; i > 0; i--) {
        if (m->once[i - 1].queue == m->queues[queue].number) {
            m->once[i - 1] = m->once[--m->once_count];
        }
    }
}

static bool check_answer(struct model *m, const struct model_once *o, bool duplicate,
                         bool replaced, const struct op_send_result *got)
{
    if (got->id.low != o->message || got->id.high != (uint64_t)o->sent_ms << 16 ||
        got->state != o->state || got->due_ms != o->due_ms ||
        got->duplicate != duplicate || got->replaced != replaced) {
        return model_differ(
            m,
            "id %llu state %d due %lld duplicate %d %d, should be %llu %d %lld %d %d",
            (unsigned long long)got->id.low, (int)got->state, (long long)got->due_ms,
            got->duplicate, got->replaced, (unsigned long long)o->message,
            (int)o->state, (long long)o->due_ms, duplicate, replaced);
    }
    return true;
}

static int64_t pushed(const struct model_config *c, const struct model_once *o,
                      const struct model_message *msg, int64_t due_ms)
{
    int64_t stands = msg->state == MESSAGE_SCHEDULED ? msg->due_ms : msg->position_ms;
    int64_t most = o->sent_ms + c->max_push_back;

    if (c->max_push_back != 0 && due_ms > stands && due_ms > most) {
        return stands > most ? stands : most;
    }
    return due_ms;
}

static void replace(struct model *m, const struct op_send_entry *e, int64_t due_ms,
                    struct model_message *msg)
{
    model_meet(m, ACT_REPLACE, msg);
    model_leave(m, msg);
    model_set_position(msg, due_ms);
    model_forget_attempt(m, msg);
    msg->priority = e->priority != 0 ? e->priority
                                     : (uint32_t)m->queues[msg->queue].config.priority;
    msg->priority = e->has_rank ? (uint32_t)e->rank : msg->priority;
    msg->body_bytes = e->body.len;
    msg->bytes = e->body.len + e->attributes.len;
    msg->sent = model_keep_entry(m, e);
    msg->ttl_has_ended = false;
    msg->expires_ms = e->ttl.set ? due_ms + e->ttl.value : 0;
    msg->due_ms = due_ms > m->now_ms ? due_ms : 0;
    msg->group = msg->own_group = model_group_of(e->group);
    msg->partition = e->partition;
    msg->keys = model_keys(e->keys);
    msg->tag = model_tag_of(e->tag);
    msg->retry_policy = model_retry_of(e->retry);
    model_bundle_join(m, msg, e);
    msg->epoch += msg->epoch != 0;
    msg->checkpoint = (struct slice){0};
    msg->version++;
    msg->retry = false;
    msg->lapsed = false;
    msg->repeated = false;
    model_enter(m, msg, due_ms > m->now_ms ? MESSAGE_SCHEDULED : MESSAGE_READY);
}

static bool replace_it(struct model *m, int queue, const struct op_send_entry *e,
                       int64_t due_ms, struct model_once *o, struct model_message *msg,
                       const struct op_send_result *got)
{
    const struct model_config *c = &m->queues[queue].config;
    uint32_t bytes = e->body.len + e->attributes.len;

    if (model_paused(m, queue, PAUSE_SEND)) {
        return model_same_status(m, got->error.status, HF_E_PAUSED);
    }
    if (c->max_bytes != 0 && bytes > msg->bytes && !model_may_overfill(m, queue) &&
        model_limit_use(m, queue).bytes - msg->bytes + bytes > (uint64_t)c->max_bytes) {
        return model_same_status(m, got->error.status, HF_E_QUEUE_FULL);
    }
    replace(m, e, pushed(c, o, msg, due_ms), msg);
    o->state = msg->state;
    o->due_ms = msg->first_due_ms = msg->position_ms;
    set_look(m, c, o);
    return model_same_status(m, got->error.status, HF_OK) &&
           check_answer(m, o, true, true, got);
}

bool model_once_send(struct model *m, int queue, const struct op_send_entry *e,
                     const struct op_send_result *got, bool *accepted)
{
    const struct model_config *c = &m->queues[queue].config;
    struct model_once *o = find_once(m, queue, e, false);
    struct model_message *msg = o != NULL ? there(m, o) : NULL;
    int64_t due_ms = 0;
    int wanted = model_when(m, queue, e, &due_ms);

    if (wanted == HF_OK &&
        model_entry_is_too_large(m, queue, e)) {
        wanted = HF_E_TOO_LARGE;
    }
    if (wanted != HF_OK) {
        return model_same_status(m, got->error.status, wanted);
    }
    *accepted = *accepted || got->error.status == HF_OK;
    if (o != NULL &&
        (c->dedup_mode == WINDOW
             ? o->sent_ms + c->dedup_window > m->now_ms &&
                   (m->level < 2 || o->message >= m->queues[queue].floor_id)
             : c->dedup_mode == UNTIL_DONE && msg != NULL)) {
        return model_same_status(m, got->error.status, HF_OK) &&
               check_answer(m, o, true, false, got);
    }
    if (c->dedup_mode == REPLACE && msg != NULL &&
        (msg->state == MESSAGE_READY || msg->state == MESSAGE_SCHEDULED ||
         msg->is_set_aside)) {
        return replace_it(m, queue, e, due_ms, o, msg, got);
    }
    wanted = model_send_verdict(m, queue, e, &due_ms);
    if (wanted != HF_OK || got->error.status != HF_OK) {
        return model_same_status(m, got->error.status, wanted);
    }
    msg = model_add_message(m, queue, e, due_ms);
    model_meet(m, ACT_STORE, msg);
    copy_text(msg->dedup_id, e->dedup_id);
    if (o == NULL && c->dedup_mode == WINDOW && c->dedup_window == 0) {
        return (got->id.low == msg->id && !got->duplicate) ||
               model_differ(m, "not a message of its own");
    }
    o = find_once(m, queue, e, true);
    if (o == NULL) {
        return model_differ(m, "the model has no room for dedup ids");
    }
    o->message = msg->id;
    o->sent_ms = m->now_ms;
    o->state = msg->state;
    o->due_ms = due_ms;
    set_look(m, c, o);
    return check_answer(m, o, false, false, got);
}
