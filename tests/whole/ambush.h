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

#endif
