/* run.c: the steps of an episode. It builds entries as a leader does, fires, and checks. */
#include "tests/machine/steps/run.h"

#include "proto/check.h"
#include "raftlog/level.h"
#include "raftlog/machine/cost/steps.h"

#include <stdio.h>
#include <stdlib.h>

/* No episode has this much work, even if each FIRE or request does one record of it. */
#define ENDLESS 300000U
/* Deleted queues count until they are swept, so there can be more than there are names. */
#define DUE_MAX 64U

/* The hooks of a rig have no context. A process has one episode at a time, like its limits. */
static struct run *present;

static bool has_failed(const struct run *run)
{
    return run->episode.why[0] != '\0';
}

void run_fail(struct run *run, const char *what, int status)
{
    if (!has_failed(run)) {
        (void)snprintf(run->episode.why, sizeof run->episode.why, "%s%s%s", what,
                       status != HF_OK ? ": " : "",
                       status != HF_OK ? status_name(status) : "");
    }
}

/* ---- entries ---- */

/* Apply the first commands of an entry, and start again from a checkpoint. What the machine
 * keeps only in memory is lost then, and no result may depend on it. The rig applies the rest. */
static void restart_within(struct rig *rig, struct slice entry, uint64_t steps)
{
    const uint64_t index = rig->index + 1;

    for (uint64_t i = 0; i < steps; i++) {
        CHECK(machine_apply_step(rig->machine, index, rig->term, entry, NULL, NULL) ==
              HF_OK);
    }
    rig_checkpoint(rig);
    rig_reopen(rig);
    rig->index = index - 1;
}

static void before_entry(struct rig *rig, struct slice entry)
{
    const uint64_t dice = mix(present->habits.attributes + rig->index);
    struct entry_reader reader;

    counters_jump(present, rig);
    if (!rig->follower) {
        return;
    }
    episode_preload(rig, entry);
    CHECK(entry_peek(entry, &reader) == HF_OK);
    if (dice % (reader.count > 1 ? 40 : 1000) == 0) {
        restart_within(rig, entry, 1 + (dice >> 32) % reader.count);
    }
}

static void on_reply(struct rig *rig, uint32_t command, const struct op_reply *reply)
{
    if (rig->log == NULL) {
        return; /* The log is being replayed. */
    }
    if (present->episode.verbose) {
        printf("        %s: %s\n", op_name(reply->op),
               status_name(reply->error.status));
    }
    present->rejected = reply->error.status != HF_OK;
    draw_count(&present->episode.counts, &present->requests[command], reply);
    notes_take(present, &present->requests[command], reply);
}

static void apply_entry(struct run *run)
{
    struct rig *rig = &run->episode.rig;
    const struct op_buffer *bytes = &run->entry.buffer;
    int rc;

    if (run->entry.count == 0 || has_failed(run)) {
        entry_reset(&run->entry);
        return;
    }
    if (run->episode.verbose) {
        printf("      entry %llu at %lld\n", (unsigned long long)rig->index + 1,
               (long long)rig->now_ms);
        (void)fflush(stdout);
    }
    entry_seal(&run->entry, rig->now_ms);
    rc = rig_apply_entry(rig, slice_of(bytes->data, bytes->len));
    entry_reset(&run->entry);
    if (rc != HF_OK) {
        run_fail(run, "the store failed in an entry", rc);
        return;
    }
    notes_refresh(run);
}

static void add_command(struct run *run, uint8_t type, struct slice body)
{
    struct episode *e = &run->episode;
    const struct command command = {
        .type = type,
        .random = draw(e),
        .actor = slice_text(one_in(e, 8) ? "another" : e->rig.actor),
        .body = body};

    CHECK(entry_add(&run->entry, &command) == HF_OK);
    if (!run->gathers || run->entry.count == LIMIT_ENTRY_COMMANDS ||
        run->entry.buffer.len >= LIMIT_ENTRY_BYTES) {
        apply_entry(run);
    }
}

