/* share.c: see share.h. */
#include "broker/daemon/request/share.h"

#include "proto/check.h"

#define RECORD_BYTES (LIMIT_ENTRY_BYTES / LIMIT_ENTRY_RECORDS)
/* A delivered body is copied once, on one node. Its lower weight also lets consumers keep up
 * with producers. */
#define DELIVERED_CHEAPER 4u
#define COMMAND_WEIGHT    2u /* what any command costs beyond its records */
#define LIGHT_MIN         64u /* a load up to this is light among any number of accounts */
#define LIGHT_MAX         LIMIT_ENTRY_RECORDS
/* The most that an account can owe, which is about the weight of the heaviest command. */
#define DEBT_MAX ((int64_t)LIMIT_COPIES)
/* The largest modest load: one full batch of small messages, and a little more. */
#define MODEST_MAX 320u
/* The most that one unit of weight adds to the state: a copy with eight long keys and a group. */
#define GROWTH_BYTES_PER_WEIGHT 4096u
/* The heavy and the light load may each take one of this many parts of the space that is left. The
 * rest is for the command that exceeds the window, and for the log. */
#define SPACE_PARTS 4u

/* The window aims at a latency of this many floors, plus a slack. A busy disk makes a command
 * wait for two syncs. The third floor and the slack keep the leader, the followers and the disks
 * working at the same time. */
#define TARGET_FLOORS  3
#define TIGHT_SLACK_US 1500
#define LOOSE_SLACK_US 30000
#define WINDOW_DAMPING 4 /* one round changes the window by at most a quarter */

