/* redrive.c: redrives: starting, steering, their steps, looking at them. */
#include "raftlog/machine/lease/redrive.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_count.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/numbering.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/schedule/recur.h"

#include <stdio.h>

#define HEAD_BYTES 126u
#define REDRIVE_BYTES_MAX                                                              \
    (HEAD_BYTES + 2u * LIMIT_QUEUE_NAME + LIMIT_FILTER + LIMIT_REASON + LIMIT_KEY)
#define FLAG_DRY    1u
#define FLAG_TARGET 2u
#define FLAG_WHOLE  4u
#define FLAG_WAITS  8u
#define FLAG_SHORT  16u
#define MESSAGE     1000u /* in the credit */
/* A step takes at most what a rate allows in this time, so that after a pause or an
 * outage there is no burst. */
#define CREDIT_MS (2 * REDRIVE_STEP_MS)

static const uint8_t next_key = 'R';

/* What it walks through now. A whole queue: rules, what is scheduled, then the others: so
 * nothing becomes READY behind its back. Stored: never renumbered. */
enum stage { STAGE_READY = 0, STAGE_GROUPED = 1, STAGE_RULES = 2, STAGE_SCHEDULED = 3 };

struct redrive {
    uint64_t number;
    enum redrive_state state;
    bool dry_run;
    bool has_target;
    bool whole;
    bool waits;    /* The source is a consumer group that must first copy its lag. */
    bool is_short; /* That group could not copy all of it. */
    bool is_read;  /* It is no task, but a step of a dry run outside the log. */
    uint32_t source;
    uint32_t target;
    uint32_t rate;
    uint64_t limit;
    uint64_t before;
    uint64_t matched, moved, failed;
    int64_t started_ms, ended_ms, due_ms, paced_ms;
    uint64_t credit;
    enum stage stage;
    uint64_t line;       /* priority; 0 unless STAGE_READY */
    int64_t position_ms; /* STAGE_SCHEDULED: the due time */
    uint64_t id;
    uint8_t source_len, target_len, rule_len;
    uint16_t filter_len, error_len;
    uint8_t source_name[LIMIT_QUEUE_NAME];
    uint8_t target_name[LIMIT_QUEUE_NAME];
    uint8_t filter[LIMIT_FILTER];
    char error[LIMIT_REASON];
    uint8_t rule[LIMIT_KEY]; /* the last one that was looked at */
};

/* ---- records ---- */

static struct slice redrive_key(uint8_t key[8], uint64_t number)
{
    bytes_put_u64(key, number);
    return slice_of(key, 8);
}

static bool redrive_decode(struct slice key, struct slice value, struct redrive *r)
{
    const uint8_t *at = value.data;
    const uint8_t *text;
    uint32_t rest;

    if (key.len != 8 || value.len < HEAD_BYTES || at[0] != 1) {
        return false;
    }
    memset(r, 0, sizeof *r);
    r->number = bytes_get_u64(key.data);
    r->state = (enum redrive_state)at[1];
    r->dry_run = (at[2] & FLAG_DRY) != 0;
    r->has_target = (at[2] & FLAG_TARGET) != 0;
    r->whole = (at[2] & FLAG_WHOLE) != 0;
    r->waits = (at[2] & FLAG_WAITS) != 0;
    r->is_short = (at[2] & FLAG_SHORT) != 0;
    r->source = bytes_get_u32(at + 4);
    r->target = bytes_get_u32(at + 8);
    r->rate = bytes_get_u32(at + 12);
    r->limit = bytes_get_u64(at + 16);
    r->before = bytes_get_u64(at + 24);
    r->matched = bytes_get_u64(at + 32);
    r->moved = bytes_get_u64(at + 40);
    r->failed = bytes_get_u64(at + 48);
    r->started_ms = bytes_get_i64(at + 56);
    r->ended_ms = bytes_get_i64(at + 64);
    r->due_ms = bytes_get_i64(at + 72);
    r->paced_ms = bytes_get_i64(at + 80);
    r->credit = bytes_get_u64(at + 88);
    r->stage = (enum stage)at[3];
    r->line = bytes_get_u64(at + 96);
    r->position_ms = bytes_get_i64(at + 104);
    r->id = bytes_get_u64(at + 112);
    r->source_len = at[120];
    r->target_len = at[121];
    r->filter_len = bytes_get_u16(at + 122);
    r->error_len = bytes_get_u16(at + 124);
    rest = HEAD_BYTES + (uint32_t)r->source_len + r->target_len + r->filter_len +
           r->error_len;
    if (r->source_len > LIMIT_QUEUE_NAME || r->target_len > LIMIT_QUEUE_NAME ||
        r->filter_len > LIMIT_FILTER || r->error_len > LIMIT_REASON ||
        r->stage > STAGE_SCHEDULED || value.len < rest ||
        value.len - rest > (r->whole ? LIMIT_KEY : 0)) {
        return false;
    }
    r->rule_len = (uint8_t)(value.len - rest);
    text = at + HEAD_BYTES;
    memcpy(r->source_name, text, r->source_len);
    text += r->source_len;
    memcpy(r->target_name, text, r->target_len);
    text += r->target_len;
    memcpy(r->filter, text, r->filter_len);
    text += r->filter_len;
    memcpy(r->error, text, r->error_len);
    memcpy(r->rule, text + r->error_len, r->rule_len);
    return true;
}

