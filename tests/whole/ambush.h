/* ambush.h: faults that aim at a discard, because chance seldom meets its short moments. */
#ifndef HF_TESTS_WHOLE_AMBUSH_H
#define HF_TESTS_WHOLE_AMBUSH_H

#include "tests/whole/fault.h"

void ambush_beside_absence(struct fault *f);
void ambush_delay_permission(struct fault *f);
void ambush_beside_slow_disks(struct fault *f);
void ambush_hide_damage(struct fault *f);
void ambush_roll_back_unseen(struct fault *f);
void ambush_sleep_before_permission(struct fault *f);

#endif
