/* fault.h: the faults of disaster.h. Each is a task that begins the fault, waits, and ends it. */
#ifndef HF_TESTS_WHOLE_FAULT_H
#define HF_TESTS_WHOLE_FAULT_H

#include "tests/whole/clockwork.h"
#include "tests/whole/disaster.h"

#define PATIENCE_OF_FAULT_MS 40000

#define PICK(chance, choices)                                                          \
    ((choices)[chance_below(chance, sizeof(choices) / sizeof *(choices))])

struct fault {
    struct chance chance;
    const struct kind *kind;
    unsigned host;
    int lasts_ms;
};

struct kind {
    const char *text;
    void (*run)(struct fault *f);
    unsigned permille; /* Of the seeds that use it. */
    bool needs_peers;
};

/* What the faults of this round have done to one node's data. */
enum harm { HARM_NONE, HARM_BODY, HARM_INDEX, HARM_LOST };

struct scene {
    struct run_options options;
    struct cluster *cluster;
    struct verdict *verdict;
    struct chance chance;
    unsigned nodes;
    int election_ms;
    unsigned cuts[HOSTS_MAX + 1][HOSTS_MAX + 1];
    unsigned next_message;
    /* The rest is about the present round. */
    enum harm harms[HOSTS_MAX + 1];
    bool has_shared_damage; /* Several nodes have lost the same message. */
    bool has_restored;
    bool has_moved_time;
};

extern struct scene scene;

struct task *fault_start(struct fault *f);
void fault_await(const struct task *task);

/* Processes and links. */
void fault_kill(struct fault *f);
void fault_stop_all(struct fault *f);
void fault_freeze(struct fault *f);
void fault_partition(struct fault *f);
void fault_slow_disk(struct fault *f);
void fault_change_leader(struct fault *f);
/* In `inward` and `outward`, bit n stands for host n. */
void fault_cut_links(unsigned host, unsigned inward, unsigned outward, bool begins);

/* Time. */
void fault_wrong_clocks(struct fault *f);
void fault_sleep_all(struct fault *f);
void fault_sleep_one(struct fault *f);

/* Data. These do nothing if the cluster could not survive them. */
void fault_damage_bodies(struct fault *f);
void fault_damage_index(struct fault *f);
void fault_lose_disk(struct fault *f);
void fault_roll_back(struct fault *f);
void fault_break_state(struct fault *f);
void fault_fail_to_load(struct fault *f);
void fault_restore(struct fault *f);

/* Steps of those faults. The first two return whether the cluster can survive the harm. */
bool fault_take_data(unsigned host, enum harm harm);
bool fault_may_damage_bodies(void);
/* Damage a message that is still sound everywhere, on all of these hosts but the last copy's. */
void fault_damage_next_message(unsigned hosts);
/* The node is stopped. Put its older copy back, once the others no longer depend on its disk. */
void fault_put_copy_back(struct fault *f);

#endif
