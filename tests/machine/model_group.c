/* model_group.c: groups, and the order of the line of a queue.
 *
 * The messages without a group are group 0 here: one that is always served in any
 * number, and takes its turn like the others where groups take turns. */
#include "tests/machine/model_inside.h"

const char *const model_groups[MODEL_GROUPS] = {"",        "a",    "ab",  "queue-0",
                                                "queue-1", "\xe1", "\xe1" "b"};

/* The tenants "a" and "ab" have the names of groups, on purpose. */
struct slice model_tenant_attributes(int group)
{
    return slice_text(group == MODEL_TENANT ? "\x81\xab" "AWS.GroupId\xa1" "a"
                                            : "\x81\xab" "AWS.GroupId\xa2" "ab");
}

int model_tenant_of(struct slice attributes)
{
    for (int group = MODEL_TENANT; attributes.data != NULL && group < MODEL_GROUPS; group++) {
        if (slice_equal(attributes, model_tenant_attributes(group))) {
            return group;
        }
    }
    return 0;
}

int model_group_of_tenant(int tenant)
{
    return tenant - MODEL_TENANT + 1;
}

bool model_belongs_to(const struct model_message *msg, int group)
{
    return msg->own_group == group || msg->group == group ||
           (msg->has_tenant && model_group_of_tenant(msg->named_tenant) == group);
}

bool model_has_runs(const struct model_config *c)
{
    return c->per_group == 1 && !c->unordered;
}

bool model_offers_all(const struct model *m, int queue)
{
    return m->level >= 11 && m->queues[queue].config.unordered;
}

bool model_is_ordered(const struct model_message *msg)
{
    return msg->group != 0 && !msg->has_tenant;
}

int model_group_of(struct slice name)
{
    int i = 0;

    while (name.data != NULL && !slice_equal(name, slice_text(model_groups[i]))) {
        i++;
    }
    return i;
}

/* ---- open and closed ---- */

static bool is_before(const struct model_message *a, const struct model_message *b)
{
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static struct model_message *first_in(struct model *m, int queue, int group,
                                      enum message_state state)
{
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->group == group && msg->state == state &&
            (best == NULL || is_before(msg, best))) {
            best = msg;
        }
    }
    return best;
}

static struct model_message *head_of(struct model *m, int queue, int group)
{
    return first_in(m, queue, group, MESSAGE_READY);
}

static bool is_in_run(const struct model_queue *q, int group)
{
    return q->config.unordered ? q->groups[group].has_run : q->config.per_group == 1;
}

static bool is_parked_in_the_way(const struct model_config *c, const struct model_message *msg)
{
    return msg->state == MESSAGE_PARKED && !c->unordered &&
           (c->on_group_dead != 0 || msg->is_set_aside);
}

static bool should_open(struct model *m, int queue, int group)
{
    const struct model_config *c = &m->queues[queue].config;
    int64_t ready = 0;
    int64_t leased = 0;
    bool waiting = false;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (msg->queue != queue || msg->group != group) {
            continue;
        }
        ready += msg->state == MESSAGE_READY;
        leased += msg->state == MESSAGE_LEASED;
        waiting = waiting || (msg->state == MESSAGE_SCHEDULED && msg->retry) ||
                  is_parked_in_the_way(c, msg);
    }
    if (c->unordered && group != 0) {
        return ready > 0 && leased < c->per_group && !m->queues[queue].groups[group].has_run;
    }
    if (ready == 0 || group == 0 || waiting) {
        return ready > 0 && group == 0;
    }
    return leased < c->per_group ||
           (m->queues[queue].groups[group].independent && c->per_group == 1 &&
            is_before(head_of(m, queue, group), first_in(m, queue, group, MESSAGE_LEASED)));
}

static void end_of_line(struct model *m, int queue, int group)
{
    m->queues[queue].groups[group].turn = ++m->queues[queue].turn;
}

/* Without fair, an independent group stands no earlier than `since_ms`. */
static void stand(struct model *m, int queue, int group, int64_t since_ms)
{
    struct model_queue *q = &m->queues[queue];
    int64_t at_ms = 0;

    if (group != 0 && q->groups[group].open && q->config.fair == 0) {
        at_ms = head_of(m, queue, group)->position_ms;
        at_ms = q->groups[group].independent && since_ms > at_ms ? since_ms : at_ms;
    }
    q->groups[group].at_ms = at_ms;
}

