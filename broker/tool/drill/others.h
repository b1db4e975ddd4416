/* others.h: do the other clients of a real cluster follow a new leader?
 *
 * It lists the leader's connections every few seconds. After a leader change it looks for
 * the same clients, by name and host, on the new leader. Only consumers count, because an
 * idle producer reconnects at its next call. */
#ifndef HF_BROKER_TOOL_DRILL_OTHERS_H
#define HF_BROKER_TOOL_DRILL_OTHERS_H

#include "broker/tool/drill/monitor.h"

/* The names of the clients of every drill begin with this. */
#define OTHERS_DRILL_NAME "holdfast-drill:"

struct other;

/* Zero-initialize, and set `monitor`. */
struct others {
    struct monitor *monitor;
    struct other *table;
    uint64_t leader;   /* The node on which the clients were last listed. */
    unsigned round;    /* The number of that listing. */
    int64_t listed_ms; /* When the last listing was tried. */
    bool searching;    /* The leader has changed, and some clients are not there yet. */
    int64_t search_ms;
    unsigned searches;
    int64_t slowest_ms;
    bool denied;
};

void others_done(struct others *o);

/* Call it after monitor_step. It blocks for a second at most. */
void others_step(struct others *o);
/* List them now, because a fault follows. */
void others_refresh(struct others *o);

/* Gives `consumers`, `reconnected`, `within_ms`, and `missing` with the `name`, `host` and
 * `queue` of each. `unchecked` counts the further consumers whose search was cut short.
 * NULL: there was no leader change to compare. */
json_t *others_json(const struct others *o);

#endif
