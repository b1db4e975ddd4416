/* recur.h: messages that are sent again and again by a rule.
 *
 * `recur`, key: queue u32, then the key of the rule (1..LIMIT_KEY bytes); value, 64
 * bytes:
 *      0  u8   version = 1
 *      1       3 bytes reserved (0)
 *      4  u32  firings made up for since the last one that was on time
 *      8  u64  number of the rule
 *     16  i64  due: the next firing; 0 = there is none. For a calendar, it is a date
 *     24  u64  fired
 *     32  u64  skipped
 *     40  i64  last fired (0 = never)
 *     48  u64  id of the last message
 *     56  i64  from level 7 on, if its queue was frozen when it became due: the later time under
 *              which it stands in `due`. From level 9 on also the cluster time of a calendar's
 *              date, if the two differ (date_offset.h). From level 11 on also the time of the next
 *              attempt at a firing that the queue has rejected. Else 0
 *
 * `rule`, key: number u64; value: the field map of the request that set it, its time
 *     zone compiled in it (zone.h). An absent `catch_up` means skip here, so from level 11 on
 *     the default of a request is written out.
 * `due`, queue 0, lane SCHEDULED, key: due, number; value: queue u32, key of the rule.
 *
 * A rule is fired by FIRE of queue 0. Its next firing is reckoned when one is made,
 * from what is stored with it alone: a node's own time zone database is never looked
 * at, and a firing happens once, whoever leads.
 *
 * I13: each rule has one record in `recur` and one in `rule`, and one in `due` exactly
 *      when it has a next firing; machine.recurs counts them. */
#ifndef HF_RAFTLOG_RECUR_H
#define HF_RAFTLOG_RECUR_H

#include "raftlog/machine/state.h"
#include "raftlog/machine/cost/steps.h"

/* A firing that is later than this is missed, and catch_up says what becomes of it. */
#define RECUR_ON_TIME_MS 60000
/* How often a rule that is due looks whether its queue is still frozen. After a rejected firing,
 * it waits for as long as that is late, within these two bounds. */
#define RECUR_POSTPONED_MS     30000
#define RECUR_POSTPONED_MIN_MS 1000
/* From this level on, a rejected firing stays due, and a message's send time is the planned one. */
#define LEVEL_FIRINGS_KEPT 11U
/* What a rule may take with its template. */
#define RECUR_RULE_BYTES 65536u

/* Fire what is due: at most `budget` firings. Returns what was spent. */
uint32_t recur_fire(struct machine *m, uint32_t budget);

/* The key of the first rule of a queue behind `after` (may be empty). False: there is none. */
bool recur_after(struct machine *m, const struct queue *q, struct slice after,
                 uint8_t key[LIMIT_KEY], uint8_t *len);

/* A rule of q goes on in another queue, with its times and counts. dry_run: only see whether
 * it could. HF_E_IN_USE: that one has a rule of this key; HF_E_QUEUE_FULL: its budget has no
 * room; any other: it would not take such
 * messages. */
int recur_bring(struct machine *m, const struct queue *q, struct queue *to,
                struct slice key, bool dry_run);

/* Whether a rule is stored under this queue number. The queue need not exist. */
bool recur_any(struct machine *m, uint32_t queue);

/* Remove the rules of a deleted queue. True: none is left. */
bool recur_sweep(struct machine *m, const struct queue *q, uint32_t *budget);

/* What the rule with this value of `recur` adds to its queue's charge (charge.h). */
uint64_t recur_charge_of_record(struct machine *m, struct slice value);

/* I13, by scans. HF_E_CORRUPT with what is wrong in `why`. */
int recur_verify(struct machine *m, struct store_view *view, char *why, size_t size);

#endif
