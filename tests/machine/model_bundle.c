/* model_bundle.c: see model_bundle.h. */
#include "tests/machine/model_bundle.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/pack.h"
#include "raftlog/machine/state.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

#include <stdio.h>
#include <stdlib.h>

#define DAY_MS 86400000
/* The four attributes that a final job gets take at most this many bytes. */
#define ADDED_BYTES 82U
/* The draws turn to the next name after this many entries of the log. */
#define ENTRIES_PER_NAME 150U

/* The bundle "bN" has the place N, and belongs to the queue q0 or q1. */
static int queue_of_place(int place)
{
    return place % 2;
}

static int place_of_name(struct slice name)
{
    return (name.data[1] - '0') * 10 + name.data[2] - '0';
}

static bool is_there(const struct model *m, int place)
{
    const struct model_queue *q = &m->queues[queue_of_place(place)];

    return m->bundles[place].number != 0 && q->exists &&
           q->number == m->bundles[place].queue;
}

static struct model_bundle *find(struct model *m, int queue, struct slice name)
{
    const int place = place_of_name(name);

    return queue == queue_of_place(place) && is_there(m, place) ? &m->bundles[place]
                                                                : NULL;
}

static struct model_bundle *bundle_of(struct model *m, const struct model_message *msg)
{
    for (int i = 0; msg->bundle != 0 && i < MODEL_BUNDLES; i++) {
        if (m->bundles[i].number == msg->bundle) {
            return &m->bundles[i];
        }
    }
    return NULL;
}

void model_bundle_describe(const struct model *m, const struct model_message *msg,
                           struct op_message *out)
{
    for (int i = 0; msg->bundle != 0 && i < MODEL_BUNDLES; i++) {
        const struct model_queue *q = &m->queues[queue_of_place(i)];

        if (m->bundles[i].number == msg->bundle && is_there(m, i)) {
            out->bundle = msg->sent->bundle;
            out->bundle_queue = slice_text(q->name);
        }
    }
}

static bool is_dead(const struct model_message *msg)
{
    return msg->is_dead_letter || msg->state == MESSAGE_PARKED;
}

static uint64_t count_parts(const struct model *m, const struct model_bundle *b,
                            bool dead)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        if (m->messages[i].bundle == b->number && is_dead(&m->messages[i]) == dead) {
            count++;
        }
    }
    return count;
}

static void end(struct model *m, struct model_bundle *b, enum bundle_state state)
{
    const struct model_config *c =
        &m->queues[queue_of_place((int)(b - m->bundles))].config;
    int64_t kept_ms =
        c->keep_finished > c->retain_acked ? c->keep_finished : c->retain_acked;

    b->state = state;
    b->ended_ms = m->now_ms;
    b->deadline_ms = model_age_ms(m, 0) + (kept_ms > DAY_MS ? kept_ms : DAY_MS);
}

void model_bundle_purge(struct model *m, int queue, int64_t before_ms)
{
    for (int i = queue; m->level >= 8 && queue < 2 && i < MODEL_BUNDLES; i += 2) {
        struct model_bundle *b = &m->bundles[i];

        if (is_there(m, i) && b->state >= BUNDLE_FINISHED && b->ended_ms < before_ms &&
            b->deadline_ms > model_age_ms(m, 0)) {
            b->deadline_ms = model_age_ms(m, 0);
        }
    }
}

/* ---- drawing ---- */

static struct slice name_of_place(struct episode *e, int place, struct slice *queue)
{
    char *name = arena_get(&e->rig.arena, 16);

    CHECK(name != NULL);
    (void)snprintf(name, 16, "b%02d", place);
    *queue = slice_text(e->model.queues[queue_of_place(place)].name);
    return slice_text(name);
}

static struct slice draw_name(struct episode *e, struct slice *queue)
{
    return name_of_place(
        e, (int)((e->rig.index / ENTRIES_PER_NAME + below(e, 2)) % MODEL_BUNDLES),
        queue);
}

static void draw_part(struct episode *e, struct slice queue,
                      struct op_send_entry *entry)
{
    if (one_in(e, 3)) {
        entry->bundle = draw_name(e, &entry->bundle_queue);
        if (slice_equal(queue, entry->bundle_queue) && one_in(e, 2)) {
            entry->bundle_queue = (struct slice){0};
        }
    }
}

