/* model_loss.c: see model_loss.h. */
#include "tests/machine/model_loss.h"

#include "tests/machine/model_history.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_standing.h"

#include <sys/param.h>

#define SOON_MS 60000
#define WEEK_MS (7 * 86400000LL)

enum verdict { KEEPS, UNKNOWN, LOSES };

struct change {
    struct model *m;
    int queue;
    const struct model_config *old, *new;
};

static bool is_tighter(int64_t before, int64_t after)
{
    return after != 0 && (before == 0 || after < before);
}

static bool ends_soon(const struct model *m, int64_t since_ms, int64_t period_ms)
{
    return model_age_ms(m, since_ms) + SOON_MS >= period_ms;
}

static enum verdict worse(enum verdict a, enum verdict b)
{
    return a > b ? a : b;
}

static enum verdict by_expiry(const struct change *c)
{
    const struct model *m = c->m;
    const uint64_t lag = m->queues[c->queue].backfill.lag;
    const bool is_shorter = is_tighter(c->old->retention, c->new->retention);
    const bool was_kept = c->old->on_expire != 0;

    if (c->new->on_expire != 0 || !(is_shorter || was_kept)) {
        return KEEPS;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];
        const bool is_old = ends_soon(m, model_first_position(msg), c->new->retention);

        if (msg->queue == c->queue &&
            (was_kept ? c->new->retention != 0 || msg->expires_ms != 0 : is_old)) {
            return LOSES;
        }
    }
    /* The ttl of a purged message stays in its index until the sweep. */
    return lag > 0 || (was_kept && model_count_all(m, c->queue) > 0 &&
                       m->queues[c->queue].floor_id != 0)
               ? UNKNOWN
               : KEEPS;
}

static enum verdict by_limits(const struct change *c)
{
    const uint64_t lag = c->m->queues[c->queue].backfill.lag;
    const uint64_t messages = model_limit_use(c->m, c->queue).messages + lag;
    const bool begins = c->old->on_full != 2;
    const bool is_full =
        (c->new->max_messages != 0 && messages >= (uint64_t)c->new->max_messages) ||
        (c->new->max_bytes != 0 &&
         model_limit_use(c->m, c->queue).bytes >= (uint64_t)c->new->max_bytes);

    return c->new->on_full == 2 &&
                   (begins || is_tighter(c->old->max_bytes, c->new->max_bytes) ||
                    is_tighter(c->old->max_messages, c->new->max_messages)) &&
                   (is_full || (begins && lag > 0))
               ? LOSES
               : KEEPS;
}

static enum verdict of_acked(const struct change *c)
{
    const struct model *m = c->m;
    uint64_t bytes;

    if (model_count_acked(m, c->queue, &bytes) > 0 &&
        (c->new->acked_expendable > c->old->acked_expendable ||
         (is_tighter(c->old->retain_acked_bytes, c->new->retain_acked_bytes) &&
          bytes > (uint64_t)c->new->retain_acked_bytes))) {
        return LOSES;
    }
    for (uint32_t i = 0; i < m->acked_count; i++) {
        if (m->acked[i].message.queue == c->queue &&
            c->new->retain_acked < c->old->retain_acked &&ends_soon(
                                       m, m->acked[i].acked_ms, c->new->retain_acked)) {
            return LOSES;
        }
    }
    return KEEPS;
}

/* The model remembers only the latest jobs, and not their sizes. */
static enum verdict of_statuses(const struct change *c)
{
    const int64_t old_ms = MAX(c->old->keep_finished, c->old->retain_acked);
    const int64_t new_ms = MAX(c->new->keep_finished, c->new->retain_acked);

    for (int i = 0; i < MODEL_JOBS && new_ms < old_ms; i++) {
        const struct model_job *job = &c->m->jobs[i];

        if (job->id != 0 && job->queue == c->m->queues[c->queue].number &&
            job->memory == MODEL_JOB_KEPT && job->reason != GONE_UNKNOWN &&
            ends_soon(c->m, job->ended_ms, new_ms)) {
            return LOSES;
        }
    }
    return c->new->keep_finished < c->old->keep_finished ||
                   c->new->retain_acked < c->old->retain_acked ||
                   is_tighter(c->old->retain_acked_bytes, c->new->retain_acked_bytes)
               ? UNKNOWN
               : KEEPS;
}

