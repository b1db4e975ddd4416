/* run.h: messages of one group that were received together: what may begin now.
 *
 *   first <- second <- third        (hf_message.follows)
 *
 * The first may begin at once; each other follows the one before it, and may begin when
 * that is gone. A message that comes back takes the later ones of its run with it:
 * their leases are over, whoever holds them forgets them. So order holds within a
 * group, while groups, and messages without one, go on beside each other.
 *
 * Pure data: the owner embeds a link in whatever it works on, and asks what becomes of
 * the next when one has ended. */
#ifndef HF_PROTO_RUN_H
#define HF_PROTO_RUN_H

#include "proto/holdfast.h"

#include <stddef.h>
#include <stdint.h>

struct run_link {
    struct run_link *before; /* NULL: nothing has to end first */
    struct run_link *after;
};

enum run_turn {
    RUN_NEXT,      /* the message is gone: the one after it may begin */
    RUN_WENT_BACK, /* it is back, and the later ones with it: forget them */
    RUN_GIVE_BACK /* their leases may still hold: release the next, and see what becomes
                   * of that */
};

/* It goes after `before`, which nothing follows yet. */
void run_follow(struct run_link *l, struct run_link *before);
/* It alone leaves the run: what follows it then follows the one before it. */
void run_leave(struct run_link *l);
/* It and what follows it leave what is before them. */
void run_cut(struct run_link *l);

/* By what the cluster answered when a message was settled. */
enum run_turn run_turn(const struct hf_settle_result *result);

/* The shortest `max_run` that a consumer asks for. */
#define RUN_LENGTH 16u
/* Bounds what a consumer holds when a node does not know `max_run`. */
#define RUN_HELD_PER_PLACE (RUN_LENGTH + 1)

/* How many messages to ask for, when `active` of `capacity` places are taken. The
 * `following` messages that wait behind them take none, so that other groups can fill
 * the free places. */
uint32_t run_room(size_t capacity, size_t active, size_t following);

#endif