void run_submit(struct run *run, const struct op_request *request)
{
    struct rig *rig = &run->episode.rig;
    struct op_buffer buffer = {0};
    struct op_request decoded;
    struct op_error error;
    struct slice fields;

    if (has_failed(run)) {
        return;
    }
    if (op_encode_fields(request, &buffer) != HF_OK) {
        op_buffer_done(&buffer); /* An enlarged batch can exceed a frame. */
        return;
    }
    fields = slice_of(arena_copy(&rig->arena, buffer.data, buffer.len), buffer.len);
    CHECK(fields.data != NULL);
    op_buffer_done(&buffer);
    if (op_decode_fields(fields, request->op, &rig->arena, &decoded, &error) != HF_OK ||
        decoded.level > machine_level(rig->machine)) {
        return;
    }
    decoded.op = request->op;
    if (!op_is_logged(decoded.op)) {
        reads_answer(run, &decoded);
        return;
    }
    /* It is logged whatever the check says: the state can change after a leader's check. */
    if (machine_check(rig->machine, &decoded, &error) == HF_E_MEMORY_LOW) {
        run_fail(run, "a check exhausted its arena", HF_E_MEMORY_LOW);
    }
    run->requests[run->entry.count] = decoded;
    add_command(run, (uint8_t)decoded.op, fields);
}

/* Returns false if no request is unfinished. */
static bool continue_request(struct run *run)
{
    struct arena *arena = &run->episode.rig.arena;
    const struct slice fields = slice_of(run->unfinished.data, run->unfinished.len);
    struct op_request request;
    struct op_error error;
    int rc;

    if (fields.len == 0) {
        return false;
    }
    rc = op_decode_fields(
        slice_of(arena_copy(arena, fields.data, fields.len), fields.len),
        run->unfinished_op, arena, &request, &error);
    run->unfinished.len = 0;
    if (rc != HF_OK) {
        run_fail(run, "the cursor of a reply is rejected", rc);
        return false;
    }
    request.op = run->unfinished_op;
    run_submit(run, &request);
    return true;
}

/* ---- FIRE ---- */

struct due {
    int64_t now_ms;
    uint32_t numbers[DUE_MAX];
    uint32_t count;
};

static void collect_due(void *ctx, const struct machine_queue *q)
{
    struct due *due = ctx;

    if (q->next_due_ms <= due->now_ms && due->count < DUE_MAX) {
        due->numbers[due->count++] = q->number;
    }
}

/* Send one FIRE, mostly for one of the queues that are due. Returns false if none is. */
static bool fire(struct run *run, bool may_save_space)
{
    struct episode *e = &run->episode;
    struct due due = {.now_ms = e->rig.now_ms};
    uint8_t body[COMMAND_FIRE_BYTES(DUE_MAX)];
    const uint32_t limit =
        one_in(e, 4) ? 1 + (uint32_t)below(e, STEP(FIRE_RECORDS)) : STEP(FIRE_RECORDS);
    uint32_t first;
    uint32_t count;

    machine_each_queue(e->rig.machine, collect_due, &due);
    if (due.count == 0) {
        return false;
    }
    first = (uint32_t)below(e, due.count);
    count = one_in(e, 4) ? due.count - first : 1;
    if (may_save_space && e->model.level >= 6 && one_in(e, 16)) {
        due.numbers[first] |= FIRE_SAVES_SPACE;
    }
    if (e->verbose) {
        printf("      FIRE of %u queues from %u, limit %u\n", count, due.numbers[first],
               limit);
    }
    add_command(run, COMMAND_FIRE,
                slice_of(body, command_pack_fire(limit, due.numbers + first, count,
                                                 body, sizeof body)));
    return true;
}

/* While the clock is stopped, all work must end. */
static void drain(struct run *run)
{
    uint32_t rounds = 0;

    while (!has_failed(run) && (continue_request(run) || fire(run, false))) {
        rig_fresh(&run->episode.rig);
        if (++rounds == ENDLESS) {
            run_fail(run, "the work never ends", HF_OK);
        }
    }
}

/* ---- the leader's other commands ---- */

static void raise_level(struct run *run, uint32_t level)
{
    uint8_t body[4];

    if (run->episode.verbose) {
        printf("      LEVEL %u\n", level);
    }
    command_pack_level(level, body);
    add_command(run, COMMAND_LEVEL, slice_of(body, sizeof body));
}

static void grant_grace(struct run *run)
{
    struct episode *e = &run->episode;
    uint8_t body[8];

    command_pack_grace(e->rig.now_ms + (int64_t)below(e, LIMIT_GRACE_MS), body);
    add_command(run, COMMAND_GRACE, slice_of(body, sizeof body));
}

/* ---- steps ---- */

