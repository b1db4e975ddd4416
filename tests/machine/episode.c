/* episode.c: an episode: a fresh machine and model, and commands drawn one by one,
 * compared after every one. Between commands the machine is checkpointed, killed and
 * replayed from the log, exported and imported, and scanned. */
#include "proto/check.h"
#include "raftlog/level.h"
#include "raftlog/machine/preload/plan.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_frozen.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_recovery.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

bool episode_fail(struct episode *e, const char *what)
{
    (void)snprintf(e->why, sizeof e->why, "%s: %s", what, e->model.why);
    return false;
}

static void keep_receipt(struct episode *e, struct slice queue, struct slice receipt)
{
    struct receipt_seen *r = &e->receipts[e->receipt_count++ % RECEIPTS];

    r->queue = model_queue_of(&e->model, queue);
    memcpy(r->bytes, receipt.data, RECEIPT_BYTES);
}

static void keep_receipts(struct episode *e, const struct op_request *q,
                          const struct op_reply *reply)
{
    for (uint32_t i = 0; q->op == OP_RECEIVE && i < reply->receive.count; i++) {
        keep_receipt(e, reply->receive.messages[i].queue, reply->receive.messages[i].receipt);
    }
    if (e->is_search && q->op == OP_MODIFY && q->modify.kind == MODIFY_TAKE) {
        keep_receipt(e, q->modify.queue, reply->modify.receipt);
    }
}

/* What the machine says about a refusal, behind what the model misses. */
static void explain(struct episode *e, const struct op_error *error)
{
    size_t used = strlen(e->why);

    if (error->message.len != 0) {
        (void)snprintf(e->why + used, sizeof e->why - used, " (%.*s)",
                       (int)error->message.len, (const char *)error->message.data);
    }
}

bool episode_catch_up(struct episode *e)
{
    return (model_follow_groups(&e->model) || episode_fail(e, "consumer groups")) &&
           follow_bundles(e) && compare_changed(e);
}

bool episode_judge(struct episode *e, const struct op_request *q,
                   const struct model_config *config, const struct op_reply *reply,
                   bool was_logged)
{
    /* A malformed request is not logged, and fails whatever is frozen. */
    if (was_logged && model_frozen_rejects(&e->model, q)
            ? !model_same_status(&e->model, reply->error.status, HF_E_FROZEN)
            : !model_apply(&e->model, q, config, reply)) {
        (void)episode_fail(e, op_name(q->op));
        explain(e, &reply->error);
        for (uint32_t i = 0; q->op == OP_SEND && i < reply->send.count; i++) {
            explain(e, &reply->send.results[i].error);
        }
        for (uint32_t i = 0; q->op == OP_SETTLE && i < reply->settle.count; i++) {
            explain(e, &reply->settle.results[i].error);
        }
        return false;
    }
    if (reply->error.status == HF_OK) {
        keep_receipts(e, q, reply);
    }
    return true;
}

static bool do_one(struct episode *e, struct op_request q,
                   const struct model_config *config, struct op_reply **out)
{
    struct op_reply *reply;
    struct op_error checked;
    uint64_t index = e->rig.index;
    int rc = machine_check(e->rig.machine, &q, &checked);
    /* The check knows only the time of the last entry, and a dedup id may have ended since. */
    const bool may_be_outdated = rc == HF_E_FORCE_REQUIRED &&
                                 e->model.now_ms < e->rig.now_ms &&
                                 checked.element.len > 6 &&
                                 memcmp(checked.element.data, "dedup_", 6) == 0;

    if (e->verbose) {
        printf("      %s at %lld\n", op_name(q.op), (long long)e->rig.now_ms);
    }
    model_reach_begin(&e->model, q.op);
    reply = rig_apply(&e->rig, &q);
    draw_count(&e->counts, &q, reply);
    e->counts.served += e->model.level >= LEVEL_SERVED;
    if (e->rig.index != index) { /* a request that is not logged brings no stamp */
        model_time(&e->model, e->rig.now_ms);
    }
    if (!episode_judge(e, &q, config, reply, e->rig.index != index)) {
        return false;
    }
    /* What is refused before it is proposed must be refused when it is applied. */
    if (rc != HF_OK && rc != HF_E_QUEUE_FULL && rc != HF_E_PAUSED && !may_be_outdated &&
        reply->error.status == HF_OK) {
        (void)snprintf(e->model.why, sizeof e->model.why,
                       "the check says %d (%.*s), apply does it", rc,
                       (int)checked.message.len, (const char *)checked.message.data);
        return episode_fail(e, op_name(q.op));
    }
    *out = reply;
    return episode_catch_up(e);
}

