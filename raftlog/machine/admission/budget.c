/* budget.c: see budget.h. */
#include "raftlog/machine/admission/budget.h"

#include "proto/check.h"
#include "proto/error_text.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/expendable.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>
#include <sys/param.h>

/* A budget is overdrawn when it is exceeded by this part of itself. */
#define OVERDRAFT_DIVISOR 8U
/* Expendable data that waits for its purge may exceed a budget by its size, or by this much. */
#define UNPURGED_BYTES (64U << 20)
/* One SEND adds less than this, with its fields and the moves of the messages that it displaces. */
#define SEND_CHARGE_BYTES (8ULL * LIMIT_FRAME_BYTES)

struct budget {
    uint64_t max_bytes;
    uint32_t max_queues; /* 0 = no limit */
    bool override;
    struct charge use;
    uint64_t reserved_bytes;
    /* Only during a transaction that acks: firm_bytes at its start, and what its later acks free. */
    uint64_t before_tx_bytes, credit_bytes;
    struct slice pattern; /* It points into `pattern_bytes`. */
    struct slice stem;
    uint8_t pattern_bytes[LIMIT_PATTERN];
    struct pattern_automaton automaton;
};

/* Accepts NULL, which is an unused place of the table. */
static bool covers(const struct budget *b, struct slice name)
{
    return b != NULL && slice_starts_with(name, b->stem) &&
           pattern_run(&b->automaton, name);
}

static void set_bit(struct queue *q, uint32_t place, bool value)
{
    q->budgets[place / 64] &= ~(1ULL << (place % 64));
    q->budgets[place / 64] |= (uint64_t)value << (place % 64);
    q->has_budget = false;
    for (uint32_t i = 0; i < QUEUE_BUDGET_WORDS; i++) {
        q->has_budget = q->has_budget || q->budgets[i] != 0;
    }
}

/* The queue's first budget at or after *place, which then moves behind it. NULL at the end. */
static struct budget *next_of(const struct machine *m, const struct queue *q,
                              uint32_t *place)
{
    while (q->has_budget && *place < m->budgets.end) {
        const uint64_t rest = q->budgets[*place / 64] >> (*place % 64);

        if (rest != 0) {
            *place += (uint32_t)__builtin_ctzll(rest) + 1;
            return m->budgets.items[*place - 1];
        }
        *place += 64 - *place % 64;
    }
    return NULL;
}

/* ---- keeping the sums ---- */

static void replace_charge(struct charge *sum, struct charge before,
                           struct charge after)
{
    sum->bytes += after.bytes - before.bytes;
    sum->expendable_bytes += after.expendable_bytes - before.expendable_bytes;
    sum->backlog_bytes += after.backlog_bytes - before.backlog_bytes;
    sum->unswept_bytes += after.unswept_bytes - before.unswept_bytes;
    sum->queues += after.queues - before.queues;
    sum->topics += after.topics - before.topics;
    sum->rules += after.rules - before.rules;
    sum->push_targets += after.push_targets - before.push_targets;
}

static void book_queue(struct machine *m, struct queue *q, struct charge charge)
{
    struct budget *b;

    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        replace_charge(&b->use, q->booked, charge);
    }
    q->booked = charge;
}

void budget_book(struct machine *m)
{
    struct number_list *list = &m->queues.unbooked;

    while (list->count > 0) {
        struct queue *q = queue_find_number(&m->queues, list->numbers[--list->count]);

        if (q != NULL) {
            book_queue(m, q, charge_of_queue(q));
            q->is_unbooked = false;
        }
    }
}

/* A deleted queue is charged under its former name until it is swept. */
static struct slice charged_name(const struct queue *q)
{
    return slice_of(q->name, q->name_len != 0 ? q->name_len : q->former_name_len);
}

void budget_add_queue(struct machine *m, struct queue *q)
{
    for (uint32_t place = 0; place < m->budgets.end; place++) {
        if (covers(m->budgets.items[place], charged_name(q))) {
            set_bit(q, place, true);
        }
    }
    book_queue(m, q, charge_of_queue(q));
}

void budget_remove_queue(struct machine *m, struct queue *q)
{
    book_queue(m, q, (struct charge){0});
}

