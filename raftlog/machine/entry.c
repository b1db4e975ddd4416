/* entry.c: apply a log entry: decode each command, pass it to its function, and report its
 * outcome.
 *
 * An entry is applied in steps (cost.h), and nearly always in one. A step ends between two
 * commands, where the state is as consistent as between two entries. Nodes end their steps at
 * different commands, and no result depends on that.
 *
 * A node that is short of disk space can take a checkpoint between two steps, so that it can use
 * the pages again which the earlier commands have freed. The checkpoint records how many commands
 * are applied, and after a start the entry continues with the next one. */
#include "proto/check.h"
#include "proto/planted.h"
#include "raftlog/level.h"
#include "raftlog/machine/admission/expendable.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/bundle/final_job.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/cancel_attempt.h"
#include "raftlog/machine/lease/attempt.h"
#include "raftlog/machine/merged.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/preload/prefetch.h"
#include "raftlog/machine/frozen/skip.h"
#include "raftlog/machine/cost/steps.h"

/* A command that cannot be decoded: the leader had checked it, so a later version wrote
 * it. Skipping it would fork the replicas. */
static void stop_at_command(struct machine *m)
{
    store_fail(m->store, HF_E_VERSION_UNSUPPORTED);
}

static void apply_fire_command(struct machine *m, const struct command *c,
                               struct op_reply *reply, struct cost *worst)
{
    uint32_t capacity = c->body.len / 4 + 1;
    uint32_t *queues = apply_array(m, capacity, sizeof *queues);
    uint32_t count;
    uint32_t limit;

    if (queues == NULL) {
        return; /* apply_array has failed the store. */
    }
    if (command_unpack_fire(c->body, &limit, queues, capacity, &count) != HF_OK) {
        stop_at_command(m);
        return;
    }
    *worst = worst_case_of_fire(limit, count);
    reply->count.count = apply_fire(m, limit, queues, count);
}

static void apply_grace_command(struct machine *m, const struct command *c)
{
    int64_t until_ms;
    int64_t gap_ms;

    if (command_unpack_grace(c->body, &until_ms, &gap_ms) != HF_OK) {
        stop_at_command(m);
        return;
    }
    if (until_ms > m->grace_ms) {
        m->grace_ms = until_ms;
    }
    seen_time_apply_gap(m, gap_ms);
}

/* The level never falls. A repeat has no effect, since two leaders may have proposed the same
 * level. */
void machine_raise_level(struct machine *m, uint32_t level)
{
    if (level > m->level) {
        cancel_attempt_on_level(m, level);
        expendable_on_level(m, level);
        date_offset_on_level(m, level);
        m->level = level;
        machine_choose_layout(m);
        age_touch_queues(m);
        returned_touch_queues(m);
    }
}

static void apply_level_command(struct machine *m, const struct command *c)
{
    uint32_t level;

    if (command_unpack_level(c->body, &level) != HF_OK || level > LEVEL_HIGHEST) {
        stop_at_command(m);
    } else {
        machine_raise_level(m, level);
    }
}

/* A NOOP goes through the log, and changes nothing. */
int check_noop(struct machine *m, const struct op_noop *op, struct op_error *error)
{
    (void)m;
    (void)op;
    (void)error;
    return HF_OK;
}

void apply_noop(struct machine *m, const struct apply *a)
{
    (void)m;
    (void)a;
}

static bool apply_request(struct machine *m, const struct apply *a)
{
    switch (a->request->op) {
#define X(name, member, ...)                                                           \
    case OP_##name:                                                                    \
        apply_##member(m, a);                                                          \
        return true;
        COMMAND_MAP(X)
#undef X
    default:
        return false;
    }
}

/* Whether the request names a queue or topic that does not exist yet. */
static bool creates_its_target(struct machine *m, const struct op_request *request)
{
    if (request->op == OP_QUEUE_CREATE) {
        return queue_find(&m->queues, request->queue_create.queue) == NULL;
    }
    return request->op == OP_TOPIC_CREATE &&
           queue_name_valid(request->topic_create.topic) &&
           !store_get(m->store, TREE_TOPIC, request->topic_create.topic,
                      &(struct slice){0});
}

/* The answer must be known beforehand, because a delete removes the record that gives it. */
static bool deletes_frozen_target(struct machine *m, const struct op_request *request)
{
    struct frozen_record record;

    if (request->op == OP_QUEUE_DELETE) {
        return frozen_find(m, FROZEN_QUEUE, request->queue_delete.queue, &record);
    }
    return request->op == OP_TOPIC_DELETE &&
           frozen_find(m, FROZEN_TOPIC, request->topic_delete.topic, &record);
}

/* A command that is being applied. */
struct applying {
    struct command command;
    uint32_t number; /* within its entry */
    struct op_request
        request; /* the decoded command, or the present one of its merged requests */
    uint32_t requests_left; /* the merged requests behind that one */
    machine_outcome_fn outcome;
    void *ctx;
};

