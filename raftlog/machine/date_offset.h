/* date_offset.h: the difference between cluster time and dates.
 *
 * The state holds all times as cluster time, which never goes back. Clients speak of dates. The two
 * are the same until the clocks of most nodes are set back; from then on, cluster time is ahead by
 * the offset. The leader chooses it (node/propose/cluster_time.h), and every entry carries it
 * (command.h).
 *
 * The daemon converts each time of a request or response (op_encode_reply_shifted in proto/op.h),
 * so the machine needs the offset only for calendars, and for texts that name a date.
 *
 * A stored time does not move when the offset changes, so its date does. From level 11 on, the expiry
 * of a token is *pinned* to its date instead. It is stored as the cluster time that this date had
 * when that level began, so the tokens that existed then need no change. The offset of that moment is
 * the *origin*.
 *
 * `meta`, key 'D', only while the offset is not 0. Value: i64 the offset in ms.
 * `meta`, key 'O', only if the origin is not 0. Value: i64 the origin in ms. */
#ifndef HF_RAFTLOG_DATE_OFFSET_H
#define HF_RAFTLOG_DATE_OFFSET_H

#include <stdint.h>

#define LEVEL_DATE_OFFSET 9u
#define DATE_OFFSET_TAG   'D'
#define LEVEL_DATE_PINNED 11U
#define DATE_ORIGIN_TAG   'O'
#define DATE_OFFSET_BYTES 8u

struct machine;

/* Cluster time minus the date, as of the last applied entry. It is never negative. */
int64_t date_offset_ms(const struct machine *m);
/* Take over the offset of the entry that is being applied. */
void date_offset_apply(struct machine *m, int64_t offset_ms);
/* Call this before the level rises. */
void date_offset_on_level(struct machine *m, uint32_t level);
/* Convert a cluster time to a pinned one, and back. 0 means never, and stays 0. */
int64_t date_offset_pin(const struct machine *m, int64_t cluster_ms);
int64_t date_offset_unpin(const struct machine *m, int64_t pinned_ms);
int date_offset_load(struct machine *m);

#endif