void budget_change_topic(struct machine *m, struct slice name, struct charge before,
                         struct charge after)
{
    for (uint32_t place = 0; place < m->budgets.end; place++) {
        if (covers(m->budgets.items[place], name)) {
            replace_charge(&m->budgets.items[place]->use, before, after);
        }
    }
}

/* The sum of the budget's queues and topics as they are now. */
static struct charge count_use(struct machine *m, const struct budget *b)
{
    /* Without a stem, the search begins just after the tree's sentinel, whose key is 0. */
    const struct slice first = b->stem.len > 0 ? b->stem : slice_text("\1");
    const struct charge nothing = {0};
    struct charge sum = {0};
    struct slice name;
    struct slice value;

    for (uint32_t i = 0; i < m->queues.count; i++) {
        if (covers(b, charged_name(m->queues.all[i]))) {
            replace_charge(&sum, nothing, charge_of_queue(m->queues.all[i]));
        }
    }
    for (bool more = store_seek(m->store, TREE_TOPIC, first, &name, &value);
         more && slice_starts_with(name, b->stem);
         more = store_next(m->store, TREE_TOPIC, &name, &value)) {
        if (covers(b, name)) {
            replace_charge(&sum, nothing, charge_of_topic(topic_labels_bytes(value)));
        }
    }
    return sum;
}

/* Returns the end of the table if the policy has no budget. */
static uint32_t find_place(const struct budget_table *t,
                           const struct op_policy_info *policy)
{
    uint32_t place = 0;

    while (place < t->end &&
           (t->items[place] == NULL || t->items[place]->override != policy->override ||
            !slice_equal(t->items[place]->pattern, policy->pattern))) {
        place++;
    }
    return place;
}

/* Returns NULL if there is no memory. */
struct charge budget_count_use(struct machine *m, struct slice pattern)
{
    struct budget b = {.pattern = pattern, .stem = pattern_stem(pattern)};

    pattern_compile(pattern, &b.automaton);
    return count_use(m, &b);
}

static struct budget *add_budget(struct machine *m, const struct op_policy_info *policy)
{
    struct budget_table *t = &m->budgets;
    struct budget *b;
    uint32_t place = 0;

    if (t->items == NULL) {
        t->items = calloc(LIMIT_POLICIES, sizeof(struct budget *));
    }
    b = t->items != NULL ? calloc(1, sizeof *b) : NULL;
    if (b == NULL) {
        return NULL;
    }
    while (place < t->end && t->items[place] != NULL) {
        place++;
    }
    CHECK(place < LIMIT_POLICIES);
    t->items[place] = b;
    t->end += place == t->end;
    b->override = policy->override;
    memcpy(b->pattern_bytes, policy->pattern.data, policy->pattern.len);
    b->pattern = slice_of(b->pattern_bytes, policy->pattern.len);
    b->stem = pattern_stem(b->pattern);
    pattern_compile(b->pattern, &b->automaton);
    for (uint32_t i = 0; i < m->queues.count; i++) {
        struct queue *q = m->queues.all[i];

        if (covers(b, charged_name(q))) {
            book_queue(m, q, charge_of_queue(q));
            set_bit(q, place, true);
        }
    }
    b->use = count_use(m, b);
    return b;
}

static void remove_budget(struct machine *m, uint32_t place)
{
    struct budget_table *t = &m->budgets;

    for (uint32_t i = 0; i < m->queues.count; i++) {
        set_bit(m->queues.all[i], place, false);
    }
    free(t->items[place]);
    t->items[place] = NULL;
    while (t->end > 0 && t->items[t->end - 1] == NULL) {
        t->end--;
    }
}

void budget_follow_policy(struct machine *m, const struct op_policy_info *policy)
{
    const uint32_t place = find_place(&m->budgets, policy);
    struct budget *b = place < m->budgets.end ? m->budgets.items[place] : NULL;

    if (policy->max_total_bytes == 0) {
        if (b != NULL) {
            remove_budget(m, place);
        }
        return;
    }
    b = b != NULL ? b : add_budget(m, policy);
    if (b == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
        return;
    }
    b->max_bytes = policy->max_total_bytes;
    b->max_queues = policy->queues_max;
}

int budget_load(struct machine *m)
{
    charge_load(m);
    for (uint32_t i = 0; i < m->policies.count; i++) {
        budget_follow_policy(m, &m->policies.items[i]->info);
    }
    return store_status(m->store);
}