void draw_open_part(struct episode *e, struct op_send_entry *entry)
{
    const uint64_t first = below(e, MODEL_BUNDLES);

    for (uint64_t i = 0; i < MODEL_BUNDLES && entry->bundle.data == NULL; i++) {
        const int place = (int)((first + i) % MODEL_BUNDLES);
        const struct model_bundle *b = &e->model.bundles[place];

        if (is_there(&e->model, place) && b->state == BUNDLE_OPEN &&
            b->id_count < MODEL_BUNDLE_IDS / 2) {
            entry->bundle = name_of_place(e, place, &entry->bundle_queue);
        }
    }
}

static void draw_close(struct episode *e, struct op_request *q)
{
    struct op_bundle_close *op = &q->bundle_close;

    *q = (struct op_request){.op = OP_BUNDLE_CLOSE};
    op->bundle = draw_name(e, &op->queue);
    if (!one_in(e, 5)) {
        op->final_job = arena_get(&e->rig.arena, sizeof *op->final_job);
        CHECK(op->final_job != NULL);
        op->final_job->body = slice_text("ffff");
    }
}

void draw_bundles(struct episode *e, struct op_request *q)
{
    const uint64_t dice = below(e, 1000);

    if (e->model.level < 7) {
        return;
    }
    if (dice < 30) {
        *q = (struct op_request){.op = OP_BUNDLE_OPEN};
        q->bundle_open.bundle = draw_name(e, &q->bundle_open.queue);
        q->bundle_open.on_dead = one_in(e, 2) ? ON_DEAD_WAIT : ON_DEAD_CONTINUE;
        if (e->model.level >= 8 && one_in(e, 3)) {
            q->bundle_open.on_dead = ON_DEAD_REQUIRE_SUCCESS;
        }
        q->bundle_open.close_within_ms = one_in(e, 6) ? 60000 : DAY_MS;
        q->bundle_open.reserve = e->model.level >= 8 && dice % 4 == 0;
    } else if (dice < 42) {
        draw_close(e, q);
        q->bundle_close.reserve = e->model.level >= 8 && dice % 4 == 0;
    } else if (dice < 44) {
        *q = (struct op_request){.op = OP_BUNDLE_CANCEL};
        q->bundle_cancel.bundle = draw_name(e, &q->bundle_cancel.queue);
    } else if (dice < 48 && e->model.level >= 8) {
        *q = (struct op_request){.op = OP_BUNDLE_RELEASE};
        q->bundle_release.bundle = draw_name(e, &q->bundle_release.queue);
    }
    for (uint32_t i = 0; q->op == OP_SEND && i < q->send.count; i++) {
        draw_part(e, q->send.queue, &q->send.entries[i]);
    }
    for (uint32_t i = 0; q->op == OP_TX && i < q->tx.count; i++) {
        if (q->tx.items[i].send != NULL) {
            draw_part(e, q->tx.items[i].queue, q->tx.items[i].send);
        }
    }
}

/* ---- commands ---- */

static int open_bundle(struct model *m, int queue, const struct op_bundle_open *op)
{
    const struct model_bundle *b = find(m, queue, op->bundle);

    if (b != NULL && b->state < BUNDLE_FINISHED && !b->requires_success &&
        op->on_dead == ON_DEAD_REQUIRE_SUCCESS) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (b == NULL) {
        m->bundles[place_of_name(op->bundle)] = (struct model_bundle){
            .number = m->next_id++,
            .queue = m->queues[queue].number,
            .state = BUNDLE_OPEN,
            .waits_for_dead = op->on_dead != ON_DEAD_CONTINUE,
            .requires_success = op->on_dead == ON_DEAD_REQUIRE_SUCCESS,
            .remembers_parts = m->level >= 8,
            .deadline_ms = model_age_ms(m, 0) + op->close_within_ms};
    }
    return HF_OK;
}

/* It must have room for the name of its bundle as a key, and for the largest counts. */
static int final_job_verdict(const struct model *m, int queue,
                             const struct op_send_entry *job)
{
    struct op_send_entry largest = *job;

    largest.attributes.len =
        (job->attributes.len > 0 ? job->attributes.len : 1) + ADDED_BYTES;
    if ((job->keys.len > 0 && (job->keys.data[0] & 0xfU) == LIMIT_KEYS) ||
        !model_retry_fits(&m->queues[queue].config, model_retry_of(job->retry))) {
        return HF_E_INVALID_ARGUMENT;
    }
    return model_entry_is_too_large(m, queue, &largest) ? HF_E_TOO_LARGE : HF_OK;
}