/* Returns false if the command is a client's request. */
static bool apply_own_command(struct machine *m, const struct command *c,
                              struct op_reply *reply, struct cost *worst)
{
    switch (c->type) {
    case COMMAND_FIRE:
        apply_fire_command(m, c, reply, worst);
        return true;
    case COMMAND_GRACE:
        *worst = worst_case_of_setting();
        apply_grace_command(m, c);
        return true;
    case COMMAND_LEVEL:
        *worst = worst_case_of_setting();
        apply_level_command(m, c);
        return true;
    case COMMAND_EXCUSE:
        if (!excuse_apply(m, c->body, worst)) {
            stop_at_command(m);
        }
        return true;
    case COMMAND_SKIP:
        skip_apply(m, c->body, worst);
        return true;
    default:
        return false;
    }
}

/* Prepare the work that the requests of a merged command share. */
static void begin_merged(struct machine *m, const struct op_request *request)
{
    const struct queue *q = request->op == OP_RECEIVE
                                ? queue_find(&m->queues, request->receive.queues[0])
                                : NULL;
    const struct arena decoded = m->arena;

    /* The arena is reset after each request, so the decoded command moves out of its way. */
    m->arena = m->merged_arena;
    m->merged_arena = decoded;
    arena_reset(&m->arena);
    session_defer_writes(m, true);
    if (q != NULL) {
        attempt_prefetch(m, q->number, request->receive.merged_attempts);
    }
}

/* Decode the first request of the command. False: the store has failed. */
static bool decode_command(struct machine *m, struct applying *c,
                           struct op_error *error)
{
    const enum op_code op = (enum op_code)c->command.type;
    int rc = HF_E_UNSUPPORTED;

    if (op_name(op) != NULL && op_is_logged(op)) {
        rc = op_decode_logged(c->command.body, op, m->level, &m->arena, &c->request,
                              error);
    }
    if (rc == HF_E_MEMORY_LOW) {
        store_fail(m->store, rc);
        return false;
    }
    if (rc != HF_OK) {
        stop_at_command(m);
        return false;
    }
    c->requests_left = merged_count(&c->request) - 1;
    if (c->requests_left > 0) {
        begin_merged(m, &c->request);
    }
    merged_first(&c->request);
    return true;
}

/* Apply the command, or the next of its merged requests. Sets `worst` to the worst case of that,
 * unless the store fails. Returns false if the command has not begun, because it needs another step
 * of preparation. */
static bool apply_command(struct machine *m, struct applying *c, struct op_reply *reply,
                          struct cost *worst)
{
    const struct op_request *request = &c->request;
    const struct apply a = {.command = &c->command,
                            .request = request,
                            .reply = reply,
                            .wanted = c->outcome != NULL};

    if (c->requests_left > 0) {
        c->requests_left--;
        merged_next(&c->request);
    } else if (apply_own_command(m, &c->command, reply, worst) ||
               !decode_command(m, c, &reply->error)) {
        return true;
    }
    reply->op = request->op;
    m->activity.request = request;
    m->activity.has_nothing_to_freeze =
        creates_its_target(m, request) || deletes_frozen_target(m, request);
    *worst = worst_case_of_request(request);
    if (frozen_check(m, request, &m->arena, &reply->error) != HF_OK) {
        return true;
    }
    if (!match_ahead_step(m, request)) {
        return false;
    }
    if (request->op == OP_TX) {
        reserve_begin_tx(m, &request->tx);
    }
    if (!apply_request(m, &a)) {
        store_fail(m->store, HF_E_VERSION_UNSUPPORTED);
    } else if (reply->error.status == HF_E_MEMORY_LOW) {
        /* Other nodes may have had enough memory, so this outcome could differ from theirs, and
         * the node must stop. */
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    if (m->reserve_tx.acks) {
        reserve_end_tx(m);
    }
    match_ahead_forget(&m->match_ahead);
    return true;
}

/* Call apply_command, report the outcome, and add the size of the cost to *size. Returns what
 * apply_command has returned. */
static bool apply_and_report(struct machine *m, struct applying *c, uint64_t *size)
{
    const struct op_request *decoded;
    struct cost_meter meter;
    struct op_reply reply;
    struct cost worst = {0};
    struct cost cost;
    bool has_begun;

    memset(&reply, 0, sizeof reply);
    cost_begin(m, &meter);
    m->activity = (struct activity){.in_entry = true,
                                    .in_command = true,
                                    .type = c->command.type,
                                    .meter = &meter,
                                    .worst = &worst};
    has_begun = apply_command(m, c, &reply, &worst);
    if (c->requests_left == 0) {
        session_defer_writes(m, false);
    }
    if (m->complete_count > 0) {
        cost_add(&worst, &(struct cost){.reads = 1}, m->complete_count);
        final_job_after_command(m);
    }
    budget_book(m);
    decoded = m->activity.request;
    m->activity = (struct activity){.in_entry = true};
    if (!has_begun || store_status(m->store) != HF_OK) {
        return has_begun;
    }
    cost = cost_end(m, &meter, c->command.type, worst);
    *size += cost_size(&cost);
    m->chain = machine_mix(m->chain,
                           ((uint64_t)reply.op << 32) ^ (uint64_t)-reply.error.status);
    if (c->outcome != NULL) {
        reply.has_next = c->requests_left > 0;
        reply.stamp.term = m->term;
        reply.stamp.index = m->applied;
        reply.stamp.cluster_ms = m->now_ms;
        /* Only this node responds, so a failure in that is none of the command. */
        m->activity.type = c->command.type;
        m->activity.request = decoded;
        c->outcome(c->ctx, c->number, &reply);
        m->activity = (struct activity){.in_entry = true};
    }
    return true;
}

/* Apply the next command of the entry, report its outcomes, and return the size of its cost. */
static uint64_t apply_next(struct machine *m, struct entry_reader *reader,
                           machine_outcome_fn outcome, void *ctx)
{
    const struct entry_reader before = *reader;
    struct applying c; /* The large request is filled when it is decoded. */
    uint64_t size = 0;
    bool has_begun;
    int rc = entry_next(reader, &c.command);

    c.number = m->commands_begun++;
    c.requests_left = 0;
    c.outcome = outcome;
    c.ctx = ctx;
    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return 0;
    }
    do {
        has_begun = apply_and_report(m, &c, &size);
        arena_reset(&m->arena);
    } while (c.requests_left > 0 && store_status(m->store) == HF_OK);
    if (!has_begun) {
        *reader = before;
        m->commands_begun = c.number;
        return m->step_size;
    }
    return size;
}