static bool is_empty(const struct model *m, int queue, int group)
{
    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->group == group && msg->state != MESSAGE_DELETED &&
            (msg->state != MESSAGE_SCHEDULED || msg->retry)) {
            return false;
        }
    }
    return true;
}

void model_group_review(struct model *m, int queue, int group)
{
    int64_t at_ms = m->queues[queue].groups[group].at_ms;
    bool *open = &m->queues[queue].groups[group].open;
    bool was = *open;

    *open = should_open(m, queue, group) && !m->queues[queue].rates[group].waits;
    if (*open && !was) {
        end_of_line(m, queue, group);
    }
    stand(m, queue, group, at_ms != 0 ? at_ms : m->now_ms + 1);
    if (m->queues[queue].groups[group].independent && is_empty(m, queue, group)) {
        m->queues[queue].groups[group].independent = false;
    }
}

void model_leave(struct model *m, struct model_message *msg)
{
    model_reach_change(m);
    if (msg->state != MESSAGE_DELETED) {
        msg->state = MESSAGE_DELETED;
        if (first_in(m, msg->queue, msg->group, MESSAGE_LEASED) == NULL) {
            m->queues[msg->queue].groups[msg->group].has_run = false;
        }
        model_group_review(m, msg->queue, msg->group);
    }
    msg->group = msg->has_tenant ? 0 : msg->group;
    msg->is_set_aside = false;
}

void model_enter(struct model *m, struct model_message *msg, enum message_state state)
{
    bool *independent;

    if (msg->has_tenant && state == MESSAGE_READY) {
        msg->group = msg->named_tenant;
        m->queues[msg->queue].had_tenants = true;
    }
    independent = &m->queues[msg->queue].groups[msg->group].independent;
    if (state == MESSAGE_LEASED) {
        *independent = msg->independent ||
                       (*independent &&
                        first_in(m, msg->queue, msg->group, MESSAGE_LEASED) != NULL);
    }
    if (state == MESSAGE_LEASED && m->level >= 10 && !m->queues[msg->queue].config.unordered) {
        m->queues[msg->queue].groups[msg->group].has_run =
            model_has_runs(&m->queues[msg->queue].config) && !*independent &&
            first_in(m, msg->queue, msg->group, MESSAGE_LEASED) != NULL;
    }
    if (state == MESSAGE_PARKED) {
        model_set_position(msg, model_first_position(msg));
    }
    msg->state = state;
    msg->is_changed = true;
    msg->misses = 0;
    msg->listed = m->level >= 5;
    msg->is_old_retry = m->level < 11;
    msg->stranded = msg->stranded && state == MESSAGE_PARKED;
    model_group_review(m, msg->queue, msg->group);
}

void model_groups_changed(struct model *m, int queue, bool fair_now)
{
    /* By their names, and last those without one. */
    for (int g = 1; g <= MODEL_GROUPS; g++) {
        int group = g % MODEL_GROUPS;

        model_group_review(m, queue, group);
        if (fair_now && m->queues[queue].groups[group].open) {
            end_of_line(m, queue, group);
        }
    }
}

/* ---- the line ---- */

/* Since when a message of the line waits there. */
static int64_t waits_since(const struct model_queue *q, const struct model_message *msg)
{
    return q->groups[msg->group].at_ms != 0 ? q->groups[msg->group].at_ms : msg->position_ms;
}

/* The same for the choice of a receive, which may be among all messages of a group. */
static int64_t competes_since(const struct model *m, const struct model_message *msg)
{
    return model_offers_all(m, msg->queue) ? msg->position_ms
                                           : waits_since(&m->queues[msg->queue], msg);
}

/* Among those of one priority. */
static bool has_turn_before(const struct model *m, const struct model_message *a,
                            const struct model_message *b)
{
    const struct model_queue *q = &m->queues[a->queue];

    if (q->config.fair != 0 && a->group != b->group) {
        return q->groups[a->group].turn < q->groups[b->group].turn;
    }
    return competes_since(m, a) != competes_since(m, b)
               ? competes_since(m, a) < competes_since(m, b)
               : a->id < b->id;
}

static int64_t risen(const struct model *m, const struct model_message *msg)
{
    int64_t step = m->queues[msg->queue].config.aging;
    int64_t waited_ms = m->now_ms - competes_since(m, msg);

    return step == 0 ? msg->priority
                     : model_priority(msg) - (waited_ms > 0 ? waited_ms / step : 0);
}

