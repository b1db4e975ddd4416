/* scene.h: what a scenario of bench_cost builds its stored data and its entry with.
 *
 * A scenario stores data with scene_apply and the shorthands below, and adds commands to the
 * measured entry with scene_add. The two may alternate, because the entry is applied only
 * when the scenario has returned. Each scenario runs in a process of its own, so there is
 * one scene, and any failure ends the process. Slices live until then. */
#ifndef HF_TESTS_BENCH_COST_SCENE_H
#define HF_TESTS_BENCH_COST_SCENE_H

#include "raftlog/machine/cost/cost.h"
#include "raftlog/machine/cost/steps.h"
#include "tests/lib/rig.h"

struct scenario {
    uint8_t type; /* An operation, or COMMAND_FIRE, COMMAND_GRACE or COMMAND_LEVEL. */
    const char *name;
    void (*build)(void);
    int status; /* Of the first command. Another one means that the scenario is wrong. */
    /* If one command uses a documented limit in full (docs/semantics.md): as many ordinary entries as
     * it may cost. Otherwise 0. */
    uint32_t entries;
};

/* Each list ends with a row without a name. */
extern const struct scenario queue_scenarios[], send_scenarios[], lease_scenarios[],
    change_scenarios[], topic_scenarios[], timer_scenarios[], access_scenarios[],
    job_scenarios[], merged_scenarios[];

struct scene {
    struct rig rig;
    struct arena arena;
    struct entry_builder entry;
    uint32_t records;      /* The sum of the weights in the entry. */
    uint32_t last_records; /* Of the last command. */
    size_t last_bytes;
    struct cost worst; /* The declared worst case of the first request. */
    bool is_full;
    uint32_t serial; /* Makes keys, groups and dedup ids differ. */
};

extern struct scene scene;

/* clang-format off */
#define REQUEST(code, member, ...) (&(struct op_request){.op = OP_##code, .member = {__VA_ARGS__}})
/* clang-format on */

/* ---- the entry ---- */

void scene_open(uint32_t level);
/* Whether the leader would add another command like the last one to the entry. */
bool scene_has_room(void);
/* Adds the command if the leader would. It may be a merged one (merged.h). */
void scene_add(const struct op_request *request);
/* Settles `count` leases in commands of `each`, as far as the entry has room. It removes their reasons,
 * so that the bytes of the requests do not close the entry. */
void scene_add_settles(struct slice queue, enum settle_kind kind,
                       struct op_settle_entry *entries, uint32_t count, uint32_t each,
                       bool is_merged);
void scene_add_command(uint8_t type, struct slice body, uint32_t records);
void scene_add_fire_numbers(const uint32_t *numbers, uint32_t count);
/* Adds one FIRE for the queues whose names are this prefix and a number below `count`. */
void scene_add_fire(const char *prefix, uint32_t count);
/* Adds a FIRE for the timers that belong to no queue. */
void scene_add_chores(void);

/* ---- values ---- */

void *scene_array(size_t count, size_t size);
/* Takes `buffer`. */
struct slice scene_keep(struct op_buffer *buffer);
struct slice scene_name(const char *prefix, uint32_t number);
/* A name of exactly `bytes` bytes. Names differ only at their end. */
struct slice scene_long_name(uint32_t number, uint32_t bytes);
/* Up to LIMIT_MESSAGE_BYTES of the letter a. */
struct slice scene_filler(uint32_t bytes);
/* "lease=5000 fair=group" as a map. Numbers, true and false are not texts. */
struct slice scene_settings(const char *text);
/* As many labels as allowed, of almost `bytes` in all. */
struct slice scene_labels(uint32_t bytes);
/* The one-letter or two-letter tag with this number, and the longest filter of such tags. */
struct slice scene_tag(uint32_t number);
struct slice scene_longest_filter(uint32_t *tags);

/* What the messages of a scenario look like. */
struct shape {
    uint32_t body_bytes;
    bool
        indexed; /* It has all keys, a tag, a ttl and a group of its own: the most records. */
    bool ungrouped;  /* With `indexed`: it has no group. */
    bool dedup;      /* It has a dedup id. */
    bool own_retry;  /* It has its own retry policy. */
    bool parked;     /* scene_send parks it. */
    const char *key; /* A key that all of them share. */
    int64_t delay_ms;
};

#define SCENE_TTL_MS 86400000 /* Of an indexed message. */
/* This many messages of the largest size stand for any number of them. */
#define SCENE_LARGE_MESSAGES 64U

struct op_send_entry *scene_messages(uint32_t count, struct shape shape);

/* ---- stored data ---- */

/* Applies a request, which must succeed. The reply lives until the next one. */
struct op_reply *scene_apply(const struct op_request *request);
/* Creates a queue that takes messages of any size, and returns its name. */
struct slice scene_queue(struct slice name, const char *settings);
/* Returns the ids. */
struct message_id *scene_send(struct slice queue, uint32_t count, struct shape shape);
/* Fills the queue's index of keys, so that the keys of other messages lie on different pages. The
 * messages that it sends for this stand behind those that the queue has. */
void scene_scatter_keys(struct slice queue);
/* Leases `count` messages by repeating a receive. Returns entries for a settle, each with the
 * longest reason. */
struct op_settle_entry *scene_lease(struct slice queue, uint32_t count,
                                    struct op_receive receive);
void scene_settle(struct slice queue, enum settle_kind kind,
                  struct op_settle_entry *entries, uint32_t count);
/* Creates "dead", and `queue` with it as its dead-letter queue. Then fills "dead" with
 * `count` indexed messages, each with the longest history. */
void scene_dead_letters(struct slice queue, uint32_t count);
/* Leases LIMIT_ENTRY_RECORDS such messages of "dead", which gets a dead-letter queue of its own. The
 * keys of both are scattered. */
struct op_settle_entry *scene_lease_dead_letters(void);
/* scene_scatter_keys for `queue` and for "dead". */
void scene_scatter_both(struct slice queue);
/* Creates a topic with `count` new queues that subscribe like `subscription`. A `where` is
 * made to differ for each. */
struct slice scene_topic(struct slice name, uint32_t count,
                         struct op_topic_subscribe subscription);
/* Routing one message by 256 expressions of 4 KiB may cost this many ordinary entries. */
#define SCENE_FILTERS_LIMIT 2U
/* The filter expression that takes longest, and attributes on which it does. It is false.
 * It compares bare words, so a subscription needs `force`. */
struct slice scene_slowest_where(void);
/* This many such messages fit into one request. */
struct slice scene_slowest_attributes(uint32_t messages);

#endif
