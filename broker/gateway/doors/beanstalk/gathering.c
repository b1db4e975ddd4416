/* gathering.c: see gathering.h. Only beanstalk_gathering_wait_us ends a gathering, so no series of
 * answers can keep a command waiting. */
#include "broker/gateway/doors/beanstalk/gathering.h"

void beanstalk_gathering_answer(struct gathering *g, struct pace *p, int64_t now_us)
{
    p->answered_us = now_us;
    if (!p->prompt) {
        return;
    }
    if (g->until_us == 0) {
        g->until_us = now_us + GATHERING_US;
    }
    p->expected_until_us = g->until_us;
    g->expected++;
}

void beanstalk_gathering_command(struct gathering *g, struct pace *p, int64_t now_us)
{
    if (g->expected > 0 && p->expected_until_us == g->until_us) {
        g->expected--;
    }
    g->has_commands = true;
    p->expected_until_us = 0;
    p->prompt = now_us - p->answered_us < GATHERING_US;
}

int64_t beanstalk_gathering_wait_us(struct gathering *g, int64_t now_us)
{
    if (g->expected == 0 || now_us >= g->until_us) {
        *g = (struct gathering){0};
    }
    return g->has_commands ? g->until_us - now_us : 0;
}
