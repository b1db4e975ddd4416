/* worker.h: the drill of the user's own worker, on the local cluster. */
#ifndef HF_BROKER_TOOL_DRILL_WORKER_H
#define HF_BROKER_TOOL_DRILL_WORKER_H

#include "broker/tool/drill/drill.h"

/* Set d->worker from the command line. TOOL_DONE, or TOOL_USAGE after a complaint. */
int worker_open(struct drill *d);
/* Kills the workers. Accepts NULL. */
void worker_close(struct worker *w);

/* All steps. No worker runs afterwards. */
bool worker_run(struct drill *d);
/* For drill_step: notice a worker that has ended. */
void worker_step(struct drill *d);

/* Before a fault: stop the workers with SIGSTOP while they hold a message. */
bool worker_catch(struct drill *d, const char *step);
void worker_continue(struct worker *w);
/* When the cluster serves again: each worker must receive and ack a job. */
bool worker_after_fault(struct drill *d, const char *fault);

/* Append what the verdict does not say about the worker. */
void worker_not_tested(const struct drill *d, json_t *list);

/* Gives `queue`, `jobs`, and the `steps` that were begun, each with `step` and `passed`. */
json_t *worker_json(const struct worker *w);

#endif