struct model_message *model_line_first(struct model *m, int queue, uint32_t tags,
                                       uint32_t group_tags)
{
    const struct model_queue *q = &m->queues[queue];
    struct model_message *first[LIMIT_PRIORITY + 1] = {NULL};
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];
        struct model_message **row = &first[model_priority(msg)];

        if (msg->queue == queue && msg->state == MESSAGE_READY &&
            ((msg->group == 0 ? tags : group_tags) & 1u << msg->tag) != 0 &&
            (msg->group == 0 ||
             (q->groups[msg->group].open &&
              (model_offers_all(m, queue) || head_of(m, queue, msg->group) == msg))) &&
            (*row == NULL || msg->priority < (*row)->priority ||
             (msg->priority == (*row)->priority && has_turn_before(m, msg, *row)))) {
            *row = msg;
        }
    }
    for (uint32_t p = 1; p <= LIMIT_PRIORITY; p++) {
        struct model_message *msg = first[p];

        if (msg != NULL &&
            (best == NULL || risen(m, msg) < risen(m, best) ||
             (risen(m, msg) == risen(m, best) && has_turn_before(m, msg, best)))) {
            best = msg;
        }
    }
    return best;
}

bool model_line_spot(struct model *m, const struct model_message *msg,
                     struct model_spot *spot)
{
    const struct model_queue *q = &m->queues[msg->queue];

    *spot = (struct model_spot){msg->priority, waits_since(q, msg), msg->id};
    if (msg->group != 0 && q->config.fair != 0) {
        spot->at = (int64_t)q->groups[msg->group].turn;
    }
    return msg->state == MESSAGE_READY &&
           (msg->group == 0 ||
            (q->groups[msg->group].open && head_of(m, msg->queue, msg->group) == msg));
}

/* ---- runs ---- */

void model_run_begin(struct model *m, const struct model_message *head, bool independent,
                     struct model_run *run)
{
    const struct model_config *c = &m->queues[head->queue].config;
    int64_t leased = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        leased += m->messages[i].queue == head->queue &&
                  m->messages[i].group == head->group &&
                  m->messages[i].state == MESSAGE_LEASED;
    }
    run->group = head->group;
    run->left = head->group == 0 || c->fair != 0 ? 1
                : model_has_runs(c)              ? LIMIT_BATCH
                                                 : c->per_group - leased;
    run->left = head->has_tenant ? 1 : run->left;
    run->end.id = 0;
    if (head->group != 0 && model_has_runs(c) && leased > 0 &&
        (c->fair == 0 || m->level >= 6)) {
        run->end = *first_in(m, head->queue, head->group, MESSAGE_LEASED);
        run->left = independent ? run->left : 1;
    }
}

struct model_message *model_run_next(struct model *m, int queue,
                                     const struct model_run *run)
{
    const struct model_config *c = &m->queues[queue].config;
    struct model_message *next;

    for (uint32_t i = 0; i < m->count; i++) {
        if (m->messages[i].queue == queue && m->messages[i].group == run->group &&
            is_parked_in_the_way(c, &m->messages[i])) {
            return NULL;
        }
    }
    next = run->left > 0 && run->group != 0 && model_rate_allows(m, queue, run->group)
               ? head_of(m, queue, run->group)
               : NULL;
    return next != NULL && (run->end.id == 0 || is_before(next, &run->end)) ? next : NULL;
}

void model_served(struct model *m, const struct model_message *msg,
                  struct model_run *run)
{
    run->left--;
    end_of_line(m, msg->queue, run->group);
    stand(m, msg->queue, run->group, m->now_ms + 1);
}

struct model_message *model_run_first(struct model *m, struct model_message *lapsed)
{
    struct model_message *first = lapsed;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (lapsed->group != 0 && is_in_run(&m->queues[lapsed->queue], lapsed->group) &&
            msg->queue == lapsed->queue && msg->group == lapsed->group &&
            msg->state == MESSAGE_LEASED && msg->due_ms <= m->now_ms &&
            is_before(msg, first)) {
            first = msg;
        }
    }
    return first;
}

