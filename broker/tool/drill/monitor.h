/* monitor.h: asks every node for its status, many times a second, and tells the journal
 * when one fails or returns. No request waits for another, so a frozen node does not
 * delay the news of the others. Times are those of the stopwatch. */
#ifndef HF_BROKER_TOOL_DRILL_MONITOR_H
#define HF_BROKER_TOOL_DRILL_MONITOR_H

#include "broker/tool/drill/journal.h"
#include "broker/tool/drill/stopwatch.h"
#include "broker/tool/tool_health.h"

struct monitor_node {
    uint64_t id;
    char address[HF_ADDRESS_BYTES];
    char advertised[HF_ADDRESS_BYTES];
    char version[33];
    bool member; /* False after it has been removed. */
    bool voter;
    bool down;
    int64_t down_ms;
    uint64_t failures; /* How often it was seen to go down. */

    struct hf_node answer;
    int64_t answer_ms; /* When that answer was requested; 0 = there is none. */
    struct hf_node reply;
    bool asking;
    int64_t asked_ms;
    int64_t asked_stalled_ms;
    int64_t unheard_ms; /* Since when the leader does not hear it; 0 = it does. */
    uint64_t catch_up;  /* The index that it must apply to count as back. */
    json_t *outage;     /* Its open entry in `outages`, or NULL. */
};

struct monitor {
    struct hf_client *client;
    struct journal *journal;
    struct stopwatch *stopwatch;
    bool tells; /* Whether failures and returns go to the timeline. */

    char cluster[65];
    struct monitor_node nodes[HF_MEMBERS_MAX];
    size_t count;
    uint64_t leader; /* 0 = none. */
    uint64_t term;
    int64_t leaderless_ms; /* Since when there is no leader. */
    json_t *outages;       /* Each has node, at_ms, and ended_ms once it is back. */

    struct tool_health health;
    struct hf_node sorted[HF_MEMBERS_MAX]; /* `health` points into it. */
};

/* Learn the members. It blocks, and may be repeated. Returns a status. */
int monitor_discover(struct monitor *m, int64_t timeout_ms, struct hf_error *error);
/* Call it after each hf_poll of the client. */
void monitor_step(struct monitor *m);

/* NULL: there is no such node. */
struct monitor_node *monitor_node(struct monitor *m, uint64_t id);
/* The node was broken and repaired, whether or not that was seen. Announce its return. */
void monitor_expect_return(struct monitor *m, uint64_t id);

/* False: the cluster is healthy, by answers that were requested after `since_ms`, and
 * every node has applied `*index`. An index of 0 is set to the leader's commit index.
 * Otherwise `why` has the first problem. */
bool monitor_problem(struct monitor *m, int64_t since_ms, uint64_t *index,
                     char why[HEALTH_FINDING]);

#endif
