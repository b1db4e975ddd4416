/* guards.h: ambushes for the conditions of a discard or a refill that the search of disaster.h
 * does not need.
 *
 * Each ambush brings three nodes into the situation that one condition exists for. The run must
 * pass, and it must fail if a planted fault turns that condition off (tests/mutants). The judges
 * are those of disaster.h. An ambush that misses its situation fails too, so that it cannot become
 * harmless unnoticed.
 *
 * The ambushes take turns by seed. */
#ifndef HF_TESTS_WHOLE_GUARDS_H
#define HF_TESTS_WHOLE_GUARDS_H

#include "tests/whole/fault.h"

/* Set the options that the ambush of this seed needs, and return that ambush. */
const struct kind *guards_draw(struct host_options *o);

#endif