/* What an item of a transaction is by itself; the status it ends with. */
static bool do_item(struct episode *e, const struct op_tx_item *item, bool overfill,
                    int *status)
{
    struct op_request q = {.op = OP_NOOP};
    struct op_reply *reply;

    if (item->kind == TX_SEND) {
        q.op = OP_SEND;
        q.send = (struct op_send){
            .queue = item->queue, .entries = item->send, .count = 1, .overfill = overfill};
    } else if (item->kind == TX_CANCEL) {
        q.op = OP_MODIFY;
        q.modify = (struct op_modify){.queue = item->queue,
                                      .kind = MODIFY_CANCEL,
                                      .has_id = item->cancel->has_id,
                                      .id = item->cancel->id,
                                      .key = item->cancel->key,
                                      .include_ready = item->cancel->include_ready,
                                      .revoke = item->cancel->revoke,
                                      .if_version = item->cancel->if_version};
    } else {
        q.op = OP_SETTLE;
        q.settle = (struct op_settle){.queue = item->queue,
                                      .kind = (enum settle_kind)item->kind,
                                      .entries = item->settle,
                                      .count = 1};
    }
    if (!do_one(e, q, NULL, &reply)) {
        return false;
    }
    *status = item->kind == TX_SEND     ? reply->send.results[0].error.status
              : item->kind == TX_CANCEL ? reply->error.status
                                        : reply->settle.results[0].error.status;
    if (q.op == OP_MODIFY && reply->modify.more) {
        *status = HF_E_TOO_LARGE; /* A transaction cannot take a further step. */
    }
    return true;
}

/* A transaction was refused for an item: what stands before it is taken, and that item
 * alone is refused alike. */
static bool do_refused(struct episode *e, const struct op_tx *tx,
                       const struct op_error *error)
{
    uint32_t item = (uint32_t)error->item;
    const struct op_tx_item *refused = &tx->items[item];
    const bool could_join =
        refused->send != NULL &&
        model_bundle_verdict(&e->model, model_queue_of(&e->model, refused->queue),
                             refused->send) == HF_OK;
    int wanted = error->status;
    int status = HF_OK;
    struct op_request q = {.op = OP_TX};
    struct op_reply *reply;

    q.tx = *tx;
    q.tx.session = (struct slice){NULL, 0};
    q.tx.epoch = 0;
    q.tx.sequence = 0;
    q.tx.count = item;
    if (model_tx_overfills(&e->model, tx) && !model_tx_overfills(&e->model, &q.tx)) {
        /* A later ack let the sends overfill, so without it they must ask for that. */
        for (uint32_t i = 0; i < item && status == HF_OK; i++) {
            if (!do_item(e, &tx->items[i], true, &status)) {
                return false;
            }
        }
    } else if (item > 0) {
        if (!do_one(e, q, NULL, &reply)) {
            return false;
        }
        status = reply->error.status;
    }
    if (status != HF_OK) {
        (void)snprintf(e->model.why, sizeof e->model.why,
                       "refused for item %u, and what stands before it with status %d",
                       item, status);
        return episode_fail(e, "TX");
    }
    if (!do_item(e, &tx->items[item], false, &status)) {
        return false;
    }
    /* A bundle ends only after a transaction's last item, so the shorter one may have ended it. */
    if (status != wanted && !(could_join && status == HF_E_BUNDLE_ENDED)) {
        (void)snprintf(e->model.why, sizeof e->model.why,
                       "item %u is refused with status %d, alone with %d", item, wanted,
                       status);
        return episode_fail(e, "TX");
    }
    return true;
}

static void draw_for_search(struct episode *e, struct op_request *q, struct model_config *config)
{
    if (draw_aimed(e, q, config)) {
        return;
    }
    if (e->model.level >= 8 && one_in(e, 8)) {
        draw_history(e, q, config);
    } else if (e->model.level >= 6 && one_in(e, 80)) {
        q->op = OP_RECOVER;
        draw_recover(e, q);
    } else if (one_in(e, 60)) {
        (one_in(e, 2) ? draw_user : draw_recur)(e, q);
    } else {
        draw_request(e, q, config);
    }
    draw_more_fields(e, q);
}

static bool do_request(struct episode *e)
{
    struct op_request q = {.op = OP_NOOP};
    struct model_config config;
    struct op_reply *reply;
    uint32_t item;

    (e->is_search ? draw_for_search : draw_request)(e, &q, &config);
    if (e->is_search && draw_merged(e, &q)) {
        return episode_do_merged(e, &q);
    }
    if (!do_one(e, q, &config, &reply)) {
        return false;
    }
    return q.op != OP_TX || !reply->error.has_item || reply->error.status == HF_E_FROZEN ||
           model_tx_content(&e->model, &q.tx, &item) != HF_OK ||
           do_refused(e, &q.tx, &reply->error);
}