static int close_bundle(struct model *m, int queue, const struct op_bundle_close *op)
{
    struct model_bundle *b = find(m, queue, op->bundle);

    if (b == NULL) {
        return HF_E_NOT_FOUND;
    }
    if (b->state != BUNDLE_OPEN) {
        return b->state > BUNDLE_FINISHED ? HF_E_BUNDLE_ENDED : HF_OK;
    }
    if (op->final_job != NULL && final_job_verdict(m, queue, op->final_job) != HF_OK) {
        return final_job_verdict(m, queue, op->final_job);
    }
    b->state = BUNDLE_CLOSED;
    b->final_job = op->final_job != NULL ? model_keep_entry(m, op->final_job) : NULL;
    return HF_OK;
}

static int cancel_bundle(struct model *m, int queue, const struct op_bundle_cancel *op)
{
    struct model_bundle *b = find(m, queue, op->bundle);

    if (b == NULL) {
        return HF_E_NOT_FOUND;
    }
    if (b->state == BUNDLE_FINISHED) {
        return HF_E_BUNDLE_ENDED;
    }
    if (b->state < BUNDLE_FINISHED) {
        end(m, b, BUNDLE_CANCELLED);
        b->ended_ms = m->now_ms;
    }
    b->state = BUNDLE_CANCELLED;
    b->is_cancelling = count_parts(m, b, false) > 0 || b->unswept > 0 ||
                       (m->level >= 8 && count_parts(m, b, true) > 0);
    return HF_OK;
}

static int release_bundle(struct model *m, int queue,
                          const struct op_bundle_release *op, int got)
{
    struct model_bundle *b = find(m, queue, op->bundle);

    if (b == NULL || b->state == BUNDLE_OPEN) {
        return b == NULL ? HF_E_NOT_FOUND : HF_E_INVALID_ARGUMENT;
    }
    /* A purged part is pending until it is swept. */
    if (b->state == BUNDLE_CLOSED &&
        (count_parts(m, b, false) > 0 || (b->unswept > 0 && got != HF_OK))) {
        return HF_E_INVALID_ARGUMENT;
    }
    b->waits_for_dead = false;
    b->requires_success = false;
    return b->state > BUNDLE_FINISHED ? HF_E_BUNDLE_ENDED : HF_OK;
}

bool model_bundle_apply(struct model *m, const struct op_request *q,
                        const struct op_reply *reply)
{
    const int queue =
        model_queue_of(m, q->op == OP_BUNDLE_OPEN      ? q->bundle_open.queue
                          : q->op == OP_BUNDLE_CLOSE   ? q->bundle_close.queue
                          : q->op == OP_BUNDLE_RELEASE ? q->bundle_release.queue
                                                       : q->bundle_cancel.queue);
    int wanted = HF_E_QUEUE_NOT_FOUND;

    if (queue >= 0 && q->op == OP_BUNDLE_OPEN) {
        wanted = open_bundle(m, queue, &q->bundle_open);
    } else if (queue >= 0 && q->op == OP_BUNDLE_CLOSE) {
        wanted = close_bundle(m, queue, &q->bundle_close);
    } else if (queue >= 0 && q->op == OP_BUNDLE_RELEASE) {
        wanted = release_bundle(m, queue, &q->bundle_release, reply->error.status);
    } else if (queue >= 0) {
        wanted = cancel_bundle(m, queue, &q->bundle_cancel);
    }
    return model_same_status(m, reply->error.status, wanted);
}

/* ---- parts ---- */

static struct model_bundle *named_by(struct model *m, int queue,
                                     const struct op_send_entry *e)
{
    return find(
        m, e->bundle_queue.data != NULL ? model_queue_of(m, e->bundle_queue) : queue,
        e->bundle);
}

static bool names_frozen_owner(struct model *m, const struct op_send_entry *e)
{
    const int owner =
        e->bundle_queue.data != NULL ? model_queue_of(m, e->bundle_queue) : -1;

    return m->level >= 8 && owner >= 0 && m->queues[owner].frozen;
}