#define PROBE_ROUNDS  2u
#define PERIOD_MIN_US 2000000
/* A period lasts at least this many floors, so that probes take less than 1 % of the time. */
#define PERIOD_FLOORS 300
/* A command that takes longer has met a stall, and says nothing about the floor. */
#define FLOOR_MAX_US 100000

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static int64_t shorter(int64_t a_us, int64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

void share_init(struct share *s, int64_t (*now_us)(void))
{
    *s = (struct share){.now_us = now_us,
                        .window_max = SHARE_WINDOW_MAX,
                        .load_max = UINT64_MAX,
                        .window = SHARE_WINDOW_LOOSE,
                        .period = 2,
                        .floor_us = {FLOOR_MAX_US, FLOOR_MAX_US}};
}

/* ---- lines ---- */

static void line_join(struct share *s, struct share_line *line, struct share_account *a,
                      uint32_t frame_bytes, bool in_front)
{
    CHECK(a->line == NULL);

    a->line = line;
    a->prev = in_front ? NULL : line->last;
    a->next = in_front ? line->first : NULL;
    *(a->prev != NULL ? &a->prev->next : &line->first) = a;
    *(a->next != NULL ? &a->next->prev : &line->last) = a;
    a->large_bytes = frame_bytes > SHARE_SMALL_BYTES ? frame_bytes : 0;
    line->large_bytes += a->large_bytes;
    s->waiting++;
    if (a->silent_us == 0) {
        a->silent_us = s->now_us();
    }
}

static struct share_account *line_leave(struct share *s, struct share_account *a)
{
    struct share_line *line = a->line;

    *(a->prev != NULL ? &a->prev->next : &line->first) = a->next;
    *(a->next != NULL ? &a->next->prev : &line->last) = a->prev;
    line->large_bytes -= a->large_bytes;
    a->line = NULL;
    s->waiting--;
    return a;
}

/* ---- the window ---- */

static int64_t floor_us(const struct share *s)
{
    return shorter(s->floor_us[0], s->floor_us[1]);
}

static bool is_tight(const struct share *s)
{
    return s->modest[0] + s->modest[1] > 0;
}

static void window_adjust(struct share *s, int64_t took_us)
{
    int64_t least = is_tight(s) ? SHARE_WINDOW_MIN : SHARE_WINDOW_LOOSE;
    int64_t target_us =
        TARGET_FLOORS * floor_us(s) + (is_tight(s) ? TIGHT_SLACK_US : LOOSE_SLACK_US);
    int64_t longer_us = took_us > target_us ? took_us : target_us;
    int64_t window = s->window;

    if (took_us > target_us || s->limiting) {
        window += window * (target_us - took_us) / longer_us / WINDOW_DAMPING;
    }
    window = window > least ? window : least;
    s->window = window < s->window_max ? (uint32_t)window : s->window_max;
}

/* The timed command was applied. */
static void round_end(struct share *s)
{
    int64_t now_us = s->now_us();
    int64_t took_us = now_us - s->timed_us;
    int64_t age_us = now_us - s->period_us;

    s->floor_us[0] = shorter(s->floor_us[0], took_us);
    if (s->probe_rounds > 0) {
        s->probe_rounds--;
    } else if (age_us > PERIOD_MIN_US && age_us > PERIOD_FLOORS * floor_us(s)) {
        s->period++;
        s->period_us = now_us;
        s->modest[1] = s->modest[0];
        s->modest[0] = 0;
        s->peak[1] = s->peak[0];
        s->peak[0] = 0;
        s->floor_us[1] = s->floor_us[0];
        s->floor_us[0] = FLOOR_MAX_US;
        s->probe_rounds = s->limiting ? PROBE_ROUNDS : 0;
    } else {
        window_adjust(s, took_us);
    }
    s->limiting = s->for_log.first != NULL;
}

void share_set_space(struct share *s, uint64_t left_bytes)
{
    s->load_max =
        larger(left_bytes / SPACE_PARTS / GROWTH_BYTES_PER_WEIGHT, SHARE_WINDOW_MIN);
}

static bool window_has_room(const struct share *s)
{
    return s->heavy_load < (s->probe_rounds > 0 ? 1 : s->window) &&
           s->heavy_load < s->load_max;
}

/* ---- commands ---- */

uint32_t share_weight(uint32_t records, size_t bytes)
{
    return COMMAND_WEIGHT + (uint32_t)larger(records, bytes / RECORD_BYTES);
}

uint32_t share_claim_weight(const struct share_account *a, uint32_t count)
{
    uint64_t each = a != NULL ? a->message_bytes : 0;
    uint64_t most = larger(each, LIMIT_BATCH_BYTES);

    return share_weight(count, (count * each < most ? count * each : most) /
                                   DELIVERED_CHEAPER);
}

/* Whether the account stays light with this further weight. Above LIGHT_MIN, a light load is at
 * most half of an equal share of the window. */
static bool is_light(const struct share *s, const struct share_account *a,
                     uint64_t weight)
{
    uint64_t load = a->load + weight;
    uint64_t accounts = s->loaded + s->waiting + (a->load == 0);

    return s->light_load < larger(s->window, SHARE_WINDOW_LOOSE) &&
           s->light_load < s->load_max && load <= LIGHT_MAX &&
           (load <= LIGHT_MIN || 2 * load * accounts <= s->window);
}

/* Decide whether this account is modest, which makes the window tight. An account that was
 * counted as modest and turns out to be busy is no longer counted. */
static void count_modest(struct share *s, struct share_account *a)
{
    bool busy;

    s->peak[0] = larger(s->peak[0], a->load);
    if (s->heavy_load == 0 && a->load <= MODEST_MAX) {
        /* No heavy load delays this account, so it needs no tight window. */
        return;
    }
    busy = a->load > MODEST_MAX || 2 * a->load > larger(s->peak[0], s->peak[1]);
    if (!busy && s->period - a->busy_period < 2) {
        return;
    }
    if (!busy && !is_tight(s)) {
        s->window = SHARE_WINDOW_MIN;
    }
    if (s->period - a->modest_period < 2) {
        s->modest[s->period - a->modest_period]--;
    }
    s->modest[0] += !busy;
    a->modest_period = busy ? 0 : s->period;
    a->busy_period = busy ? s->period : 0;
}

struct share_ticket share_charge(struct share *s, struct share_account *a,
                                 uint32_t weight)
{
    struct share_ticket ticket = {.weight = weight, .timed = s->timed_us == 0};

    CHECK(weight > 0);

    if (a != NULL) {
        ticket.light = is_light(s, a, weight);
        s->loaded += a->load == 0;
        a->load += weight;
        a->last_weight = weight;
        count_modest(s, a);
        if (!ticket.light && (a == s->serving || s->for_log.first != NULL)) {
            a->credit = a->credit - weight > -DEBT_MAX ? a->credit - weight : -DEBT_MAX;
        }
    }
    *(ticket.light ? &s->light_load : &s->heavy_load) += weight;
    if (ticket.timed) {
        s->timed_us = s->now_us();
    }
    return ticket;
}

void share_settle(struct share *s, struct share_account *a, struct share_ticket ticket,
                  bool applied)
{
    uint64_t *load = ticket.light ? &s->light_load : &s->heavy_load;

    CHECK(ticket.weight > 0);
    CHECK(*load >= ticket.weight);

    *load -= ticket.weight;
    if (a != NULL) {
        CHECK(a->load >= ticket.weight);
        a->load -= ticket.weight;
        s->loaded -= a->load == 0;
    }
    if (ticket.timed && applied) {
        round_end(s);
    }
    if (ticket.timed) {
        s->timed_us = 0;
    }
}

/* ---- memory ---- */

/* Read the clock, and let old reservations lapse. */
static void step_on(struct share *s)
{
    uint64_t step = (uint64_t)(s->now_us() / SHARE_STEP_US);

    if (step != s->step) {
        s->reserved[1] = step == s->step + 1 ? s->reserved[0] : 0;
        s->reserved[0] = 0;
        s->step = step;
    }
}

static bool memory_has_room(const struct share *s)
{
    return s->reserved[0] + s->reserved[1] + s->for_log.large_bytes <
           SHARE_FRAMES_BYTES;
}

static void reserve(struct share *s, struct share_account *a, uint32_t frame_bytes)
{
    a->reserved = frame_bytes;
    a->reserved_step = s->step;
    s->reserved[0] += frame_bytes;
}

bool share_may_read(struct share *s, struct share_account *a, uint32_t frame_bytes)
{
    if (frame_bytes <= SHARE_SMALL_BYTES || a->reserved > 0) {
        return true;
    }
    step_on(s);
    if (a->overdue || (s->for_memory.first == NULL && memory_has_room(s))) {
        reserve(s, a, frame_bytes);
        return true;
    }
    line_join(s, &s->for_memory, a, frame_bytes, false);
    a->waits_since_us = s->now_us();
    return false;
}

void share_frame_done(struct share *s, struct share_account *a)
{
    if (a->reserved > 0 && s->step - a->reserved_step < 2) {
        s->reserved[s->step - a->reserved_step] -= a->reserved;
    }
    a->reserved = 0;
}

/* ---- turns ---- */

bool share_has_turn(const struct share *s, const struct share_account *a)
{
    return (s->for_log.first == NULL || (a == s->serving && a->credit > 0)) &&
           window_has_room(s);
}

bool share_is_light(const struct share *s, const struct share_account *a,
                    uint32_t weight)
{
    return is_light(s, a, larger(a->last_weight, weight));
}

void share_wait(struct share *s, struct share_account *a, uint32_t frame_bytes)
{
    /* End the reservation, because the line counts the frame's bytes from now on. */
    share_frame_done(s, a);
    line_join(s, &s->for_log, a, frame_bytes, a == s->serving && a->credit > 0);
    a->credit += a->credit <= 0 ? SHARE_TURN : 0;
    a->waits_since_us = s->now_us();
    a->late = false;
    s->limiting = true;
}

bool share_sheds(const struct share *s, const struct share_account *a, size_t bytes,
                 enum share_growth growth)
{
    if (!a->overdue) {
        return false;
    }
    if ((growth == SHARE_ADDS_DATA && s->heavy_load >= s->load_max) ||
        (growth == SHARE_MULTIPLIES_DATA && !window_has_room(s))) {
        return true;
    }
    return bytes > SHARE_SMALL_BYTES && s->for_memory.large_bytes +
                                                s->overdue.large_bytes +
                                                s->reserved[0] + s->reserved[1] >
                                            LIMIT_PROPOSE_QUEUE_BYTES;
}

uint32_t share_retry_ms(const struct share *s, const struct share_account *a)
{
    return (uint32_t)(shorter(s->now_us() - a->waits_since_us, SHARE_WAIT_MAX_US) /
                      4000);
}

static void find_overdue(struct share *s, struct share_line *line)
{
    int64_t now_us = s->now_us();
    struct share_account *next;

    for (struct share_account *a = line->first; a != NULL; a = next) {
        const int64_t waited_us = now_us - a->waits_since_us;

        next = a->next;
        if (a->silent_us == 0) {
            a->silent_us = now_us;
        }
        if (now_us - a->silent_us >= SHARE_PATIENCE_US ||
            waited_us >= SHARE_WAIT_MAX_US) {
            a->overdue = true;
            line_join(s, &s->overdue, line_leave(s, a), a->large_bytes, false);
        } else if (line == &s->for_log && !a->late && waited_us >= SHARE_PING_US &&
                   s->on_late != NULL) {
            a->late = true;
            s->on_late(a);
        }
    }
}

struct share_account *share_next(struct share *s)
{
    s->serving = NULL;
    if (s->waiting == 0) {
        return NULL;
    }
    step_on(s);
    if (s->checked_step != s->step) {
        s->checked_step = s->step;
        find_overdue(s, &s->for_log);
        find_overdue(s, &s->for_memory);
    }
    if (s->overdue.first != NULL) {
        return line_leave(s, s->overdue.first);
    }
    if (s->for_log.first != NULL && window_has_room(s)) {
        while (s->for_log.first->credit <= 0) {
            struct share_account *a = line_leave(s, s->for_log.first);

            line_join(s, &s->for_log, a, a->large_bytes, false);
            a->credit += SHARE_TURN;
        }
        s->serving = line_leave(s, s->for_log.first);
        return s->serving;
    }
    if (s->for_memory.first != NULL && memory_has_room(s)) {
        reserve(s, s->for_memory.first, s->for_memory.first->large_bytes);
        return line_leave(s, s->for_memory.first);
    }
    return NULL;
}

void share_leave(struct share *s, struct share_account *a)
{
    share_frame_done(s, a);
    if (a->line != NULL) {
        (void)line_leave(s, a); /* The result is only `a` again. */
    }
    if (s->serving == a) {
        s->serving = NULL;
    }
    s->loaded -= a->load > 0;
    *a = (struct share_account){0};
}