static void advance(struct run *run)
{
    struct episode *e = &run->episode;
    const uint64_t dice = below(e, 1000);
    struct machine_queue first;

    if (dice < 2) {
        e->rig.now_ms += (int64_t)below(e, 7200000);
    } else if (dice < 20) {
        e->rig.now_ms += (int64_t)below(e, 70000);
    } else if (dice < 60) {
        /* Go to the next deadline, so that short and long waits both end. */
        if (machine_find_queue(e->rig.machine, slice_text("q0"), &first) == HF_OK &&
            first.next_due_ms > e->rig.now_ms &&
            first.next_due_ms < e->rig.now_ms + 30000) {
            e->rig.now_ms = first.next_due_ms;
        }
    } else if (dice < 600) {
        e->rig.now_ms += (int64_t)below(e, run->habits.pace_ms + 1);
    }
}

static void send_commands(struct run *run)
{
    struct episode *e = &run->episode;
    const uint64_t dice = below(e, 1000);

    if (in_percent(e, run->habits.fire_share)) {
        (void)fire(run, true);
    }
    if (dice < 3) {
        grant_grace(run);
    } else if (dice < 6 && e->model.level < LEVEL_HIGHEST) {
        raise_level(run, one_in(e, 2) ? e->model.level + 1 : LEVEL_HIGHEST);
    } else if (dice >= 250 || !continue_request(run)) {
        requests_submit(run);
    }
}

static void prepare_commit(struct run *run)
{
    struct machine *machine = run->episode.rig.machine;

    while (machine_prepare_commit(machine) && !one_in(&run->episode, 4)) {
    }
}

static bool check_all(struct episode *e)
{
    rig_checkpoint(&e->rig);
    return episode_verify(e) && episode_follow(e);
}

bool run_step(struct episode *e, uint64_t seed)
{
    struct run *run = present;
    uint64_t dice;

    if (e->rig.index == 0) {
        raise_level(run, one_in(e, 3) ? 1 + (uint32_t)below(e, LEVEL_HIGHEST)
                                      : LEVEL_HIGHEST);
        requests_prepare(run);
    }
    e->random = mix(seed);
    rig_fresh(&e->rig);
    advance(run);
    dice = below(e, 4000);
    if (has_failed(run)) {
        return false;
    }
    if (dice < 1) {
        return episode_transfer(e);
    }
    if (dice < 4) {
        return episode_crash(e);
    }
    if (dice < 10) {
        return check_all(e);
    }
    if (dice < 40) {
        return episode_verify(e);
    }
    if (dice < 50) {
        drain(run);
    } else if (dice < 100) {
        prepare_commit(run);
    } else if (dice < 250 && run->habits.jumps) {
        counters_plan(run);
    } else if (dice < 1000) {
        reads_submit(run);
    } else {
        run->gathers = one_in(e, 5);
        do {
            send_commands(run);
        } while (run->gathers && !one_in(e, 4));
        run->gathers = false;
        apply_entry(run);
    }
    return !has_failed(run);
}

struct run *run_open(uint64_t seed, uint32_t size_divisor)
{
    struct run *run = calloc(1, sizeof *run);
    struct episode *e;

    CHECK(run != NULL);
    present = run;
    e = &run->episode;
    e->random = seed;
    rig_open_at(&e->rig, LEVEL_LOWEST);
    e->rig.log = &e->log;
    e->rig.commit_every = ONE_OF(e, 0, 0, 97, 13);
    e->rig.before_apply = before_entry;
    e->rig.on_reply = on_reply;
    rig_open_at(&e->follower, LEVEL_LOWEST);
    e->follower.config.step_size = 1; /* Each command is a step of its own. */
    rig_reopen(&e->follower);
    e->has_follower = true;
    e->follower.follower = true;
    e->follower.commit_every = 211;
    e->follower.before_apply = before_entry;
    notes_open(run);
    requests_choose_habits(run, size_divisor);
    return run;
}

bool run_finish(struct episode *e)
{
    rig_fresh(&e->rig);
    if (!episode_verify(e)) {
        return false;
    }
    drain(present);
    return !has_failed(present) && (!one_in(e, 4) || episode_crash(e)) && check_all(e);
}

void run_close(struct episode *e)
{
    op_buffer_done(&present->entry.buffer);
    op_buffer_done(&present->unfinished);
    op_buffer_done(&present->earlier_attributes);
    present = NULL;
    episode_close(e); /* It frees the run, whose first member it is. */
}