void budget_table_done(struct budget_table *t)
{
    for (uint32_t place = 0; place < t->end; place++) {
        free(t->items[place]);
    }
    free(t->items);
    *t = (struct budget_table){0};
}

/* ---- asking ---- */

/* The use that does not give way. */
static uint64_t firm_bytes(const struct machine *m, const struct budget *b)
{
    return b->use.bytes - (m->level >= LEVEL_EXPENDABLE ? b->use.expendable_bytes : 0);
}

/* A team must not outrun the removal of what no longer counts. */
static bool awaits_removal(const struct machine *m, const struct budget *b)
{
    const uint64_t yielding = b->use.bytes - firm_bytes(m, b);

    return b->use.unswept_bytes > b->max_bytes ||
           yielding > b->max_bytes + MAX(b->max_bytes, UNPURGED_BYTES);
}

/* `to` is the queue that gets a new message, or else NULL. reserve.h explains the steps. */
static bool has_room(const struct machine *m, const struct budget *b,
                     const struct queue *to, uint64_t bytes)
{
    const uint64_t reserve = b->max_bytes / OVERDRAFT_DIVISOR;
    const uint64_t use = firm_bytes(m, b) + b->reserved_bytes;

    if (awaits_removal(m, b)) {
        return false;
    }
    if (use + bytes <= b->max_bytes) {
        return true;
    }
    if (!reserve_is_claimed(m)) {
        return false;
    }
    if (use + bytes <=
        MAX(b->max_bytes + reserve, b->before_tx_bytes) + b->credit_bytes) {
        return true;
    }
    return to != NULL && reserve_feeds_short_queue(m, to, reserve) &&
           (m->reserve_tx.acks ? b->before_tx_bytes : use) <=
               b->max_bytes + 2 * reserve;
}

static const char *advice_for(const struct machine *m, const struct budget *b)
{
    if (awaits_removal(m, b)) {
        return "wait until the purged messages are removed";
    }
    if (m->level < LEVEL_EXPENDABLE) {
        return "consume or delete messages, purge the history of jobs, or ask an "
               "administrator to raise max_total_bytes";
    }
    return b->use.backlog_bytes >= firm_bytes(m, b) / 2
               ? "consume or delete messages, or ask an administrator to raise "
                 "max_total_bytes"
               : "see what uses it with 'holdfast explain', or ask an administrator to "
                 "raise max_total_bytes";
}

static int refuse_bytes(struct machine *m, const struct budget *b, int status,
                        struct op_error *error)
{
    const bool sweeps = b->use.unswept_bytes > b->max_bytes;
    char blame[ROOM_BLAME_BYTES];
    const bool blames =
        !sweeps && room_blame_group(m, m->activity.request, b->max_bytes, blame);

    return refuse(&m->arena, error, status, "max_total_bytes",
                  "the budget of %.*s is used up (%llu of %llu bytes): %s",
                  (int)b->pattern.len, (const char *)b->pattern.data,
                  (unsigned long long)(sweeps ? b->use.unswept_bytes : b->use.bytes),
                  (unsigned long long)b->max_bytes, blames ? blame : advice_for(m, b));
}

/* `all` has the counts of the whole cluster, for each kind that `more` adds. */
static int check_shares(struct machine *m, const struct budget *b, struct charge more,
                        struct charge all, struct op_error *error)
{
    const struct {
        const char *noun;
        uint32_t more, own, all, places;
    } tables[] = {
        {"queues", more.queues, b->use.queues, all.queues, LIMIT_QUEUES},
        {"topics", more.topics, b->use.topics, all.topics, LIMIT_TOPICS},
        {"recurring rules", more.rules, b->use.rules, all.rules, LIMIT_RECURRING},
        {"push targets", more.push_targets, b->use.push_targets, all.push_targets,
         LIMIT_PUSH_TARGETS},
    };

    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        if (tables[i].more > 0 &&
            !budget_share_has_room(tables[i].own, tables[i].all, tables[i].places)) {
            return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "max_total_bytes",
                          "the budget of %.*s has %u %s, which is its share of the "
                          "cluster's %u: delete some",
                          (int)b->pattern.len, (const char *)b->pattern.data,
                          tables[i].own, tables[i].noun, tables[i].places);
        }
    }
    return HF_OK;
}