/* Right before, at, or right after the moment at which something is due; or now. */
static int64_t edge_of_time(struct episode *e)
{
    int64_t at = e->rig.now_ms;

    if (e->model.count > 0) {
        const struct model_message *msg = &e->model.messages[below(e, e->model.count)];
        int64_t due = one_in(e, 4) ? msg->expires_ms : msg->due_ms;

        due += (int64_t)below(e, 3) - 1;
        at = due > at && due < at + 600000 ? due : at;
    }
    return at;
}

static void advance(struct episode *e)
{
    uint64_t dice = below(e, 100);

    if (dice < 10) {
        e->rig.now_ms = edge_of_time(e);
    } else if (dice < 50) {
        e->rig.now_ms += (int64_t)below(e, 5);
    } else if (dice < 85) {
        e->rig.now_ms += (int64_t)below(e, 2000);
    } else if (dice < 98) {
        e->rig.now_ms += (int64_t)below(e, 60000);
    } else if (dice < 99) {
        e->rig.now_ms += (int64_t)below(e, 7200000);
    } else {
        /* A stamp in the past counts as the present. */
        e->rig.now_ms -= 50;
    }
    if (e->rig.now_ms < e->model.now_ms && one_in(e, 2)) {
        e->rig.now_ms = e->model.now_ms;
    }
}

bool episode_verify(struct episode *e)
{
    if (machine_verify(e->rig.machine, e->model.why, sizeof e->model.why) != HF_OK) {
        return episode_fail(e, "verify");
    }
    return true;
}

/* Killed: what was applied since the last checkpoint comes back from the log, exactly.
 */
bool episode_crash(struct episode *e)
{
    uint64_t before = rig_digest(&e->rig);
    uint64_t after;

    rig_reopen(&e->rig);
    rig_replay(&e->rig, &e->log);
    after = rig_digest(&e->rig);
    if (before != after) {
        (void)snprintf(e->model.why, sizeof e->model.why, "the digest differs");
        return episode_fail(e, "replay after a crash");
    }
    return true;
}

/* Out as a stream, in as a new directory, and on with that. */
bool episode_transfer(struct episode *e)
{
    uint64_t before = rig_digest(&e->rig);
    struct rig *r = &e->rig;
    char stream[300];
    char why[300] = "";
    struct export *x;
    uint64_t index;
    uint64_t term;
    int fd;

    (void)snprintf(stream, sizeof stream, "%s/stream", r->dir);
    fd = open(stream, O_RDWR | O_CREAT | O_TRUNC, 0600);
    CHECK(fd >= 0);
    CHECK(machine_export_begin(r->machine, &x) == HF_OK);
    CHECK(export_run(x, fd, NULL) == HF_OK);
    machine_export_end(r->machine, x);
    rig_close(r);
    (void)snprintf(r->state, sizeof r->state, "%s/s%u", r->dir, ++e->imports);
    CHECK(lseek(fd, 0, SEEK_SET) == 0);
    if (machine_import(fd, r->state, &index, &term, why, sizeof why) != HF_OK) {
        fprintf(stderr, "import: %s\n", why);
        abort();
    }
    close(fd);
    CHECK(index == r->index);
    rig_reopen(r);
    if (r->index != index || rig_digest(r) != before) {
        (void)snprintf(e->model.why, sizeof e->model.why, "the digest differs");
        return episode_fail(e, "export and import");
    }
    return true;
}

/* Planning a preload reads the store, and must change nothing. */
void episode_preload(struct rig *r, struct slice entry)
{
    static struct preload_plan plan = {.reads_disk = true};

    (void)rig_preload(r, &plan, entry, preload_run);
}

/* The same log on a node that asks for no answers, and commits at other times. */
bool episode_follow(struct episode *e)
{
    if (!e->has_follower) {
        rig_open_at(&e->follower, LEVEL_LOWEST);
        e->follower.follower = true;
        e->follower.commit_every = 61;
        e->follower.before_apply = episode_preload;
        e->has_follower = true;
    }
    rig_replay(&e->follower, &e->log);
    if (rig_digest(&e->follower) != rig_digest(&e->rig)) {
        (void)snprintf(e->model.why, sizeof e->model.why, "the digest differs");
        return episode_fail(e, "the same log on a follower");
    }
    return true;
}

