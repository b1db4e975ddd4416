/* ambush.h: faults that aim at a discard or another short moment, which chance seldom meets. */
#ifndef HF_TESTS_WHOLE_AMBUSH_H
#define HF_TESTS_WHOLE_AMBUSH_H

#include "tests/whole/fault.h"

void ambush_beside_absence(struct fault *f);
void ambush_delay_permission(struct fault *f);
void ambush_beside_slow_disks(struct fault *f);
void ambush_hide_damage(struct fault *f);
void ambush_roll_back_unseen(struct fault *f);
void ambush_sleep_before_permission(struct fault *f);
void ambush_outlast_wrong_clocks(struct fault *f);

/* ---- steps of an ambush ---- */

/* The next host after this one that does not lead. */
unsigned ambush_other_follower(unsigned host);
/* Damage a message on one follower and let it notice. It will ask to discard its state. */
void ambush_damage_follower(unsigned host);
/* Call `strike` once, just before a leader sends its next permission to discard a state. f->host is
 * then the permitted node. `strike` runs on the leader's loop, so it must not wait. */
void ambush_watch_permission(struct fault *f, void (*strike)(struct fault *f));
/* A strike: the node reads its permission f->lasts_ms late. */
void ambush_freeze_host(struct fault *f);

#endif