static void redrive_store(struct machine *m, const struct redrive *r)
{
    uint8_t at[REDRIVE_BYTES_MAX] = {1, (uint8_t)r->state};
    uint8_t *text = at + HEAD_BYTES;
    uint8_t key[8];

    at[2] = (uint8_t)((r->dry_run ? FLAG_DRY : 0) | (r->has_target ? FLAG_TARGET : 0) |
                      (r->whole ? FLAG_WHOLE : 0) | (r->waits ? FLAG_WAITS : 0) |
                      (r->is_short ? FLAG_SHORT : 0));
    bytes_put_u32(at + 4, r->source);
    bytes_put_u32(at + 8, r->target);
    bytes_put_u32(at + 12, r->rate);
    bytes_put_u64(at + 16, r->limit);
    bytes_put_u64(at + 24, r->before);
    bytes_put_u64(at + 32, r->matched);
    bytes_put_u64(at + 40, r->moved);
    bytes_put_u64(at + 48, r->failed);
    bytes_put_i64(at + 56, r->started_ms);
    bytes_put_i64(at + 64, r->ended_ms);
    bytes_put_i64(at + 72, r->due_ms);
    bytes_put_i64(at + 80, r->paced_ms);
    bytes_put_u64(at + 88, r->credit);
    at[3] = (uint8_t)r->stage;
    bytes_put_u64(at + 96, r->line);
    bytes_put_i64(at + 104, r->position_ms);
    bytes_put_u64(at + 112, r->id);
    at[120] = r->source_len;
    at[121] = r->target_len;
    bytes_put_u16(at + 122, r->filter_len);
    bytes_put_u16(at + 124, r->error_len);
    memcpy(text, r->source_name, r->source_len);
    text += r->source_len;
    memcpy(text, r->target_name, r->target_len);
    text += r->target_len;
    memcpy(text, r->filter, r->filter_len);
    text += r->filter_len;
    memcpy(text, r->error, r->error_len);
    text += r->error_len;
    memcpy(text, r->rule, r->rule_len);
    text += r->rule_len;
    store_put(m->store, TREE_REDRIVE, redrive_key(key, r->number),
              slice_of(at, (size_t)(text - at)));
    if (r->state == REDRIVE_RUNNING) {
        machine_expect_chore(m, &m->redrive_due_ms, r->due_ms);
    }
}

