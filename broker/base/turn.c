/* turn.c: see turn.h. */
#include "broker/base/turn.h"

#include "proto/check.h"

void turn_init(struct turn *t, uint64_t (*clock_ns)(void))
{
    *t = (struct turn){.clock_ns = clock_ns, .lane_ns = TURN_ENDLESS};
    for (enum turn_lane lane = 0; lane < TURN_LANES; lane++) {
        TAILQ_INIT(&t->lanes[lane].line);
    }
}

/* ---- time ---- */

static void measure(struct turn *t)
{
    const uint64_t now_ns = t->clock_ns();

    t->lanes[t->current].used_ns += now_ns - t->now_ns;
    t->now_ns = now_ns;
    t->unmeasured = 0;
}

enum turn_lane turn_switch(struct turn *t, enum turn_lane lane)
{
    const enum turn_lane previous = t->current;

    if (lane != previous) {
        measure(t);
        t->current = lane;
    }
    return previous;
}

void turn_count(struct turn *t, size_t bytes)
{
    t->unmeasured += TURN_STEP_BYTES + bytes;
    if (t->unmeasured >= TURN_COSTLY) {
        measure(t);
    }
}

void turn_prepay(struct turn *t, uint64_t ns)
{
    t->lanes[t->current].used_ns += ns;
}

/* ---- lines ---- */

void turn_wait(struct turn *t, enum turn_lane lane, struct turn_waiter *w)
{
    CHECK(lane != TURN_NO_LANE && w->go_on != NULL && !turn_waits(w));

    w->lane = lane;
    TAILQ_INSERT_TAIL(&t->lanes[lane].line, w, in_line);
    t->lanes[lane].waiting++;
    t->waiting++;
}

void turn_put_first(struct turn *t, struct turn_waiter *w)
{
    CHECK(turn_waits(w));

    TAILQ_REMOVE(&t->lanes[w->lane].line, w, in_line);
    TAILQ_INSERT_HEAD(&t->lanes[w->lane].line, w, in_line);
}

void turn_cancel(struct turn *t, struct turn_waiter *w)
{
    if (turn_waits(w)) {
        TAILQ_REMOVE(&t->lanes[w->lane].line, w, in_line);
        t->lanes[w->lane].waiting--;
        t->waiting--;
        w->lane = TURN_NO_LANE;
    }
}

bool turn_take(struct turn *t, enum turn_lane lane, struct turn_waiter *w)
{
    if (turn_waits(w)) {
        return false;
    }
    if (t->serving == lane ? t->lanes[lane].used_ns < t->slice_end_ns
                           : t->lanes[lane].waiting == 0 && turn_has_time(t, lane)) {
        return true;
    }
    t->postponed++;
    turn_wait(t, lane, w);
    return false;
}

/* ---- turns ---- */

static bool reads_rest(struct turn *t, bool backlog)
{
    if (!backlog || turn_has_time(t, TURN_READS)) {
        return false;
    }
    measure(t);
    if (t->rest_end_ns == 0) {
        t->rest_end_ns = t->now_ns + t->lanes[TURN_READS].used_ns;
    }
    return t->now_ns < t->rest_end_ns;
}

void turn_begin(struct turn *t, bool backlog)
{
    const bool resting = reads_rest(t, backlog);

    CHECK(t->current == TURN_NO_LANE);

    for (enum turn_lane lane = 0; lane < TURN_LANES; lane++) {
        t->lanes[lane].used_ns = 0;
    }
    if (resting) {
        t->lanes[TURN_READS].used_ns = t->lane_ns;
    } else {
        t->rest_end_ns = 0;
    }
}

/* The first in line goes on even if others have used up the time, so no line starves. */
static void serve_lane(struct turn *t, enum turn_lane lane)
{
    const enum turn_lane previous = turn_switch(t, lane);
    const uint64_t slice_ns = t->lane_ns / t->lanes[lane].waiting + 1;

    t->serving = lane;
    do {
        struct turn_waiter *w = TAILQ_FIRST(&t->lanes[lane].line);
        const uint64_t end_ns = t->lanes[lane].used_ns + slice_ns;

        t->slice_end_ns =
            turn_has_time(t, lane) && end_ns > t->lane_ns ? t->lane_ns : end_ns;
        turn_cancel(t, w);
        w->go_on(w);
        measure(t);
    } while (t->lanes[lane].waiting > 0 && turn_has_time(t, lane));
    t->serving = TURN_NO_LANE;
    (void)turn_switch(t, previous);
}

void turn_serve(struct turn *t)
{
    for (enum turn_lane lane = 0; lane < TURN_LANES && t->waiting > 0; lane++) {
        if (t->lanes[lane].waiting > 0 && (lane != TURN_READS || t->rest_end_ns == 0)) {
            serve_lane(t, lane);
        }
    }
}