/* A topic's first held message also defines the queue that holds it. Its sender must get the same
 * error as for any later message, so that it waits or asks for the reserve. */
static int status_without_room(const struct machine *m)
{
    const struct op_request *request = m->activity.request;
    const bool is_message = request != NULL && (request->op == OP_PUBLISH ||
                                                request->op == OP_TOPIC_PREPARE);

    return is_message && m->level >= LEVEL_DRAINING ? HF_E_QUEUE_FULL
                                                    : HF_E_INVALID_ARGUMENT;
}

static int check_definition(struct machine *m, const struct budget *b,
                            struct charge more, struct charge all,
                            struct op_error *error)
{
    const uint32_t added = more.queues + more.topics;

    if (added > 0 && b->max_queues > 0 &&
        b->use.queues + b->use.topics + added > b->max_queues) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "max_total_bytes",
                      "the budget of %.*s allows %u queues and topics, where a topic's "
                      "timers and its prepared messages each count as a queue: delete "
                      "some",
                      (int)b->pattern.len, (const char *)b->pattern.data,
                      b->max_queues);
    }
    if (more.bytes > 0 && !has_room(m, b, NULL, more.bytes)) {
        return refuse_bytes(m, b, status_without_room(m), error);
    }
    return check_shares(m, b, more, all, error);
}

int budget_check_definition(struct machine *m, struct slice name, struct charge more,
                            struct op_error *error)
{
    /* Two counts are in the store. They are read once, however many budgets overlap. */
    const struct charge all = {
        .queues = m->queues.count,
        .topics = more.topics > 0 ? topic_count(m) : 0,
        .rules = m->recurs,
        .push_targets = more.push_targets > 0 ? target_set_get(m).count : 0,
    };
    int rc = HF_OK;

    budget_book(m);
    for (uint32_t place = 0; place < m->budgets.end && rc == HF_OK; place++) {
        if (covers(m->budgets.items[place], name)) {
            rc = check_definition(m, m->budgets.items[place], more, all, error);
        }
    }
    return rc;
}

/* The first budget of `to` that lacks the room and does not cover `from`, or NULL. */
static const struct budget *find_full(struct machine *m, const struct queue *from,
                                      const struct queue *to, uint64_t bytes)
{
    const struct budget *b;

    if (from == NULL && bytes == 0) {
        return NULL;
    }
    budget_book(m);
    for (uint32_t place = 0; (b = next_of(m, to, &place)) != NULL;) {
        if ((from == NULL || !budget_has_queue(from, place - 1)) &&
            !has_room(m, b, from == NULL ? to : NULL, bytes)) {
            break;
        }
    }
    return b;
}

/* The sums may be those of the command's start, which saves booking each message. */
bool budget_is_ample(const struct machine *m, const struct queue *q)
{
    const struct budget *b;

    if (m->activity.type != OP_SEND || m->level < LEVEL_EXPENDABLE) {
        return false;
    }
    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        if (b->use.bytes + b->use.unswept_bytes + SEND_CHARGE_BYTES > b->max_bytes) {
            return false;
        }
    }
    return true;
}

bool budget_admits(struct machine *m, const struct queue *from, const struct queue *to,
                   uint64_t bytes)
{
    return find_full(m, from, to, bytes) == NULL;
}

int budget_check_message(struct machine *m, struct queue *q, uint64_t bytes,
                         struct op_error *error)
{
    const struct budget *b = find_full(m, NULL, q, bytes);

    return b != NULL ? refuse_bytes(m, b, HF_E_QUEUE_FULL, error) : HF_OK;
}

void budget_reserve(struct machine *m, const struct queue *q, uint64_t bytes)
{
    struct budget *b;

    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        b->reserved_bytes += bytes;
    }
}

void budget_mark_tx(struct machine *m, bool begins)
{
    for (uint32_t place = 0; place < m->budgets.end; place++) {
        struct budget *b = m->budgets.items[place];

        if (b != NULL) {
            b->before_tx_bytes = begins ? firm_bytes(m, b) : 0;
            b->credit_bytes = 0;
        }
    }
}

