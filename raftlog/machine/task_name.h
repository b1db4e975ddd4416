/* task_name.h: select the tasks of Celery and Django by their attribute `task`.
 *
 * Only reads use this, because the patterns are those of the C library, which may differ between
 * nodes. To change such tasks, a client lists their ids first. */
#ifndef HF_RAFTLOG_TASK_NAME_H
#define HF_RAFTLOG_TASK_NAME_H

#include "raftlog/machine/state.h"

struct task_name_match {
    int status; /* HF_OK or HF_E_MEMORY_LOW. */
    bool is_selected;
    uint32_t
        extra_visits; /* Large fields or long names cost as much as further messages. */
};

/* Whether a shell pattern matches the message's task, or the part after one of its dots. An absent
 * pattern selects every message. */
struct task_name_match task_name_match(struct machine *m, uint64_t id,
                                       struct slice pattern);

#endif