void model_return_run(struct model *m, const struct model_message *ended,
                      bool undelivered)
{
    const struct model_message from = *ended;
    struct model_queue *q = &m->queues[from.queue];

    if (from.independent || q->groups[from.group].independent) {
        q->groups[from.group].independent = true;
        model_group_review(m, from.queue, from.group);
        stand(m, from.queue, from.group, m->now_ms + 1);
        return;
    }
    while (from.group != 0 && is_in_run(q, from.group)) {
        struct model_message *next = NULL;

        for (uint32_t i = 0; i < m->count; i++) {
            struct model_message *msg = &m->messages[i];

            if (msg->queue == from.queue && msg->group == from.group &&
                msg->state == MESSAGE_LEASED && is_before(&from, msg) &&
                (next == NULL || is_before(msg, next))) {
                next = msg;
            }
        }
        if (next == NULL) {
            return;
        }
        model_meet(m, ACT_RETURN_WITH_RUN, next);
        model_leave(m, next);
        next->deliveries--;
        next->lapsed = false;
        next->due_ms = 0;
        if (undelivered) {
            model_undelivered(m, next);
        }
        if (model_is_expired(m, next)) {
            model_expire(m, next);
        } else {
            model_enter(m, next, MESSAGE_READY);
        }
    }
}

bool model_group_allows(struct model *m, const struct model_message *msg)
{
    return msg->group == 0 || (should_open(m, msg->queue, msg->group) &&
                               (m->queues[msg->queue].config.unordered ||
                                head_of(m, msg->queue, msg->group) == msg));
}

bool model_group_admits(struct model *m, const struct model_message *msg)
{
    struct model_message *tried = model_find(m, msg->id);
    const struct model_message was = *msg;
    bool admits;

    if (was.state == MESSAGE_SCHEDULED && !was.retry) {
        tried->position_ms = m->now_ms;
    }
    tried->state = MESSAGE_READY;
    admits = model_group_allows(m, tried);
    *tried = was;
    return admits;
}

/* ---- partitions ---- */

static struct model_message *first_without_group(struct model *m, int queue)
{
    struct model_message *first = NULL;

    for (struct model_message *msg = m->messages; msg < m->messages + m->count; msg++) {
        if (msg->queue == queue && msg->state == MESSAGE_READY && msg->group == 0 &&
            (first == NULL || model_comes_before(msg, first))) {
            first = msg;
        }
    }
    return first;
}

void model_assign_partitions(struct model *m, int queue)
{
    struct model_message *msg;

    while (m->count > 0 && (msg = first_without_group(m, queue)) != NULL) {
        model_leave(m, msg);
        msg->group = msg->own_group != 0 ? msg->own_group : MODEL_TENANT - 2 + (int)msg->partition;
        model_enter(m, msg, MESSAGE_READY);
    }
}

bool model_ends_run(struct model *m, const struct model_message *last)
{
    for (const struct model_message *msg = m->messages; msg < m->messages + m->count; msg++) {
        if (msg->queue == last->queue && msg->group == last->group &&
            (msg->state == MESSAGE_LEASED ? is_before(last, msg)
                                          : msg->state == MESSAGE_SCHEDULED && msg->retry)) {
            return false;
        }
    }
    return last->group != 0 && model_has_runs(&m->queues[last->queue].config);
}

/* ---- a shortened delay ---- */

struct op_send_entry model_in_order(const struct model *m, int queue,
                                    const struct op_send_entry *e)
{
    const struct model_queue *q = &m->queues[queue];
    int64_t until_ms =
        q->old_delay_until_ms > m->now_ms ? q->old_delay_until_ms : m->now_ms + 1;
    struct op_send_entry stored = *e;
    int64_t last_ms = 0;
    int64_t due_ms = 0;
    uint32_t searched = 0;

    if (e->group.data == NULL || model_when(m, queue, e, &due_ms) != HF_OK) {
        return stored;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (msg->queue != queue || msg->state != MESSAGE_SCHEDULED ||
            msg->due_ms > until_ms || (due_ms > m->now_ms && msg->due_ms <= due_ms)) {
            continue;
        }
        if (++searched > LIMIT_ORDER_SEARCHED) {
            last_ms = until_ms;
        } else if (msg->group == model_group_of(e->group) && !msg->retry &&
                   msg->due_ms > last_ms) {
            last_ms = msg->due_ms;
        }
    }
    if (last_ms != 0) {
        int64_t delay_ms = last_ms > m->now_ms ? last_ms - m->now_ms : 1;

        stored.deliver_at.set = false;
        stored.delay = (struct optional_ms){
            true, delay_ms < q->config.max_delay ? delay_ms : q->config.max_delay};
    }
    return stored;
}
