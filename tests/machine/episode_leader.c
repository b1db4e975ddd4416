/* episode_leader.c: the commands that a leader logs by itself, for the machine and the model. */
#include "proto/check.h"
#include "raftlog/machine/frozen/skip.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/state.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

#include <stdio.h>

/* Call this with each of these commands, before the model applies it. */
static void note_command(struct episode *e, unsigned type)
{
    if (e->verbose && type != COMMAND_FIRE) {
        printf("      %s at %lld\n", command_name((uint8_t)type),
               (long long)e->rig.now_ms);
    }
    e->counts.internal[type]++;
    model_reach_begin(&e->model, type);
    model_time(&e->model, e->rig.now_ms);
}

static const struct queue *real_queue(const struct episode *e, int queue)
{
    return queue_find_number(&e->rig.machine->queues, e->model.queues[queue].number);
}

/* Whether a consumer group wants a FIRE for its place in the history. */
static bool is_group_due(struct episode *e, int queue)
{
    const struct model_queue *q = &e->model.queues[queue];

    return q->exists && q->backfill.state != BACKFILL_OUTSIDE && !q->frozen &&
           !model_timer_is_frozen(&e->model, "timers") &&
           backfill_due_ms(e->rig.machine, real_queue(e, queue)) <= e->model.now_ms;
}

/* A group copies at the end of a FIRE, so the model must follow before the next one. */
static bool fire_queue(struct episode *e, int queue)
{
    const uint32_t number = e->model.queues[queue].number;
    const uint32_t flag = e->model.saves_space ? FIRE_SAVES_SPACE : 0;
    bool has_stepped;

    do {
        const struct queue *real = real_queue(e, queue);
        const struct queue_backfill before = real->backfill;
        uint64_t fired;

        do {
            fired = rig_fire(&e->rig, number | flag);
            has_stepped = real->backfill.next_id != before.next_id ||
                          real->backfill.flags != before.flags ||
                          real->backfill.number != before.number;
        } while (fired > 0 && !has_stepped);
        model_fire(&e->model, number);
        if (!episode_catch_up(e)) {
            return false;
        }
    } while (has_stepped || is_group_due(e, queue));
    return true;
}

/* The FIRE of one group can wake another. */
static bool fire_groups(struct episode *e)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (is_group_due(e, i)) {
            if (!fire_queue(e, i)) {
                return false;
            }
            i = -1;
        }
    }
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (!model_follow_is_timely(&e->model, i)) {
            return episode_fail(e, "consumer groups");
        }
    }
    return true;
}

bool leader_fire(struct episode *e)
{
    if (e->verbose) {
        printf("      FIRE at %lld\n", (long long)e->rig.now_ms);
    }
    if (e->rig.now_ms < e->model.now_ms) {
        e->rig.now_ms = e->model.now_ms;
    }
    while (rig_fire(&e->rig, 0) > 0) { /* due or not, so that both have the time */
    }
    note_command(e, COMMAND_FIRE);
    /* Before the queues, as above: a lease that ends with its run is still one. */
    model_consumer_fire(&e->model);
    model_recur_fire(&e->model);
    model_redrive_fire(&e->model);
    if (!follow_bundles(e)) {
        return false;
    }
    for (int i = 0; i < MODEL_TOPICS; i++) {
        for (int k = 0; k < 2; k++) {
            uint32_t holder = e->model.topics[i].holder[k];
            /* Timers that wait spend a part of each FIRE that names them. */
            const bool waits =
                k == 0 && model_timers_wait(&e->model, &e->model.topics[i]);

            while (holder != 0 && rig_fire(&e->rig, holder) > 0 && !waits) {
            }
        }
        if (!e->model.topics[i].frozen && !model_timer_is_frozen(&e->model, "timers")) {
            while (e->is_search && e->model.topics[i].history != 0 &&
                   rig_fire(&e->rig, e->model.topics[i].history) > 0) {
            }
            model_history_fire(&e->model, &e->model.topics[i]);
        }
        model_held_fire(&e->model, i);
        if (!follow_bundles(e)) {
            return false;
        }
    }
    /* In one order for both: where a dead-letter queue has little room it counts who
     * comes first. */
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (e->model.queues[i].exists && !fire_queue(e, i)) {
            return false;
        }
    }
    if (!fire_groups(e)) {
        return false;
    }
    (void)rig_fire_due(&e->rig);
    model_fire(&e->model, 0);
    model_bundle_swept(&e->model);
    return episode_catch_up(e);
}

/* A leader whose disk is nearly full ends no lease. */
bool leader_fire_saving_space(struct episode *e)
{
    const int queue = model_queue_of(&e->model, draw_queue_name(e));
    bool agrees;

    if (queue < 0) {
        return true;
    }
    note_command(e, COMMAND_FIRE);
    e->model.saves_space = true;
    agrees = fire_queue(e, queue);
    e->model.saves_space = false;
    return agrees;
}

bool leader_excuse(struct episode *e)
{
    const int64_t failed_ms = e->model.now_ms - (int64_t)below(e, 5000);

    if (e->model.excuse_count < MODEL_EXCUSES) {
        rig_excuse(&e->rig, failed_ms);
        note_command(e, COMMAND_EXCUSE);
        e->model.excuses_ms[e->model.excuse_count++] = failed_ms;
    }
    return true;
}

/* A SKIP freezes its queue, or else its feature. It either stands alone, or replaces a command. */
bool leader_skip(struct episode *e)
{
    const struct slice name = draw_queue_name(e);
    const char *feature = model_features[below(e, MODEL_FEATURES)];
    struct skip skip = {.index = one_in(e, 2) ? e->rig.index + 1 : 0,
                        .subject_kind = FAILURE_OF_QUEUE};

    memcpy(skip.subject, name.data, name.len);
    (void)snprintf(skip.feature, sizeof skip.feature, "%s", feature);
    entry_reset(&e->rig.entry);
    CHECK(skip_add_to_entry(&skip, &e->rig.entry) == HF_OK);
    entry_seal(&e->rig.entry, e->rig.now_ms);
    CHECK(rig_apply_entry(&e->rig, slice_of(e->rig.entry.buffer.data,
                                            e->rig.entry.buffer.len)) == HF_OK);
    note_command(e, COMMAND_SKIP);
    model_skip(&e->model, name, slice_text(feature));
    return episode_catch_up(e);
}

void leader_set_level(struct episode *e, uint32_t level)
{
    rig_level(&e->rig, level);
    /* Frequent commits file the schedule in runs, and these are merged. */
    e->rig.commit_every = level >= 5 && e->rig.index % 2 == 0 ? 7 : 0;
    note_command(e, COMMAND_LEVEL);
    e->model.level = level;
}

static void leader_gap(struct episode *e)
{
    static const uint64_t bounds_ms[] = {2000, 60000, 7200000, 864000000};
    const int64_t length_ms = 1 + (int64_t)below(e, bounds_ms[below(e, 4)]);

    if (e->rig.now_ms < e->model.now_ms) {
        e->rig.now_ms = e->model.now_ms;
    }
    rig_gap(&e->rig, length_ms);
    note_command(e, COMMAND_GRACE);
    model_gap(&e->model, length_ms);
}

void leader_grace(struct episode *e)
{
    const int64_t until_ms = e->model.now_ms + (int64_t)below(e, 5000);

    if (e->model.level >= LEVEL_SEEN_TIME && e->model.gap_count < MODEL_GAPS &&
        one_in(e, 2)) {
        leader_gap(e);
        return;
    }
    rig_grace(&e->rig, until_ms);
    note_command(e, COMMAND_GRACE);
    model_grace(&e->model, until_ms);
}
