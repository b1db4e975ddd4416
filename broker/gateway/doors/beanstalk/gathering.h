/* gathering.h: commands of busy connections go to the cluster together.
 *
 * Connections that are answered together send their next commands a few microseconds apart.
 * The first command would get a write to the nodes' disks for itself, and the others would
 * wait behind it. So commands wait for the connections that are expected: these were just
 * answered, and followed their previous answer promptly. A connection alone never waits. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_GATHERING_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_GATHERING_H

#include <stdbool.h>
#include <stdint.h>

#define GATHERING_US 400 /* from the first answer; also the bound of "promptly" */

/* Both begin zeroed. */
struct gathering {
    int64_t until_us; /* 0: none is under way */
    unsigned expected;
    bool has_commands;
};

/* Of one connection. */
struct pace {
    int64_t answered_us;
    int64_t expected_until_us; /* names the gathering that expects it */
    bool prompt;
};

/* A connection got an answer of the cluster; a connection sent a command. */
void beanstalk_gathering_answer(struct gathering *g, struct pace *p, int64_t now_us);
void beanstalk_gathering_command(struct gathering *g, struct pace *p, int64_t now_us);
/* How much longer the commands wait at most. 0: they go now. Ask at each turn. */
int64_t beanstalk_gathering_wait_us(struct gathering *g, int64_t now_us);

#endif
