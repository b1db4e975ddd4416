/* policy_table.h: all policies in memory, each with the number of queues that match it.
 *
 * Creating a queue has to match its name against every policy, and to know whether a policy's
 * limit of queues is reached. Counting those queues each time would read up to 100,000 names for
 * each of 256 policies. So the table counts them once, when it is loaded or a policy gets a limit,
 * and then follows the creation and deletion of queues.
 *
 * The table only mirrors the store (policy.h has the layout). A lack of memory or a damaged
 * record fails the store. */
#ifndef HF_RAFTLOG_POLICY_TABLE_H
#define HF_RAFTLOG_POLICY_TABLE_H

#include "raftlog/rules/pattern.h"
#include "raftlog/store/store.h"

#include "proto/op.h"

#define POLICY_TAG 'P'

struct policy {
    struct op_policy_info info; /* Its slices point into `bytes`. */
    /* How many queues match the pattern. They are counted only if the policy has a limit. */
    uint32_t queues;
    struct pattern_automaton automaton;
    uint8_t bytes[];
};

struct policy_table {
    struct policy **items; /* Sorted by strength, the weakest first. */
    uint32_t count;
};

/* Whether a record of `meta` whose key begins with POLICY_TAG has the right form. */
bool policy_is_sound(struct slice key, struct slice value);

/* Returns the status of the store. */
int policy_table_load(struct policy_table *t, struct store *s);
void policy_table_done(struct policy_table *t);

/* NULL if there is none. */
struct policy *policy_table_find(const struct policy_table *t, struct slice pattern,
                                 bool override);
/* Add or replace a policy, in the store too. The caller has checked that there is room. */
void policy_table_put(struct policy_table *t, struct store *s,
                      const struct op_policy_info *info);
/* Does nothing if there is no such policy. */
void policy_table_remove(struct policy_table *t, struct store *s, struct slice pattern,
                         bool override);

/* A queue with this name was created (`change` is 1) or deleted (-1). */
void policy_table_count_queue(struct policy_table *t, struct slice name, int change);
/* For machine_verify: whether each count equals the names in the store. */
bool policy_table_counts_hold(const struct policy_table *t, struct store *s);

#endif