int model_bundle_verdict(struct model *m, int queue, const struct op_send_entry *e)
{
    const struct model_bundle *b =
        e->bundle.data != NULL ? named_by(m, queue, e) : NULL;

    if (names_frozen_owner(m, e)) {
        return HF_E_FROZEN;
    }
    if (b == NULL) {
        return e->bundle.data != NULL ? HF_E_NOT_FOUND : HF_OK;
    }
    return b->state >= BUNDLE_FINISHED ? HF_E_BUNDLE_ENDED : HF_OK;
}

static uint64_t hash_of_id(const struct model *m, int queue,
                           const struct op_send_entry *e)
{
    const struct model_queue *q = &m->queues[queue];
    const uint64_t group =
        q->config.dedup_scope == 1 ? (uint64_t)model_group_of(e->group) : 0;

    return (uint64_t)q->number << 40 ^ group << 32 ^
           crc32c(0, e->dedup_id.data, e->dedup_id.len);
}

uint64_t model_bundle_first_send(struct model *m, int queue,
                                 const struct op_send_entry *e)
{
    const struct model_bundle *b =
        e->bundle.data != NULL && e->dedup_id.data != NULL && !names_frozen_owner(m, e)
            ? named_by(m, queue, e)
            : NULL;

    for (uint32_t i = 0; b != NULL && i < b->id_count; i++) {
        if (b->ids[i].hash == hash_of_id(m, queue, e)) {
            return b->ids[i].message;
        }
    }
    return 0;
}

bool model_bundle_sent(struct model *m, int queue, const struct op_send_entry *e,
                       const struct op_send_result *got)
{
    struct model_bundle *b = e->bundle.data != NULL ? named_by(m, queue, e) : NULL;

    if (b == NULL || !b->remembers_parts || got->error.status != HF_OK) {
        return true;
    }
    if (b->id_count == MODEL_BUNDLE_IDS) {
        return model_differ(m, "the model has no room for the ids of a bundle");
    }
    b->ids[b->id_count++] =
        (struct model_part_id){hash_of_id(m, queue, e), got->id.low};
    if (got->duplicate && !got->replaced) {
        b->total++;
        b->removed++;
        b->duplicates++;
    }
    return true;
}

void model_bundle_join(struct model *m, struct model_message *msg,
                       const struct op_send_entry *e)
{
    struct model_bundle *b = e->bundle.data != NULL ? named_by(m, msg->queue, e) : NULL;

    model_bundle_leave(m, msg, GONE_PURGED); /* What is replaced counts as removed. */
    msg->cancelled_in = 0;
    if (b != NULL) {
        msg->bundle = b->number;
        b->total++;
    }
}

void model_bundle_leave(struct model *m, struct model_message *msg,
                        enum gone_reason reason)
{
    struct model_bundle *b = bundle_of(m, msg);

    if (b != NULL && reason == GONE_ACKED && !msg->is_dead_letter) {
        b->succeeded++;
    } else if (b != NULL && reason != GONE_DEAD_LETTERED) {
        b->removed++;
        b->unswept += reason == GONE_UNKNOWN ? 1 : 0;
    }
    msg->bundle = reason == GONE_DEAD_LETTERED ? msg->bundle : 0;
    msg->is_dead_letter = false;
}

bool model_has_bundles(const struct model *m, int queue)
{
    for (int i = 0; i < MODEL_BUNDLES; i++) {
        if (queue_of_place(i) == queue && is_there(m, i) &&
            m->bundles[i].state < BUNDLE_FINISHED) {
            return true;
        }
    }
    return false;
}

/* ---- time ---- */

static struct model_message *next_to_cancel(struct model *m,
                                            const struct model_bundle *b)
{
    struct model_message *first = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->bundle == b->number && (m->level >= 8 || !is_dead(msg)) &&
            !m->queues[msg->queue].frozen && (first == NULL || msg->id < first->id)) {
            first = msg;
        }
    }
    return first;
}

/* The bundle that is being cancelled and has ended first. */
static struct model_bundle *next_cancelling(struct model *m, int queue)
{
    struct model_bundle *first = NULL;

    for (int i = queue; i < MODEL_BUNDLES; i += 2) {
        struct model_bundle *b = &m->bundles[i];

        if (is_there(m, i) && b->is_cancelling &&
            (first == NULL || b->ended_ms < first->ended_ms ||
             (b->ended_ms == first->ended_ms && b->number < first->number))) {
            first = b;
        }
    }
    return first;
}

