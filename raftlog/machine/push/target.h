/* target.h: the push target of a queue (level 4).
 *
 * A target is the URL to which gateways deliver a queue's messages, with its settings and the
 * state of its circuit breaker. Gateways store nothing, so they read the targets from the
 * cluster. Each change of the settings gives the target a new version, and a receive that names
 * an older version is rejected. So no gateway gets further messages for a URL that was replaced.
 *
 * `push`, key: the name of the queue:
 *     0  u8 format         1  u8 enum push_state    2  u8 consecutive 410 responses
 *     3  u8 length of the gateway's name           4  u32 consecutive holds
 *     8  u64 version     16  i64 created          24  i64 changed
 *    32  salt, 16 bytes  48  previous salt        64  i64 until when that is used
 *    72  i64 end of the hold                      80  i64 since when it is not active
 *    88  u64 first window; 0 = none               96  u64 deliveries settled before it
 *   104  the last probe: u64 message id, i64 and u32 its place in the line, u32 epoch,
 *        i64 first deadline (0 once its result is known)
 *   136  i64 time of the last error              144  u16 its length
 *   146  u8 length of the name of the user who set the URL
 *   147  only in format 2 (level 5): i64 time of the next review, u32 number of probes. Format 1
 *        is written while both are 0.
 *  then  the error, the gateway's name, the user's name, the settings (push_settings_pack)
 * `meta`, key 'H': u64 version of the set of all targets, u32 their number. A target takes its
 * version from this counter, so a version is never reused, not even by another queue.
 *
 * I25: a queue mirrors the version and the next due time of its target. Targets are counted
 *      exactly, and none has a version above that of the set. */
#ifndef HF_RAFTLOG_PUSH_TARGET_H
#define HF_RAFTLOG_PUSH_TARGET_H

#include "proto/push_secret.h"
#include "proto/push_settings.h"
#include "raftlog/machine/line.h"

#define TARGET_HEAD_BYTES   147u
#define TARGET_REVIEW_BYTES 12u
#define TARGET_BYTES_MAX                                                               \
    (TARGET_HEAD_BYTES + TARGET_REVIEW_BYTES + LIMIT_REASON + LIMIT_ADDRESS +          \
     LIMIT_USER + PUSH_SETTINGS_BYTES)

struct target {
    uint64_t version;
    int64_t created_ms, changed_ms;
    uint8_t salt[PUSH_SALT_BYTES];
    uint8_t previous_salt[PUSH_SALT_BYTES];
    int64_t previous_until_ms;

    /* The stored state. Use breaker_state, which knows when a hold is over. */
    enum push_state state;
    int64_t until_ms, since_ms;
    uint32_t holds;
    uint8_t gone_count;
    uint64_t first_window, settled_before;
    /* The last probe. Its id is 0 if there was none since the target was last active. */
    struct spot probe;
    uint32_t probe_epoch;
    int64_t probe_deadline_ms;
    /* Probes since the target was last active. They are counted from level 5 on. */
    uint32_t probes;
    /* When a FIRE next reviews the wait (breaker.h), or 0. */
    int64_t review_ms;

    int64_t error_ms;
    uint16_t error_len, settings_len;
    uint8_t gateway_len, user_len;
    uint8_t error[LIMIT_REASON];
    uint8_t gateway[LIMIT_ADDRESS];
    /* The user who set the URL. Empty for root, and without authentication. */
    uint8_t user[LIMIT_USER];
    uint8_t settings[PUSH_SETTINGS_BYTES];
};

struct target_set {
    uint64_t version;
    uint32_t count;
};

struct target_set target_set_get(struct machine *m);
/* Tell the gateways that something has changed. Returns the new version of the set. */
uint64_t target_set_advance(struct machine *m);

/* False: the queue has no target, or the store has failed. */
bool target_get(struct machine *m, const struct queue *q, struct target *out);
void target_settings(const struct target *t, struct push_settings *out);
/* Create or replace the record, and have the leader look at the queue's waiters. */
void target_put(struct machine *m, struct queue *q, const struct target *t);
/* Remove the target, if there is one. The queue must still have its name. */
void target_forget(struct machine *m, struct queue *q);

/* Copy each target's version and due time to its queue, after the queues are loaded. Returns
 * HF_E_CORRUPT or the store's status. */
int target_load(struct machine *m);
bool target_is_sound(struct slice value);
/* Check I25. HF_E_CORRUPT, with `why` filled. */
int target_verify(struct machine *m, struct store_view *view, char *why, size_t size);

#endif