static bool redrive_find(struct machine *m, uint64_t number, struct redrive *r)
{
    uint8_t key[8];
    struct slice value;

    /* Under 0 stands the tree's sentinel. */
    if (number == 0 ||
        !store_get(m->store, TREE_REDRIVE, redrive_key(key, number), &value)) {
        return false;
    }
    if (!redrive_decode(slice_of(key, 8), value, r)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

/* The first task of a number greater than `after`. */
static bool redrive_next(struct machine *m, uint64_t after, struct redrive *r)
{
    uint8_t from[8];
    struct slice key;
    struct slice value;

    if (after == UINT64_MAX ||
        !store_seek(m->store, TREE_REDRIVE, redrive_key(from, after + 1), &key,
                    &value)) {
        return false;
    }
    if (!redrive_decode(key, value, r)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static void expect_next(struct machine *m)
{
    struct redrive r = {.number = 0};

    m->redrive_due_ms = INT64_MAX;
    while (redrive_next(m, r.number, &r)) {
        if (r.state == REDRIVE_RUNNING && r.due_ms < m->redrive_due_ms) {
            m->redrive_due_ms = r.due_ms;
        }
    }
}

void redrive_load(struct machine *m)
{
    expect_next(m);
}

/* ---- starting and steering ---- */

/* How many there are, and the number of the oldest that ended; 0: none has. */
static uint32_t count_redrives(struct machine *m, uint64_t *ended)
{
    struct redrive r = {.number = 0};
    uint32_t count = 0;

    *ended = 0;
    while (redrive_next(m, r.number, &r)) {
        count++;
        if (r.ended_ms != 0 && *ended == 0) {
            *ended = r.number;
        }
    }
    return count;
}

/* The queues of one budget get only a share of the running redrives. */
static int check_share(struct machine *m, struct slice queue, struct op_error *error)
{
    struct redrive r = {.number = 0};
    uint32_t running = 0;
    uint32_t own = 0;

    while (m->budgets.end > 0 && redrive_next(m, r.number, &r)) {
        running += r.ended_ms == 0;
        own += r.ended_ms == 0 &&
               budget_covers_both(m, queue, slice_of(r.source_name, r.source_len));
    }
    return budget_share_has_room(own, running, LIMIT_REDRIVES)
               ? HF_OK
               : refuse(&m->arena, error, HF_E_RATE_LIMITED, "redrive",
                        "the budget of this queue has %u running redrives, which is its "
                        "share of the cluster's %u: cancel some, or wait",
                        own, LIMIT_REDRIVES);
}

int check_redrive_start(struct machine *m, const struct op_redrive_start *op,
                        struct op_error *error)
{
    uint64_t ended;
    int rc;

    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->target.data != NULL && queue_find(&m->queues, op->target) == NULL) {
        rc = refuse_queue(&m->arena, error, op->target);
        error->element = slice_text("target");
        return rc;
    }
    if (op->target.data != NULL && slice_equal(op->target, op->queue)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "target",
                      "the messages are already in this queue: specify another target");
    }
    rc = filter_check(&m->arena, op->filter, error);
    if (rc == HF_OK && STEP_REACHED(MOST_REDRIVES, count_redrives(m, &ended)) && ended == 0) {
        rc = refuse(&m->arena, error, HF_E_RATE_LIMITED, "redrive",
                    "the limit of %u running redrives is reached: cancel some, or "
                    "wait",
                    STEP(MOST_REDRIVES));
    }
    return rc == HF_OK ? check_share(m, op->queue, error) : rc;
}

static uint64_t take_number(struct machine *m)
{
    uint8_t at[8];
    struct slice value;
    uint64_t number = 1;

    if (store_get(m->store, TREE_META, slice_of(&next_key, 1), &value) &&
        value.len == 8) {
        number = bytes_get_u64(value.data);
    }
    bytes_put_u64(at, number + 1);
    store_put(m->store, TREE_META, slice_of(&next_key, 1), slice_of(at, sizeof at));
    return number;
}

/* False: the arena is full. */
static bool describe(const struct redrive *r, struct arena *arena,
                     struct op_redrive_info *out)
{
    const uint8_t *source = arena_copy(arena, r->source_name, r->source_len);
    const uint8_t *target = arena_copy(arena, r->target_name, r->target_len);
    const uint8_t *filter = arena_copy(arena, r->filter, r->filter_len);
    const char *error = arena_copy(arena, r->error, r->error_len);

    memset(out, 0, sizeof *out);
    if (source == NULL || target == NULL || filter == NULL || error == NULL) {
        return false;
    }
    out->redrive = r->number;
    out->source = slice_of(source, r->source_len);
    if (r->has_target) {
        out->target = slice_of(target, r->target_len);
    }
    if (r->filter_len != 0) {
        out->filter = slice_of(filter, r->filter_len);
    }
    out->state = r->state;
    out->dry_run = r->dry_run;
    out->whole = r->whole;
    out->matched = r->matched;
    out->moved = r->moved;
    out->failed = r->failed;
    out->rate = r->rate;
    out->limit = r->limit;
    out->started_at = r->started_ms;
    out->ended_at = r->ended_ms;
    if (r->error_len != 0) {
        out->last_error = slice_of(error, r->error_len);
    }
    return true;
}

static void answer(struct machine *m, const struct redrive *r, struct op_reply *reply)
{
    struct op_redrive_list_reply *list = &reply->redrive_list;

    list->redrives = apply_array(m, 1, sizeof *list->redrives);
    if (list->redrives != NULL && !describe(r, &m->arena, &list->redrives[0])) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    list->count = 1;
    m->chain = machine_mix(m->chain, r->number ^ ((uint64_t)r->state << 56));
}

/* The request must have passed its check. */
static void begin(struct machine *m, const struct op_redrive_start *op, struct redrive *r)
{
    *r = (struct redrive){.state = REDRIVE_RUNNING,
                          .dry_run = op->dry_run,
                          .whole = op->whole,
                          .source = queue_find(&m->queues, op->queue)->number,
                          .source_len = (uint8_t)op->queue.len,
                          .rate = op->rate,
                          .limit = op->limit,
                          .before = m->next_id,
                          .started_ms = m->now_ms,
                          .due_ms = m->now_ms,
                          .paced_ms = m->now_ms,
                          .credit = MESSAGE /* the first one at once */};
    memcpy(r->source_name, op->queue.data, op->queue.len);
    if (op->target.data != NULL) {
        r->has_target = true;
        r->target = queue_find(&m->queues, op->target)->number;
        r->target_len = (uint8_t)op->target.len;
        memcpy(r->target_name, op->target.data, op->target.len);
    }
    if (!filter_is_open(op->filter)) {
        r->filter_len = (uint16_t)op->filter.len;
        memcpy(r->filter, op->filter.data, op->filter.len);
    }
    if (r->whole) { /* a rule has no tag of its own: with a filter it stays */
        r->stage = r->filter_len != 0 ? STAGE_SCHEDULED : STAGE_RULES;
    }
}

void apply_redrive_start(struct machine *m, const struct apply *a)
{
    const struct op_redrive_start *op = &a->request->redrive_start;
    struct queue *source = queue_find(&m->queues, op->queue);
    struct redrive r;
    uint64_t ended;
    uint8_t key[8];

    if (check_redrive_start(m, op, &a->reply->error) != HF_OK) {
        return;
    }
    if (STEP_REACHED(MOST_REDRIVES, count_redrives(m, &ended))) {
        (void)store_delete(m->store, TREE_REDRIVE, redrive_key(key, ended));
    }
    const uint64_t number = take_number(m);
    const bool waits = backfill_lag(m, source) > 0;

    if (waits) {
        backfill_catch_up(m, source);
    }
    begin(m, op, &r);
    r.number = number;
    r.waits = waits;
    redrive_store(m, &r);
    answer(m, &r, a->reply);
}

static const char *state_name(enum redrive_state state)
{
    switch (state) {
    case REDRIVE_DONE:
        return "done";
    case REDRIVE_CANCELLED:
        return "cancelled";
    default:
        return "failed";
    }
}

int check_redrive_control(struct machine *m, const struct op_redrive_control *op,
                          struct op_error *error)
{
    struct redrive r;

    if (!redrive_find(m, op->redrive, &r)) {
        return refuse(&m->arena, error, HF_E_NOT_FOUND, "redrive",
                      "there is no redrive %llu, or its record has expired: list the "
                      "redrives",
                      (unsigned long long)op->redrive);
    }
    if (r.ended_ms != 0 &&
        !(op->kind == REDRIVE_CANCEL && r.state == REDRIVE_CANCELLED)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "redrive",
                      "redrive %llu is already %s: start another one",
                      (unsigned long long)op->redrive, state_name(r.state));
    }
    return HF_OK;
}

static void finish(struct machine *m, struct redrive *r, enum redrive_state state)
{
    r->state = state;
    r->ended_ms = m->now_ms;
}

/* Doing again what is done changes nothing. */
void apply_redrive_control(struct machine *m, const struct apply *a)
{
    const struct op_redrive_control *op = &a->request->redrive_control;
    struct redrive r;

    if (check_redrive_control(m, op, &a->reply->error) != HF_OK ||
        !redrive_find(m, op->redrive, &r)) {
        return;
    }
    if (op->kind == REDRIVE_PAUSE && r.state == REDRIVE_RUNNING) {
        r.state = REDRIVE_PAUSED;
        redrive_store(m, &r);
    } else if (op->kind == REDRIVE_RESUME && r.state == REDRIVE_PAUSED) {
        r.state = REDRIVE_RUNNING;
        r.due_ms = m->now_ms;
        r.paced_ms = m->now_ms;
        redrive_store(m, &r);
    } else if (op->kind == REDRIVE_CANCEL && r.ended_ms == 0) {
        finish(m, &r, REDRIVE_CANCELLED);
        redrive_store(m, &r);
    }
    answer(m, &r, a->reply);
}

/* ---- steps ---- */

static void set_error(struct redrive *r, const char *format, struct slice name)
{
    char shown[65];
    int n;

    refuse_printable(name, shown);
    n = snprintf(r->error, sizeof r->error, format, shown);
    r->error_len = n < 0                         ? 0
                   : (size_t)n < sizeof r->error ? (uint16_t)n
                                                 : (uint16_t)(sizeof r->error - 1);
}

/* Where a message goes; NULL: nowhere, and the task's last error says why. */
static struct queue *target_of(struct machine *m, struct redrive *r, uint64_t id)
{
    struct dead_letter letters[LIMIT_DEAD_LETTERS];
    uint32_t count;
    struct queue *to;

    if (r->has_target) {
        return numbering_find(m, r->target, r->started_ms);
    }
    count = dead_letter_list(m, id, letters);
    if (count == 0) {
        set_error(r, "a message was sent to %s itself: name a target",
                  slice_of(r->source_name, r->source_len));
        return NULL;
    }
    if (letters[count - 1].queue == r->source) {
        set_error(r, "a message came from %s itself: name a target",
                  slice_of(r->source_name, r->source_len));
        return NULL;
    }
    to = queue_find_number(&m->queues, letters[count - 1].queue);
    if (to == NULL || (to->flags & QUEUE_DELETED) != 0) {
        set_error(r, "queue %s, where a message came from, is deleted: name a target",
                  letters[count - 1].name);
        return NULL;
    }
    return to;
}

/* A message of the source, with its slot. */
struct next {
    enum stage stage;
    bool left_over; /* its chore, that is, of one that was purged */
    uint64_t line;  /* priority; 0 unless STAGE_READY */
    int64_t position_ms;
    uint64_t id;
    struct slice value;
};

/* Out of the source. One of a whole queue moves as it is, any other begins anew. */
static void bring(struct machine *m, const struct redrive *r, struct queue *q,
                  struct queue *to, const struct next *next, struct slot *slot)
{
    struct place place = {.state = MESSAGE_READY};

    if (next->stage == STAGE_SCHEDULED) {
        place = (struct place){.state = MESSAGE_SCHEDULED, .due_ms = next->position_ms};
    }
    place_drop(m, q, place.state);
    if (r->whole) {
        dead_letter_carry(m, q, to, next->id, slot, place);
    } else {
        dead_letter_bring(m, q, to, next->id, slot, m->now_ms);
    }
}

/* A message of the source under the cursor of its place. */
static void take(struct machine *m, struct redrive *r, struct queue *q,
                 const struct next *next, struct slot *slot)
{
    static const char *const obstacles[] = {
        [ADMIT_FROZEN] = "queue %s is frozen: redrive again when it is thawed",
        [ADMIT_PAUSED] = "queue %s is paused: redrive again when it is resumed",
        [ADMIT_TOO_LARGE] = "a message is larger than max_message_bytes of %s",
        [ADMIT_FULL] = "queue %s is full: redrive again when it has room",
        [ADMIT_OVER_BUDGET] = "the budget of %s is used up: redrive again when it has room"};
    uint64_t id = next->id;
    struct queue *to = target_of(m, r, id);
    const enum admission answer =
        to != NULL ? admit_stored(m, to, SOURCE_REDRIVE, q, id, slot) : ADMIT_YES;

    r->matched++;
    if (answer != ADMIT_YES) {
        set_error(r, obstacles[answer], slice_of(to->name, to->name_len));
        to = NULL;
    }
    if (to != NULL && r->whole && place_is_expired(m, to, slot)) {
        set_error(r, "a message is older than the retention of %s",
                  slice_of(to->name, to->name_len));
        to = NULL;
    }
    if (to != NULL && once_is_taken(m, to, id)) {
        set_error(r, "another message in %s has the same dedup id",
                  slice_of(to->name, to->name_len));
        to = NULL;
    }
    if (to == NULL) {
        r->failed++;
        return;
    }
    if (!r->dry_run) {
        bring(m, r, q, to, next, slot);
        r->moved++;
        m->chain = machine_mix(m->chain, id);
    }
}

static bool is_wanted(struct machine *m, const struct redrive *r, uint64_t id)
{
    uint8_t copy[LIMIT_TAG];
    struct slice tag;

    if (r->filter_len == 0) {
        return true;
    }
    if (message_field(m->store, id, FIELD_TAG, copy, sizeof copy, &tag) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return filter_takes(slice_of(r->filter, r->filter_len), tag);
}

static bool is_paced(const struct redrive *r)
{
    return r->rate != 0 && !r->dry_run;
}

/* What the rate allows by now. */
static void earn(struct machine *m, struct redrive *r)
{
    uint64_t most = (uint64_t)r->rate * CREDIT_MS;
    int64_t passed = m->now_ms - r->paced_ms;

    most = most < MESSAGE ? MESSAGE : most;
    /* After a second even a rate of 1 has earned all it may have. */
    passed = passed > 1000 ? 1000 : passed;
    r->credit += (uint64_t)passed * r->rate;
    r->credit = r->credit > most ? most : r->credit;
    r->paced_ms = m->now_ms;
}

static bool at_limit(const struct redrive *r)
{
    return r->limit != 0 && r->matched - r->failed >= r->limit;
}

/* The next of the source that has a group, in the order of their positions: a group may
 * be made anew meanwhile, the place of a message stays. The cursor of `ready` is on it,
 * or where nothing is when a purge left only its chore. */
static bool seek_grouped(struct machine *m, const struct redrive *r,
                         const struct queue *q, struct next *out)
{
    int64_t from_ms = r->stage == STAGE_GROUPED ? r->position_ms : 0;
    uint64_t from_id = r->stage == STAGE_GROUPED ? r->id : 0;
    uint8_t key[GROUPED_KEY_BYTES];
    struct slice found;
    struct slice chore;

    if (q->grouped == 0 || !due_first(m, q->number, LANE_CHORE, from_ms, from_id,
                                      &out->position_ms, &out->id, &chore)) {
        return false;
    }
    out->stage = STAGE_GROUPED;
    out->line = 0;
    out->left_over = chore.len != 8 || bytes_get_u64(chore.data) < q->floor_id;
    if (out->left_over) {
        return true;
    }
    if (!group_find_ready(m, q, out->id, out->position_ms, key) ||
        !store_seek(m->store, TREE_READY, slice_of(key, sizeof key), &found,
                    &out->value) ||
        !slice_equal(found, slice_of(key, sizeof key))) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static void begin_stage(struct redrive *r, enum stage stage)
{
    r->stage = stage;
    r->line = 0;
    r->position_ms = 0;
    r->id = 0;
}

static bool follows_tags(const struct machine *m, const struct redrive *r)
{
    return r->filter_len != 0 && m->level >= LEVEL_REDRIVE_BY_TAG;
}

/* The next ready message without a group. The cursor of `ready` is on it. */
static bool seek_ungrouped(struct machine *m, const struct redrive *r, const struct queue *q,
                           struct next *out)
{
    struct spot from = {
        .found = true, .priority = (uint32_t)r->line, .at = r->position_ms, .id = r->id};
    uint8_t room[READY_KEY_BYTES];
    struct slice key;

    if (follows_tags(m, r)) {
        from = tags_seek_filter(m, q->number, slice_of(r->filter, r->filter_len), &from);
    }
    if (!from.found ||
        !store_seek(m->store, TREE_READY,
                    ready_key(room, q->number, from.priority, from.at, from.id), &key,
                    &out->value) ||
        key.len != READY_KEY_BYTES || bytes_get_u32(key.data) != q->number) {
        return false;
    }
    out->line = bytes_get_u32(key.data + 4);
    out->position_ms = bytes_get_i64(key.data + 8);
    out->id = bytes_get_u64(key.data + 16);
    out->stage = STAGE_READY;
    out->left_over = false;
    return true;
}

/* The next of the source, those with groups last. */
static bool seek_next(struct machine *m, struct redrive *r, const struct queue *q,
                      struct next *out)
{
    if (r->stage == STAGE_SCHEDULED) {
        if (due_first(m, q->number, LANE_SCHEDULED, r->position_ms, r->id,
                      &out->position_ms, &out->id, &out->value)) {
            out->stage = STAGE_SCHEDULED;
            out->line = 0;
            out->left_over = false;
            return true;
        }
        begin_stage(r, STAGE_READY);
    }
    return (r->stage == STAGE_READY && seek_ungrouped(m, r, q, out)) ||
           seek_grouped(m, r, q, out);
}

/* Move the task's cursor behind a message. */
static void pass(struct redrive *r, const struct next *next)
{
    r->stage = next->stage;
    r->line = next->line;
    r->position_ms = next->position_ms;
    r->id = next->id + 1; /* ids end long before the last number */
}

/* The next rule of the source; behind the last one the messages begin. False: the task may
 * take none now. */
static bool step_rule(struct machine *m, struct redrive *r, struct queue *q)
{
    struct queue *to = numbering_find(m, r->target, r->started_ms);
    uint8_t key[LIMIT_KEY];
    uint8_t len = 0;
    int rc;

    if (!recur_after(m, q, slice_of(r->rule, r->rule_len), key, &len)) {
        begin_stage(r, STAGE_SCHEDULED);
        return true;
    }
    if (is_paced(r) && r->credit < MESSAGE) {
        return false;
    }
    memcpy(r->rule, key, len);
    r->rule_len = len;
    r->matched++;
    rc = recur_bring(m, q, to, slice_of(key, len), r->dry_run);
    if (rc != HF_OK) {
        set_error(r, rc == HF_E_IN_USE ? "the target has a rule %s already"
                                       : "the target does not take the messages of rule %s",
                  slice_of(key, len));
        r->failed++;
    } else {
        r->moved += !r->dry_run;
    }
    r->credit -= is_paced(r) ? MESSAGE : 0;
    return true;
}

/* One message of the source, from the cursor on. False: there is none, or the task may
 * take no more now; then *end says which. */
static bool step(struct machine *m, struct redrive *r, struct queue *q, uint32_t *cost,
                 bool *end)
{
    struct next next;
    struct slot slot;

    *cost = 1;
    *end = false;
    if (r->stage == STAGE_RULES && !at_limit(r)) {
        *cost = 4; /* its record, its rule and its time */
        return step_rule(m, r, q);
    }
    *end = true;
    if (at_limit(r) || !seek_next(m, r, q, &next) ||
        (!next.left_over && !place_slot(m, next.value, &slot))) {
        return false;
    }
    *end = false;
    if (is_paced(r) && r->credit < MESSAGE) {
        return false;
    }
    pass(r, &next);
    if (next.left_over) {
        return true;
    }
    if (next.stage == STAGE_READY && follows_tags(m, r)) {
        *cost += redrive_filter_cost(r->filter_len);
    }
    const bool is_purged = place_is_purged(q, next.id, &slot);
    const bool has_expired =
        !is_purged && next.stage != STAGE_SCHEDULED && place_is_expired(m, q, &slot);

    if (r->is_read && (is_purged || has_expired)) {
        return true;
    }
    if (is_purged) {
        store_drop(m->store,
                   next.stage == STAGE_SCHEDULED ? TREE_DUE : TREE_READY);
        *cost += place_sweep(m, q, next.id, &slot) / 16;
    } else if (has_expired) {
        place_drop(m, q, MESSAGE_READY);
        *cost += place_expire(m, q, next.id, &slot) / 16;
    } else if ((slot.arrival != 0 ? slot.arrival : next.id) < r->before &&
               is_wanted(m, r, next.id)) {
        take(m, r, q, &next, &slot);
        *cost += keys_cost(m, next.id, &slot);
        r->credit -= is_paced(r) ? MESSAGE : 0;
    }
    return true;
}

/* The copies of a consumer group's lag get new ids, so the redrive begins after them. */
static bool wait_for_lag(struct machine *m, struct redrive *r, const struct queue *q)
{
    if (r->waits) {
        r->is_short = backfill_is_catching_up(m, q);
        r->waits = r->is_short && !backfill_is_held_up(m, q);
        r->before = m->next_id;
    }
    return r->waits;
}

/* Returns what was spent. */
static uint32_t walk(struct machine *m, struct redrive *r, uint32_t budget)
{
    BLAME(m, r->source);
    struct queue *q = numbering_find(m, r->source, r->started_ms);
    struct queue *to = r->has_target ? numbering_find(m, r->target, r->started_ms) : NULL;
    uint32_t spent = 1;
    uint32_t cost = 0;
    bool end = false;

    if (q == NULL || (q->flags & QUEUE_DELETED) != 0) {
        set_error(r, "queue %s is deleted", slice_of(r->source_name, r->source_len));
        finish(m, r, REDRIVE_FAILED);
        return spent;
    }
    if (r->has_target && (to == NULL || (to->flags & QUEUE_DELETED) != 0)) {
        set_error(r, "queue %s is deleted", slice_of(r->target_name, r->target_len));
        finish(m, r, REDRIVE_FAILED);
        return spent;
    }
    if (queue_is_frozen(q) || (to != NULL && queue_is_frozen(to))) {
        set_error(r, "queue %s was frozen: resume the redrive when it is thawed",
                  queue_is_frozen(q) ? slice_of(q->name, q->name_len)
                                     : slice_of(to->name, to->name_len));
        r->state = REDRIVE_PAUSED;
        return spent;
    }
    if (wait_for_lag(m, r, q)) {
        r->due_ms = m->now_ms + REDRIVE_STEP_MS;
        return spent;
    }
    earn(m, r);
    while (spent < budget && step(m, r, q, &cost, &end)) {
        spent += cost;
    }
    r->due_ms = m->now_ms;
    if (end && r->is_short && !at_limit(r)) {
        set_error(r, "%s has more messages in its topic's history: repeat this when the "
                     "queue has room and the topic is not frozen",
                  slice_of(q->name, q->name_len));
        finish(m, r, REDRIVE_FAILED);
    } else if (end) {
        finish(m, r, REDRIVE_DONE);
    } else if (is_paced(r) && r->credit < MESSAGE) {
        int64_t wait = (int64_t)((MESSAGE - r->credit + r->rate - 1) / r->rate);

        r->due_ms += wait > REDRIVE_STEP_MS ? wait : REDRIVE_STEP_MS;
    }
    return spent < budget ? spent : budget;
}

uint32_t redrive_fire(struct machine *m, uint32_t budget)
{
    struct redrive r = {.number = 0};
    uint32_t spent = 0;
    uint32_t due = 0;
    uint32_t share;

    if (m->redrive_due_ms > m->now_ms || budget == 0) {
        return 0;
    }
    while (redrive_next(m, r.number, &r)) {
        due += r.state == REDRIVE_RUNNING && r.due_ms <= m->now_ms;
    }
    share = due != 0 ? budget / due : 0;
    share = share < 2 ? 2 : share; /* the step itself, and a message */
    r.number = 0;
    while (spent < budget && redrive_next(m, r.number, &r)) {
        if (r.state == REDRIVE_RUNNING && r.due_ms <= m->now_ms) {
            spent += walk(m, &r, share);
            m->chain = machine_mix(m->chain, r.number ^ r.matched << 16);
            redrive_store(m, &r);
        }
    }
    expect_next(m);
    m->chores_touched = true;
    return spent < budget ? spent : budget;
}

/* ---- a dry run without a task ---- */

/* The cursor: u8 stage, u64 before, u64 matched, u64 failed, u64 priority, i64 position, u64 id,
 * and then the key of the last rule. */
#define CURSOR_HEAD 49u

static bool resume_count(struct redrive *r, struct slice cursor)
{
    const uint8_t *at = cursor.data;

    if (cursor.len < CURSOR_HEAD || cursor.len > CURSOR_HEAD + LIMIT_KEY ||
        at[0] > (r->whole ? STAGE_SCHEDULED : STAGE_GROUPED) || bytes_get_i64(at + 33) < 0) {
        return false;
    }
    r->stage = (enum stage)at[0];
    r->before = bytes_get_u64(at + 1);
    r->matched = bytes_get_u64(at + 9);
    r->failed = bytes_get_u64(at + 17);
    r->line = bytes_get_u64(at + 25);
    r->position_ms = bytes_get_i64(at + 33);
    r->id = bytes_get_u64(at + 41);
    r->rule_len = (uint8_t)(cursor.len - CURSOR_HEAD);
    memcpy(r->rule, at + CURSOR_HEAD, r->rule_len);
    return true;
}

/* Absent if the arena is full. */
static struct slice count_cursor(const struct redrive *r, struct arena *arena)
{
    uint8_t *at = arena_get(arena, CURSOR_HEAD + r->rule_len);

    if (at == NULL) {
        return (struct slice){0};
    }
    at[0] = (uint8_t)r->stage;
    bytes_put_u64(at + 1, r->before);
    bytes_put_u64(at + 9, r->matched);
    bytes_put_u64(at + 17, r->failed);
    bytes_put_u64(at + 25, r->line);
    bytes_put_i64(at + 33, r->position_ms);
    bytes_put_u64(at + 41, r->id);
    memcpy(at + CURSOR_HEAD, r->rule, r->rule_len);
    return slice_of(at, CURSOR_HEAD + r->rule_len);
}

/* False: the cursor is not from such a count. */
static bool open_count(struct machine *m, const struct op_redrive_start *op, struct redrive *r)
{
    begin(m, op, r);
    r->is_read = true;
    return op->cursor.len == 0 || resume_count(r, op->cursor);
}

bool redrive_count(struct machine *m, const struct op_redrive_start *op, struct arena *arena,
                   struct op_reply *reply)
{
    struct op_redrive_list_reply *list = &reply->redrive_list;
    struct queue *q = queue_find(&m->queues, op->queue);
    struct redrive r;
    uint32_t spent = 0;
    uint32_t cost;
    bool end = false;

    if (op->cursor.len == 0 && backfill_lag(m, q) > 0) {
        return false;
    }
    if (!open_count(m, op, &r)) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "this cursor is not from such a dry run: start again without it");
        return true;
    }
    while (spent < STEP(FIRE_RECORDS) && step(m, &r, q, &cost, &end)) {
        spent += cost;
    }
    if (end) {
        finish(m, &r, REDRIVE_DONE);
    } else {
        list->cursor = count_cursor(&r, arena);
    }
    list->redrives = arena_get(arena, sizeof *list->redrives);
    list->count = 1;
    if (list->redrives == NULL || !describe(&r, arena, list->redrives) ||
        (!end && list->cursor.data == NULL)) {
        reply->error.status = HF_E_MEMORY_LOW;
    }
    return true;
}

/* ---- looking ---- */

static void plan_step(const struct machine *m, struct redrive *r, const struct queue *q,
                      struct redrive_step *step)
{
    uint8_t key[READY_KEY_BYTES];

    *step = (struct redrive_step){.number = r->number,
                                  .target = r->target,
                                  .messages = LIMIT_FIRE,
                                  .dry_run = r->dry_run,
                                  .filter_len = r->filter_len};
    memcpy(step->filter, r->filter, r->filter_len);
    if (is_paced(r) && r->filter_len == 0) {
        step->messages = 1 + r->rate / (MESSAGE / CREDIT_MS);
    }
    if (r->stage == STAGE_RULES || r->stage == STAGE_SCHEDULED) {
        place_ranges_add(&step->ranges, q, TREE_DUE,
                         due_key(key, q->number, LANE_SCHEDULED, r->position_ms, r->id));
        begin_stage(r, STAGE_READY);
    }
    if (r->stage == STAGE_READY && follows_tags(m, r)) {
        step->tagged_queue = q;
        step->tagged_from =
            (struct spot){.priority = (uint32_t)r->line, .at = r->position_ms, .id = r->id};
        begin_stage(r, STAGE_GROUPED);
    }
    if (r->stage == STAGE_READY) {
        place_ranges_add(&step->ranges, q, TREE_READY,
                         ready_key(key, q->number, (uint32_t)r->line, r->position_ms, r->id));
        begin_stage(r, STAGE_GROUPED);
    }
    place_ranges_add(&step->ranges, q, TREE_DUE,
                     due_key(key, q->number, LANE_CHORE, r->position_ms, r->id));
}

bool redrive_next_step(struct machine *m, int64_t now_ms, struct redrive_step *step)
{
    struct redrive r = {.number = step->number};
    const struct queue *q = NULL;

    while (q == NULL || queue_is_frozen(q) || r.state != REDRIVE_RUNNING || r.due_ms > now_ms) {
        if (m->redrive_due_ms > now_ms || !redrive_next(m, r.number, &r)) {
            return false;
        }
        q = numbering_find(m, r.source, r.started_ms);
    }
    plan_step(m, &r, q, step);
    return true;
}

bool redrive_count_step(struct machine *m, const struct op_redrive_start *op,
                        struct redrive_step *step)
{
    const struct queue *q = queue_find(&m->queues, op->queue);
    struct redrive r;

    if (!op->in_steps || q == NULL ||
        (op->target.data != NULL && queue_find(&m->queues, op->target) == NULL) ||
        !open_count(m, op, &r)) {
        return false;
    }
    plan_step(m, &r, q, step);
    return true;
}

void machine_redrive_list(struct machine *m, const struct op_redrive_list *op,
                          struct arena *arena, struct op_reply *reply)
{
    struct op_redrive_list_reply *list = &reply->redrive_list;
    struct redrive r = {.number = 0};

    list->redrives = arena_get(arena, LIMIT_REDRIVES * sizeof *list->redrives);
    if (list->redrives == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    if (op->redrive != 0 && !redrive_find(m, op->redrive, &r)) {
        (void)refuse(arena, &reply->error, HF_E_NOT_FOUND, "redrive",
                     "there is no redrive %llu, or its record has expired: list the "
                     "redrives",
                     (unsigned long long)op->redrive);
        return;
    }
    r.number = op->redrive != 0 ? op->redrive - 1 : 0;
    while (list->count < LIMIT_REDRIVES && redrive_next(m, r.number, &r) &&
           (op->redrive == 0 || r.number == op->redrive)) {
        const struct slice source = slice_of(r.source_name, r.source_len);

        if ((op->queue.data == NULL || slice_equal(op->queue, source)) &&
            (op->viewer.data == NULL ||
             (machine_rights(m, op->viewer, source, false) &
              (RIGHT_VIEW | RIGHT_RECEIVE | RIGHT_MANAGE | RIGHT_CLUSTER)) != 0)) {
            if (!describe(&r, arena, &list->redrives[list->count++])) {
                reply->error.status = HF_E_MEMORY_LOW;
                return;
            }
        }
    }
}

/* The ready messages tell where they came from. If there are more, or some that can still
 * become ready, every queue whose dead letters go to the source counts too, and every queue
 * that may have strays there (dead_count.h). */
bool machine_redrive_origins(struct machine *m, struct slice source, struct slice filter,
                             bool (*allows)(const void *ctx, struct slice queue),
                             const void *ctx)
{
    const struct queue *q = queue_reach(&m->queues, source);
    struct redrive r = {0};
    struct redrive cursor = {.stage = STAGE_READY}; /* Without a filter, each seek costs the same. */
    struct next next;
    struct slot slot;
    uint32_t seen = 0;
    struct arena no_text; /* No command runs, so nothing would reset the machine's arena. */

    arena_init(&no_text, 0);
    if (q == NULL ||
        filter_check(&no_text, filter, &(struct op_error){0}) != HF_OK) {
        return true; /* machine_check rejects it */
    }
    r.source = q->number;
    if (!filter_is_open(filter)) {
        r.filter_len = (uint16_t)filter.len;
        memcpy(r.filter, filter.data, filter.len);
    }
    for (; !STEP_REACHED(ORIGINS_SEARCHED, seen) && seek_next(m, &cursor, q, &next); seen++) {
        const struct queue *to = NULL;

        pass(&cursor, &next);
        if (!next.left_over && place_slot(m, next.value, &slot) &&
            !place_is_purged(q, next.id, &slot) && is_wanted(m, &r, next.id)) {
            to = target_of(m, &r, next.id);
        }
        if (to != NULL && !allows(ctx, slice_of(to->name, to->name_len))) {
            return false;
        }
    }
    if (seen < STEP(ORIGINS_SEARCHED) && q->leased + q->scheduled + q->parked == 0) {
        return true;
    }
    for (uint32_t i = 0; i < m->queues.count; i++) {
        const struct queue *from = m->queues.all[i];

        if ((from->flags & QUEUE_DELETED) == 0 &&
            (slice_equal(queue_config_text(&from->config, QUEUE_dead_letter), source) ||
             dead_count_may_have_strays(q, from)) &&
            !allows(ctx, slice_of(from->name, from->name_len))) {
            return false;
        }
    }
    return true;
}

/* ---- checking ---- */

int redrive_verify(struct machine *m, char *why, size_t size)
{
    struct redrive r = {.number = 0};
    struct slice value;
    uint64_t next = 1;
    uint32_t count = 0;

    if (store_get(m->store, TREE_META, slice_of(&next_key, 1), &value)) {
        next = bytes_get_u64(value.data);
    }
    while (redrive_next(m, r.number, &r)) {
        count++;
        if (r.number >= next || r.moved + r.failed > r.matched ||
            (!r.dry_run && r.moved + r.failed != r.matched) ||
            (r.dry_run && r.moved != 0) ||
            (r.ended_ms != 0) != (r.state > REDRIVE_PAUSED)) {
            (void)snprintf(why, size, "redrive %llu: its counts do not add up",
                           (unsigned long long)r.number);
            return HF_E_CORRUPT;
        }
        if (r.state == REDRIVE_RUNNING && r.due_ms < m->redrive_due_ms) {
            (void)snprintf(why, size, "redrive %llu is due before the bound",
                           (unsigned long long)r.number);
            return HF_E_CORRUPT;
        }
    }
    if (store_status(m->store) != HF_OK || count > STEP(MOST_REDRIVES)) {
        (void)snprintf(why, size, "redrives: %u are stored, or one is damaged", count);
        return HF_E_CORRUPT;
    }
    return HF_OK;
}