void budget_credit(struct machine *m, const struct queue *q, uint64_t bytes)
{
    struct budget *b;

    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        b->credit_bytes += bytes;
    }
}

void budget_release(struct machine *m, const struct queue *q)
{
    struct budget *b;

    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        b->reserved_bytes = 0;
    }
}

bool budget_describe_fullest(struct machine *m, const struct queue *q, uint32_t *found,
                             struct op_policy_info *policy)
{
    const struct budget *fullest = NULL;
    const struct budget *b;

    budget_book(m);
    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        if (firm_bytes(m, b) > b->max_bytes - b->max_bytes / OVERDRAFT_DIVISOR &&
            (fullest == NULL || b->max_bytes + firm_bytes(m, fullest) <
                                    fullest->max_bytes + firm_bytes(m, b))) {
            fullest = b;
            *found = place - 1;
        }
    }
    if (fullest != NULL && policy != NULL) {
        *policy = (struct op_policy_info){.pattern = fullest->pattern,
                                          .override = fullest->override,
                                          .max_total_bytes = fullest->max_bytes};
        budget_describe(m, policy);
    }
    return fullest != NULL;
}

bool budget_is_nearly_used(struct machine *m, const struct queue *q)
{
    uint32_t place;

    return budget_describe_fullest(m, q, &place, NULL);
}

bool budget_is_overdrawn_with(struct machine *m, const struct queue *q,
                              struct slice name)
{
    const struct budget *b;

    budget_book(m);
    for (uint32_t place = 0; (b = next_of(m, q, &place)) != NULL;) {
        if (firm_bytes(m, b) > b->max_bytes + b->max_bytes / OVERDRAFT_DIVISOR &&
            (name.data == NULL || covers(b, name))) {
            return true;
        }
    }
    return false;
}

bool budget_is_overdrawn(struct machine *m, const struct queue *q)
{
    return budget_is_overdrawn_with(m, q, (struct slice){0});
}

bool room_find_shortage(struct machine *m, uint32_t place, struct shortage *out)
{
    for (; m->level >= LEVEL_EXPENDABLE && place < m->budgets.end; place++) {
        const struct budget *b = m->budgets.items[place];

        if (b != NULL && b->use.bytes > b->max_bytes && b->use.expendable_bytes > 0) {
            const uint64_t spared = b->max_bytes / OVERDRAFT_DIVISOR;

            *out = (struct shortage){.pattern = b->pattern,
                                     .budget = place,
                                     .bytes = b->use.bytes - b->max_bytes,
                                     .spared_bytes = spared,
                                     .is_urgent = b->use.expendable_bytes > spared};
            return true;
        }
    }
    return false;
}

void budget_shorten_error(struct machine *m, const struct queue *q, struct slot *slot)
{
    uint8_t room[BUDGET_ERROR_BYTES];

    if (slot->error_len > BUDGET_ERROR_BYTES && budget_is_overdrawn(m, q)) {
        slot_set_error(slot, error_text_shorten(slice_of(slot->error, slot->error_len),
                                                BUDGET_ERROR_BYTES, room));
    }
}

bool budget_covers_both(const struct machine *m, struct slice a, struct slice b)
{
    for (uint32_t place = 0; place < m->budgets.end; place++) {
        if (covers(m->budgets.items[place], a) && covers(m->budgets.items[place], b)) {
            return true;
        }
    }
    return false;
}

void budget_describe(const struct machine *m, struct op_policy_info *policy)
{
    const uint32_t place = find_place(&m->budgets, policy);

    if (place < m->budgets.end) {
        const struct charge *use = &m->budgets.items[place]->use;

        policy->total_bytes = use->bytes;
        policy->expendable_bytes = use->bytes - firm_bytes(m, m->budgets.items[place]);
        policy->backlog_bytes = use->backlog_bytes;
        policy->total_queues = use->queues + use->topics;
    }
}

bool budget_sums_hold(struct machine *m)
{
    budget_book(m);
    for (uint32_t place = 0; place < m->budgets.end; place++) {
        const struct budget *b = m->budgets.items[place];

        if (b != NULL) {
            const struct charge counted = count_use(m, b);

            if (memcmp(&counted, &b->use, sizeof counted) != 0 ||
                b->reserved_bytes != 0) {
                return false;
            }
        }
    }
    return true;
}