static struct model_message *next_late_cancel(struct model *m, uint32_t queue_number)
{
    struct model_message *first = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->cancelled_in == queue_number &&
            (first == NULL || msg->id < first->id)) {
            first = msg;
        }
    }
    return first;
}

void model_bundle_cancel_late(struct model *m, uint32_t queue_number)
{
    struct model_message *msg;

    while ((msg = next_late_cancel(m, queue_number)) != NULL) {
        if (m->queues[msg->queue].frozen) {
            msg->cancelled_in = m->queues[msg->queue].number;
        } else {
            model_meet(m, ACT_CANCEL_PART, msg);
            model_remember(m, msg->id, GONE_CANCELLED, 0);
            model_take_away(m, msg);
        }
    }
}

void model_bundle_fire(struct model *m, int queue)
{
    struct model_message *msg;
    struct model_bundle *b;

    while (queue < 2 && (b = next_cancelling(m, queue)) != NULL) {
        while ((msg = next_to_cancel(m, b)) != NULL) {
            model_meet(m, ACT_CANCEL_PART, msg);
            model_remember(m, msg->id, GONE_CANCELLED, 0);
            model_take_away(m, msg);
        }
        for (uint32_t i = 0; m->level >= 8 && i < m->count; i++) {
            msg = &m->messages[i];
            if (msg->bundle == b->number) {
                msg->cancelled_in = m->queues[msg->queue].number;
            }
        }
        b->is_cancelling = false;
    }
    for (int i = queue; queue < 2 && i < MODEL_BUNDLES; i += 2) {
        b = &m->bundles[i];
        if (!is_there(m, i) || b->state == BUNDLE_CLOSED ||
            b->deadline_ms > model_age_ms(m, 0)) {
            continue;
        }
        if (b->state == BUNDLE_OPEN) {
            end(m, b, BUNDLE_ABANDONED);
            b->ended_ms = m->now_ms;
        } else {
            b->number = 0;
        }
    }
}

void model_bundle_swept(struct model *m)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].frozen) {
            return;
        }
    }
    for (int i = 0; i < MODEL_FEATURES; i++) {
        if (m->frozen_features[i]) {
            return;
        }
    }
    for (int i = 0; i < MODEL_BUNDLES; i++) {
        m->bundles[i].unswept = 0;
        m->bundles[i].may_wait = false;
    }
}

/* ---- comparing ---- */

static const struct op_reply *ask(struct episode *e, const struct op_request *request)
{
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);

    CHECK(reply != NULL);
    reply->op = request->op;
    machine_read(e->rig.machine, request, e->rig.now_ms, &e->rig.arena, reply);
    return reply;
}

/* Append the attributes of a final job: its own, and those that the bundle adds. */
static void pack_attributes(struct slice own, const struct op_bundle_info *info,
                            struct op_buffer *out)
{
    pack_map(out, own.len > 0 ? 4 + (own.data[0] & 0xfU) : 4);
    if (own.len > 0) {
        op_buffer_append(out, own.data + 1, own.len - 1);
    }
    pack_text(out, slice_text("bundle"));
    pack_text(out, info->bundle);
    pack_text(out, slice_text("bundle_succeeded"));
    pack_uint(out, info->succeeded);
    pack_text(out, slice_text("bundle_dead"));
    pack_uint(out, info->dead);
    pack_text(out, slice_text("bundle_removed"));
    pack_uint(out, info->removed);
}

/* The machine has sent a message that the model does not have yet. */
static bool add_final_job(struct model *m, int place, const struct op_bundle_info *info)
{
    const struct op_send_entry *job = m->bundles[place].final_job;
    const int queue = queue_of_place(place);
    struct op_send_entry entry = *job;
    struct op_buffer attributes = {0};
    int64_t due_ms = 0;

    if (info->final_id.low != m->next_id) {
        return model_differ(m, "the final job of b%02d has the wrong id", place);
    }
    pack_attributes(job->attributes, info, &attributes);
    entry.attributes = slice_of(attributes.data, attributes.len);
    entry.keys = model_keys_with(m, job->keys, info->bundle);
    (void)model_when(m, queue, &(struct op_send_entry){0}, &due_ms);
    model_reach(m, ACT_FINAL_JOB, model_store_message(m, queue, &entry, due_ms)->state,
                job);
    op_buffer_done(&attributes);
    return true;
}

