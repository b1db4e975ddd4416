/* episode_inside.h: what the parts of an episode share:
 *
 *   episode.c     one command after the other, crashes, copies
 *   episode_leader.c  FIRE and the other commands that are no requests
 *   episode_merged.c  several requests in one command
 *   compare.c     everything that can be looked at, held against the model
 *   compare_stored.c  each message, right after it has changed
 *   draw.c        requests about messages
 *   draw_queue.c  attributes, and requests about queues
 *   draw_group.c  requests that concentrate on one group
 *   draw_push.c   push targets, and receives for them
 *   draw_task.c   topics, redrives, recurring messages
 *   draw_held.c   timers and prepared messages of topics
 *   draw_history.c  histories of topics, and their consumer groups
 *   draw_fields.c messages with many fields
 *   draw_aim.c    requests that aim at the combinations of model_reach.h
 *   draw_user.c   users, tokens, rights
 *   draw_count.c  counts of all that */
#ifndef HF_TESTS_MACHINE_EPISODE_INSIDE_H
#define HF_TESTS_MACHINE_EPISODE_INSIDE_H

#include "tests/machine/draw_count.h"
#include "tests/machine/episode.h"
#include "tests/machine/model.h"

#define RECEIPTS 256

struct receipt_seen {
    int queue;
    uint8_t bytes[RECEIPT_BYTES];
};

struct episode {
    struct rig rig;
    struct model model;
    struct op_buffer log;
    struct rig follower; /* applies the same log, from checkpoint to checkpoint */
    bool has_follower;
    struct draw_counts counts;
    struct receipt_seen receipts[RECEIPTS];
    uint64_t receipt_count;
    uint64_t random; /* of the command being drawn */
    uint32_t imports;
    bool is_search; /* see episode_open_search */
    uint32_t preparing; /* the goal of draw_aim.c that the last request has prepared, plus 1 */
    bool verbose;
    char why[600];
};

/* ---- chance ---- */

static inline uint64_t mix(uint64_t x)
{
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
    return x ^ (x >> 31);
}

static inline uint64_t draw(struct episode *e)
{
    e->random += 0x9e3779b97f4a7c15ull;
    return mix(e->random);
}

/* 0 .. bound - 1 */
static inline uint64_t below(struct episode *e, uint64_t bound)
{
    return draw(e) % bound;
}

static inline bool one_in(struct episode *e, uint64_t n)
{
    return below(e, n) == 0;
}

/* The next request, by the seed and the state of the model; `config`: what a create or
 * set asks for, in the model's words. */
void draw_request(struct episode *e, struct op_request *q, struct model_config *config);

struct slice draw_queue_name(struct episode *e);
struct slice draw_cancel_attempt(struct episode *e);
struct slice draw_key(struct episode *e);
struct slice draw_keys(struct episode *e);
struct slice draw_retry(struct episode *e);
struct slice draw_filter(struct episode *e);
/* A few attributes, in the wire's words and in the model's. */
struct slice draw_attributes(struct episode *e, struct model_config *config);
/* Only from level 2 on. */
struct slice draw_labels(struct episode *e);
/* config->lease becomes that of the policy; 0: it has none. */
void draw_policy(struct episode *e, struct op_request *q, struct model_config *config);
/* Is what a queue shows what was set? */
bool attributes_match(struct episode *e, const struct model_config *config,
                      struct slice shown);
void draw_send(struct episode *e, struct op_request *q);
void draw_receive(struct episode *e, struct op_request *q);
/* Only from level 4 on. */
void draw_group(struct episode *e, struct op_request *q, struct model_config *config);
void draw_push(struct episode *e, struct op_request *q);
void draw_pause(struct episode *e, struct op_request *q);
void draw_purge(struct episode *e, struct op_request *q);
void draw_topic(struct episode *e, struct op_request *q);
void draw_publish(struct episode *e, struct op_request *q);
/* Only from level 4 on. */
/* Whether a request should ask for the history of its topic. It leaves the dice as they are. */
bool draw_wants_history(const struct episode *e);
void draw_held(struct episode *e, struct op_request *q);
void draw_redrive(struct episode *e, struct op_request *q);
void draw_recur(struct episode *e, struct op_request *q);
void draw_user(struct episode *e, struct op_request *q);
/* Only from level 8 on, and after model_name_readers. */
void draw_history(struct episode *e, struct op_request *q, struct model_config *config);
/* Give some messages of the request nearly all optional fields. */
void draw_more_fields(struct episode *e, struct op_request *q);
/* Draw a request for a combination that this episode has not reached. False: it found none. */
bool draw_aimed(struct episode *e, struct op_request *q, struct model_config *config);

/* Sometimes turn a drawn request into a merged command, and return true. */
bool draw_merged(struct episode *e, struct op_request *q);
bool episode_do_merged(struct episode *e, const struct op_request *q);

/* Compare the outcome of one request with the model, which then follows it. */
bool episode_judge(struct episode *e, const struct op_request *q,
                   const struct model_config *config, const struct op_reply *reply,
                   bool was_logged);
/* False; `what` and the model's reason are kept. */
bool episode_fail(struct episode *e, const char *what);
bool episode_compare(struct episode *e);
bool compare_changed(struct episode *e);
/* Take over what the machine may do at a time of its choice, and read what has changed. */
bool episode_catch_up(struct episode *e);

/* Fire everything that is due. */
bool leader_fire(struct episode *e);
void leader_grace(struct episode *e);
void leader_set_level(struct episode *e, uint32_t level);
/* These three need level 8. */
bool leader_fire_saving_space(struct episode *e);
bool leader_excuse(struct episode *e);
bool leader_skip(struct episode *e);

/* These checks need no model, so steps/ uses them too. Each returns false if it fails. */
bool episode_verify(struct episode *e);
bool episode_crash(struct episode *e);
bool episode_transfer(struct episode *e);
bool episode_follow(struct episode *e);
/* What the follower does before each entry. */
void episode_preload(struct rig *r, struct slice entry);

#endif