/* Open the entry at the first command that is not applied yet. */
static int open_rest(const struct machine *m, struct slice entry,
                     struct entry_reader *reader)
{
    int rc = entry_open(entry, reader);

    if (rc == HF_OK && m->commands_begun >= reader->count) {
        return HF_E_CORRUPT;
    }
    for (uint32_t i = 0; i < m->commands_begun && rc == HF_OK; i++) {
        struct command applied;

        rc = entry_next(reader, &applied);
    }
    return rc;
}

static void apply_commands(struct machine *m, struct slice entry,
                           machine_outcome_fn outcome, void *ctx)
{
    struct entry_reader reader;
    struct prefetch prefetch;
    uint64_t size = 0;
    int rc = open_rest(m, entry, &reader);

    if (rc != HF_OK) {
        store_fail(m->store, rc);
        return;
    }
    if (reader.stamp_ms > m->now_ms) {
        m->now_ms = reader.stamp_ms;
    }
    date_offset_apply(m, reader.date_offset_ms);
    if (PLANTED(clock_in_apply)) {
        m->now_ms += planted_wall_ms() % 2;
    }
    prefetch_begin(&prefetch, &m->queues, &reader);
    while (reader.count > 0 && size < m->step_size && store_status(m->store) == HF_OK) {
        prefetch_step(&prefetch, &m->queues);
        size += apply_next(m, &reader, outcome, ctx);
    }
    m->between_steps = reader.count > 0 && store_status(m->store) == HF_OK;
}

static void begin_entry(struct machine *m, uint64_t index, uint64_t term)
{
    m->applied = index;
    m->term_before = m->term;
    m->term = term;
    m->commands_begun = 0;
    m->allowance_used = 0;
    match_ahead_forget(&m->match_ahead);
    m->chain = machine_mix(m->chain, index);
}

int machine_apply_step(struct machine *m, uint64_t index, uint64_t term,
                       struct slice entry, machine_outcome_fn outcome, void *ctx)
{
    struct machine *watched;
    int rc;

    if (store_status(m->store) != HF_OK) {
        return store_status(m->store);
    }
    if (index <= machine_applied(m) && !PLANTED(apply_again)) {
        return HF_OK;
    }
    CHECK(index == machine_applied(m) + 1 || PLANTED(apply_again));
    if (m->between_steps) {
        store_expect(m->store, term == m->term && entry.len != 0);
        m->between_steps = false;
    } else {
        begin_entry(m, index, term);
    }
    watched = activity_watch(m);
    m->activity.in_entry = true;
    m->dirty = true;
    if (entry.len != 0) {
        apply_commands(m, entry, outcome, ctx);
    }
    /* One command can change every queue. Later steps and the next commit write the rest. */
    if (STEP_HIT(DIRTY_QUEUES, queue_table_dirty(&m->queues) > STEP(DIRTY_QUEUES))) {
        queue_table_flush_some(&m->queues, m->store, STEP(FLUSH_QUEUES));
    }
    if (m->queues.out_of_memory) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    rc = store_trim(m->store);
    m->activity.in_entry = false;
    (void)activity_watch(watched);
    return rc;
}

int machine_apply(struct machine *m, uint64_t index, uint64_t term, struct slice entry,
                  machine_outcome_fn outcome, void *ctx)
{
    int rc;

    do {
        rc = machine_apply_step(m, index, term, entry, outcome, ctx);
    } while (rc == HF_OK && machine_applied(m) < index);
    return rc;
}

bool machine_is_in_entry(const struct machine *m)
{
    return m->between_steps;
}

void machine_abandon_entry(struct machine *m)
{
    if (m->between_steps) {
        m->applied--;
        m->term = m->term_before;
        m->between_steps = false;
        m->dirty = true;
    }
}
