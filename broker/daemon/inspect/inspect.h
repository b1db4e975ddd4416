/* inspect.h: what a node knows about its clients and its recent past. It is kept in memory, and
 * none of it is logged. */
#ifndef HF_BROKER_DAEMON_INSPECT_INSPECT_H
#define HF_BROKER_DAEMON_INSPECT_INSPECT_H

#include "broker/daemon/inspect/run_pace.h"
#include "broker/daemon/inspect/node_history.h"
#include "broker/daemon/request/dispatch.h"

struct inspect {
    /* Counts the connections ever opened, and so is the number of the latest one. */
    uint64_t connections;
    struct dispatch_session *listed; /* The open connections, newest first. */
    struct push_reporter *push_reporters;
    size_t push_report_bytes;
    uint64_t opened_ns;
    struct queue_history *history;
    struct queue_history *day_history;
    uint64_t rounds; /* Counts the completed rounds of sampling. */
    /* The name of the last queue that the current round has sampled (sampling.c). */
    uint8_t sampled[LIMIT_QUEUE_NAME];
    uint32_t sampled_len; /* 0 = no round is under way */
    uint64_t listed_count;
    /* When the next sample of the process is due (process_status.c). */
    uint64_t process_due_ns;
    /* Returns the memory in the connections' buffers. May be NULL. */
    size_t (*buffer_bytes)(void *ctx);
    void *buffer_ctx;
    struct node_history process;
};

/* Returns HF_OK or HF_E_MEMORY_LOW. */
int inspect_open(struct inspect *inspect);
void inspect_close(struct inspect *inspect);

/* ---- connections.c ---- */

void connections_join(struct dispatch *d, struct dispatch_session *s);
/* Remove the session from the list of connections, if it is there. */
void connections_leave(struct dispatch *d, struct dispatch_session *s);
void connections_list(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns);
void connections_close(struct dispatch *d, struct dispatch_session *s,
                       const struct op_request *request, uint64_t start_ns);

/* ---- explain.c ---- */

/* Fill in a reply whose stamp is already set. Its texts are borrowed from the arena or from
 * sessions. */
void explain_answer(struct dispatch *d, const struct dispatch_session *s,
                    const struct op_explain *op, struct op_reply *reply);

/* ---- process_status.c ---- */

/* Add the start time, memory and connections to a status whose cluster time is set. If a range is
 * asked for, also add the open files and, unless the arena is full, the samples. */
void process_status_add(struct dispatch *d, enum history_range range,
                        struct op_node_status_reply *status);
/* Note a sample of the process, if one is due. */
void process_status_sample(struct dispatch *d);

/* ---- sampling.c ---- */

/* The run times of a queue, from its history. HF_E_QUEUE_NOT_FOUND, HF_E_MEMORY_LOW. */
int sampling_run_pace(struct dispatch *d, struct slice name, int64_t now_ms,
                      struct run_pace *out);
/* Answer a QUEUE_HISTORY or a QUEUE_SEARCH. */
void sampling_answer(struct dispatch *d, struct dispatch_session *s,
                     const struct op_request *request, uint64_t start_ns);

/* ---- push_reports.c ---- */

void push_reports_answer(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, uint64_t start_ns);
/* Add what the gateways have reported to the targets of a list. HF_E_MEMORY_LOW. */
int push_reports_add(struct dispatch *d, const struct op_push_list *op,
                     struct op_push_list_reply *list);
void push_reports_forget(struct dispatch *d, struct dispatch_session *s);

#endif
