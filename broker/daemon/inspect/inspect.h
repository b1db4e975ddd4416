/* inspect.h: what a node knows about its clients and its recent past. It is kept in memory, and
 * none of it is logged. */
#ifndef HF_BROKER_DAEMON_INSPECT_INSPECT_H
#define HF_BROKER_DAEMON_INSPECT_INSPECT_H

#include "broker/daemon/inspect/node_history.h"
#include "broker/daemon/request/dispatch.h"

struct inspect {
    uint64_t connections;            /* opened; the number of the last one */
    struct dispatch_session *listed; /* that are open, the newest first */
    struct push_reporter *push_reporters;
    size_t push_report_bytes;
    uint64_t opened_ns;
    struct queue_history *history;
    struct queue_history *day_history;
    uint64_t rounds;                   /* of sampling that have ended */
    uint8_t sampled[LIMIT_QUEUE_NAME]; /* the last queue of the round; sampling.c */
    uint32_t sampled_len;              /* 0 = no round is under way */
    uint64_t listed_count;
    uint64_t process_due_ns;           /* of the next sample; process_status.c */
    size_t (*buffer_bytes)(void *ctx); /* may be NULL */
    void *buffer_ctx;
    struct node_history process;
};

/* HF_E_MEMORY_LOW. */
int inspect_open(struct inspect *inspect);
void inspect_close(struct inspect *inspect);

/* ---- connections.c ---- */

void connections_join(struct dispatch *d, struct dispatch_session *s);
/* Without effect when it is not listed. */
void connections_leave(struct dispatch *d, struct dispatch_session *s);
void connections_list(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns);
void connections_close(struct dispatch *d, struct dispatch_session *s,
                       const struct op_request *request, uint64_t start_ns);

/* ---- explain.c ---- */

/* Fill the reply, which has its stamp; texts live in the arena or in sessions. */
void explain_answer(struct dispatch *d, const struct dispatch_session *s,
                    const struct op_explain *op, struct op_reply *reply);

/* ---- process_status.c ---- */

/* Add start time, memory and connections to a status that has its cluster time; with a range
 * also open files and, unless the arena is full, samples. */
void process_status_add(struct dispatch *d, enum history_range range,
                        struct op_node_status_reply *status);
/* Note a sample of the process, if one is due. */
void process_status_sample(struct dispatch *d);

/* ---- sampling.c ---- */

/* QUEUE_HISTORY and QUEUE_SEARCH. */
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