static bool has_right_counts(const struct model *m, const struct model_bundle *b,
                             const struct op_bundle_info *info)
{
    const uint64_t unswept = b->removed - info->removed;

    return info->total == b->total && info->duplicates == b->duplicates &&
           info->succeeded == b->succeeded && info->removed <= b->removed &&
           unswept <= b->unswept && info->pending >= count_parts(m, b, false) &&
           info->dead >= count_parts(m, b, true);
}

static bool follow(struct episode *e, int place, const struct op_bundle_info *info)
{
    struct model *m = &e->model;
    struct model_bundle *b = &m->bundles[place];
    const bool is_complete = b->state == BUNDLE_CLOSED &&
                             count_parts(m, b, false) == 0 &&
                             (!b->requires_success || b->removed == 0) &&
                             (!b->waits_for_dead || count_parts(m, b, true) == 0);

    if (!has_right_counts(m, b, info)) {
        return model_differ(
            m, "b%02d counts %llu pending, %llu dead, %llu succeeded and %llu removed",
            place, (unsigned long long)info->pending, (unsigned long long)info->dead,
            (unsigned long long)info->succeeded, (unsigned long long)info->removed);
    }
    if (is_complete && info->state == BUNDLE_FINISHED) {
        end(m, b, BUNDLE_FINISHED);
        b->final_id = info->final_id.low;
        return b->final_job != NULL ? add_final_job(m, place, info) : b->final_id == 0;
    }
    if (info->state != b->state || info->final_id.low != b->final_id) {
        return model_differ(m, "b%02d is in state %d, should be %d", place,
                            (int)info->state, (int)b->state);
    }
    return !is_complete || b->unswept > 0 || b->may_wait ||
           model_differ(m, "the final job of b%02d is overdue", place);
}

struct shown {
    int place;
    const struct op_bundle_info *info;
};

static int by_final_id(const void *a, const void *b)
{
    const uint64_t x = ((const struct shown *)a)->info->final_id.low;
    const uint64_t y = ((const struct shown *)b)->info->final_id.low;

    return (x > y) - (x < y);
}

static const struct op_bundle_list_reply *list(struct episode *e, int queue)
{
    const struct op_request request = {
        .op = OP_BUNDLE_LIST,
        .bundle_list = {.queue = slice_text(e->model.queues[queue].name),
                        .limit = MODEL_BUNDLES}};

    return &ask(e, &request)->bundle_list;
}

bool follow_bundles(struct episode *e)
{
    struct model *m = &e->model;
    struct shown shown[MODEL_BUNDLES];
    size_t expected = 0;
    size_t count = 0;

    for (int i = 0; i < MODEL_QUEUES; i++) {
        const struct queue *q =
            queue_find(&e->rig.machine->queues, slice_text(m->queues[i].name));

        m->queues[i].has_late_cancels = q != NULL && (q->flags & QUEUE_CANCELLING) != 0;
    }
    for (int i = 0; i < MODEL_BUNDLES; i++) {
        const bool is_frozen = m->queues[queue_of_place(i)].frozen;

        m->bundles[i].may_wait =
            m->bundles[i].may_wait || is_frozen || model_timer_is_frozen(m, "timers");
        expected += is_there(m, i) && !is_frozen ? 1 : 0;
    }
    for (int queue = 0; queue < 2 && m->level >= 7; queue++) {
        const struct op_bundle_list_reply *page =
            m->queues[queue].exists && !m->queues[queue].frozen ? list(e, queue) : NULL;

        for (uint32_t i = 0; page != NULL && i < page->count; i++) {
            shown[count++] = (struct shown){place_of_name(page->bundles[i].bundle),
                                            &page->bundles[i]};
        }
    }
    if (count != expected) {
        (void)model_differ(m, "%zu are listed, should be %zu", count, expected);
        return episode_fail(e, "bundles");
    }
    qsort(shown, count, sizeof *shown, by_final_id);
    for (size_t i = 0; i < count; i++) {
        if (!follow(e, shown[i].place, shown[i].info)) {
            return episode_fail(e, "bundles");
        }
    }
    return true;
}