/* Whatever a checkpoint makes durable is sound: the whole state scanned, the counters
 * held against the model, the digest against a follower. */
static bool checkpoint(struct episode *e)
{
    rig_checkpoint(&e->rig);
    return episode_verify(e) && episode_compare(e) && episode_follow(e);
}

/* Some episodes stop at the level before, so that they take its records along. */
static void raise_level(struct episode *e)
{
    uint32_t level = e->model.level == 1 && one_in(e, 2) ? LEVEL_HIGHEST - 1 : LEVEL_HIGHEST;

    /* Level 9 frees such ids with the queue's next chore, whose time the model does not know. */
    if (e->model.level < 9 && model_once_any_outdated(&e->model)) {
        level = 8;
    }
    leader_set_level(e, level);
}

static bool step(struct episode *e, uint64_t seed)
{
    uint64_t dice;

    e->random = seed;
    rig_fresh(&e->rig);
    advance(e);
    dice = below(e, 1000);
    if (dice < 120) {
        return leader_fire(e);
    }
    if (dice < 125) {
        leader_grace(e);
        return true;
    }
    if (dice < 150) {
        return episode_compare(e);
    }
    if (dice < 156) {
        return checkpoint(e);
    }
    if (dice < 158) {
        return episode_crash(e);
    }
    if (dice < 159) {
        return episode_transfer(e);
    }
    if (dice < 162) {
        return episode_verify(e);
    }
    /* Some episodes stay as the first release was. */
    if (dice < 163 || (dice < 166 && e->model.level == LEVEL_HIGHEST - 1 && !e->is_search)) {
        raise_level(e);
        return true;
    }
    if (dice < 170 && e->is_search && e->model.level >= 8) {
        return (dice < 164 ? leader_skip : dice < 167 ? leader_excuse : leader_fire_saving_space)(e);
    }
    return do_request(e);
}

struct episode *episode_open(void)
{
    struct episode *e = calloc(1, sizeof *e);

    CHECK(e != NULL);
    rig_open_at(&e->rig, LEVEL_LOWEST);
    e->rig.log = &e->log;
    model_init(&e->model);
    e->model.machine = &e->rig.machine;
    model_time(&e->model, e->rig.now_ms);
    return e;
}

struct episode *episode_open_search(uint64_t seed)
{
    struct episode *e = episode_open();

    e->is_search = true;
    e->random = seed;
    model_name_readers(&e->model);
    if (one_in(e, 4)) {
        return e;
    }
    leader_set_level(e, LEVEL_SERVED + (uint32_t)below(e, LEVEL_HIGHEST - LEVEL_SERVED + 1));
    if (one_in(e, 4)) { /* The clocks have been set back. */
        e->model.date_offset_ms = e->rig.entry.date_offset_ms = (int64_t)below(e, 10000000);
    }
    return e;
}

void episode_close(struct episode *e)
{
    if (e->has_follower) {
        rig_done(&e->follower);
    }
    rig_done(&e->rig);
    model_done(&e->model);
    op_buffer_done(&e->log);
    free(e);
}

void episode_talk(struct episode *e)
{
    e->verbose = true;
}

bool episode_step(struct episode *e, uint64_t seed)
{
    if (!step(e, mix(seed))) {
        return false;
    }
    /* Later commands could hide what a new combination has done to the indexes. A scan after
     * each would double the time of a run. */
    if (e->is_search && e->model.has_met_new) {
        e->model.has_met_new = false;
        return mix(~seed) % 8 != 0 || episode_verify(e);
    }
    return true;
}

bool episode_finish(struct episode *e)
{
    struct op_request thaw;
    struct op_reply *reply;

    rig_fresh(&e->rig);
    while (model_next_thaw(&e->model, &thaw)) {
        if (!do_one(e, thaw, NULL, &reply)) {
            return false;
        }
    }
    return episode_crash(e) && checkpoint(e);
}

const char *episode_why(const struct episode *e)
{
    return e->why;
}

const struct draw_counts *episode_counts(struct episode *e)
{
    e->counts.entries = e->rig.index;
    e->counts.reach = e->model.reach;
    return &e->counts;
}

struct slice episode_log(const struct episode *e)
{
    return slice_of(e->log.data, (uint32_t)e->log.len);
}

uint32_t episode_answer(const struct episode *e, uint64_t number)
{
    uint32_t answer;

    CHECK((number + 1) * sizeof answer <= e->rig.answers.len);
    memcpy(&answer, e->rig.answers.data + number * sizeof answer, sizeof answer);
    return answer;
}
