/* jobs.h: the jobs of a worker drill: the lines of --lines, in the worker's queue.
 *
 * Each line is sent exactly once, and each step gets a share of them. A step that needs
 * more work replays the jobs of the warm-up, which were acked before any fault. So a replay
 * never repairs what a fault has lost. A replayed job keeps its id, so a worker that is
 * idempotent by id or by body sees no new job. */
#ifndef HF_BROKER_TOOL_DRILL_JOBS_H
#define HF_BROKER_TOOL_DRILL_JOBS_H

#include "broker/base/text_input.h"
#include "broker/tool/tool_command.h"
#include "proto/limits.h"

#define JOBS_MAX 10000u

struct job {
    struct hf_bytes body;
    struct hf_id id;
    size_t line;
};

/* Zero-initialize. */
struct jobs {
    const char *queue;
    struct text_file file;
    struct job *items;
    size_t count;
    size_t sent;
    size_t allowed; /* The limit of `sent` in this step. */
    size_t warm_up; /* This many of the first jobs may be replayed. */
    size_t replays;
    struct hf_attribute settings[LIMIT_ATTRIBUTES]; /* Of --set. */
    size_t setting_count;
};

struct jobs_counts {
    uint64_t ready;
    uint64_t leased;
    uint64_t received; /* These three are totals. */
    uint64_t acked;
    uint64_t failed;
};

/* Read --lines and --set. TOOL_DONE, or TOOL_USAGE after a complaint. */
int jobs_read(struct jobs *j, struct tool *t, const char *queue, const char *path);
void jobs_done(struct jobs *j);

/* Allow the next step its share of the unsent lines. The first step is the warm-up. */
void jobs_share(struct jobs *j, size_t steps_left);
/* Whether it is a job that jobs_feed never replays, so that --check would see its loss. */
bool jobs_is_sent_once(const struct jobs *j, struct hf_id id);

/* These return a status. */
int jobs_create_queue(struct jobs *j, struct hf_client *client, struct hf_error *error);
int jobs_count(struct jobs *j, struct hf_client *client, struct jobs_counts *out);
/* Send the next line of the share, or else replay a job. */
int jobs_feed(struct jobs *j, struct hf_client *client, struct hf_error *error);

struct jobs_fate {
    int state; /* enum hf_message_state, or -1 if the cluster did not respond. */
    unsigned failures;
    char error[160]; /* The start of its last error. */
};

struct jobs_fate jobs_fate(struct jobs *j, struct hf_client *client, struct hf_id id);

#endif
