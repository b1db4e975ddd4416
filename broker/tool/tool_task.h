/* tool_task.h: messages that are tasks of Celery or Django. Their attribute `task` is the
 * name. The console has the same rules in page/tasks.js. */
#ifndef HF_BROKER_TOOL_TASK_H
#define HF_BROKER_TOOL_TASK_H

#include "proto/holdfast.h"

#include <stdbool.h>
#include <stdio.h>

/* Print it as a call, as in shop.charge(17). False: it is no task, and nothing was printed. */
bool tool_task_print(FILE *out, const struct hf_message *message);

#endif