static int64_t unused_ms(const struct model_config *config)
{
    return config->unused_after != 0 ? config->unused_after
           : config->temporary       ? 30000
                                     : 0;
}

static enum verdict by_disuse(const struct change *c)
{
    const bool takes_messages =
        c->new->unused_after != 0 && c->new->unused_with_messages;
    uint64_t bytes;
    uint64_t held = model_count_all(c->m, c->queue) +
                    c->m->queues[c->queue].backfill.lag +
                    model_count_acked(c->m, c->queue, &bytes);

    for (uint32_t i = 0; i < c->m->recur_count; i++) {
        held += c->m->recurs[i].queue == c->queue;
    }
    if (takes_messages && c->old->unused_after == 60000 &&
        c->new->unused_after == 60000) {
        return KEEPS; /* an auto-delete queue */
    }
    if (takes_messages && (!c->old->unused_with_messages ||
                           is_tighter(c->old->unused_after, c->new->unused_after))) {
        return held > 0 ? LOSES : UNKNOWN;
    }
    return held == 0 && is_tighter(unused_ms(c->old), unused_ms(c->new)) ? UNKNOWN
                                                                         : KEEPS;
}

static enum verdict of_ids(const struct change *c)
{
    const struct model *m = c->m;
    const struct model_queue *q = &m->queues[c->queue];
    const bool loses_all = c->old->dedup_scope != c->new->dedup_scope ||
                           (c->old->dedup_mode == 0) != (c->new->dedup_mode == 0);
    const bool is_shorter =
        c->new->dedup_mode == 0 && c->new->dedup_window < c->old->dedup_window;

    for (uint32_t i = 0; i < m->once_count && (loses_all || is_shorter); i++) {
        const struct model_once *o = &m->once[i];
        const bool holds = c->old->dedup_mode != 0
                               ? model_count_all(m, c->queue) > 0
                               : o->message >= q->floor_id &&
                                     o->sent_ms + c->old->dedup_window > m->now_ms;

        if (o->queue == q->number && holds &&
            (loses_all || o->sent_ms + c->new->dedup_window <= m->now_ms + SOON_MS)) {
            return LOSES;
        }
    }
    return KEEPS;
}

static bool is_rejected(enum verdict verdict, const struct op_reply *reply)
{
    return verdict == LOSES ||
           (verdict == UNKNOWN && reply->error.status == HF_E_FORCE_REQUIRED);
}

bool model_loss_of_queue(struct model *m, int queue, const struct model_config *wanted,
                         const struct op_reply *reply)
{
    const struct change c = {m, queue, &m->queues[queue].config, wanted};

    return m->level >= 11 &&
           is_rejected(worse(worse(worse(by_expiry(&c), by_limits(&c)),
                                   worse(of_acked(&c), of_statuses(&c))),
                             worse(by_disuse(&c), of_ids(&c))),
                       reply);
}

bool model_loss_of_history(const struct model *m, const struct model_topic *t,
                           int64_t keep_ms)
{
    const int64_t old_ms =
        t->keep_ms == 0 && t->is_protected ? WEEK_MS : model_history_keep_ms(t);

    return m->level >= 11 && keep_ms != 0 && keep_ms < old_ms && t->kept_count > 0 &&
           ends_soon(m, t->kept[0].routed_ms, keep_ms);
}

/* The model does not know the ids of timers. */
bool model_loss_of_topic_ids(const struct model *m, const struct model_topic *t,
                             int64_t window_ms, const struct op_reply *reply)
{
    const int64_t old_ms =
        t->dedup_window_ms != 0 ? t->dedup_window_ms : MODEL_MEMORY_MS;

    if (m->level < 11 || window_ms == 0 || window_ms >= old_ms) {
        return false;
    }
    for (int i = 0; i < MODEL_DEDUP_IDS; i++) {
        const int64_t sent_ms = (int64_t)(t->first[i].topic_message_id.high >> 16);

        if (t->first[i].duplicate && sent_ms + old_ms > m->now_ms &&
            sent_ms + window_ms <= m->now_ms + SOON_MS) {
            return true;
        }
    }
    return is_rejected(UNKNOWN, reply);
}
