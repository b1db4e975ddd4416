/* levels.h: the cluster levels that change how endings are recorded. The daemon needs them too. */
#ifndef HF_RAFTLOG_HISTORY_LEVELS_H
#define HF_RAFTLOG_HISTORY_LEVELS_H

/* Every ending leaves a tombstone that names its queue. */
#define LEVEL_ENDINGS_BY_QUEUE 8u
/* An ack can say that it is no success. */
#define LEVEL_ACK_MEANING 8u

#endif
