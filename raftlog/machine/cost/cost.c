/* cost.c: measure a command, and compare the result with its worst case. See cost.h. */
#include "raftlog/machine/cost/cost.h"

#include "raftlog/machine/state.h"

#include <inttypes.h>
#include <stdio.h>

void cost_begin(const struct machine *m, struct cost_meter *meter)
{
    meter->before = store_work(m->store);
    meter->allowance_before = m->allowance_used;
    /* The worst case does not hold in the replay of an archive, whose observer reads every purged
     * message. */
    meter->is_bounded = m->level >= 7 && m->on_purged == NULL;
}

static bool exceeds(const struct cost *cost, const struct cost *worst)
{
    return cost->reads > worst->reads || cost->writes > worst->writes ||
           cost->read_bytes > worst->read_bytes ||
           cost->written_bytes > worst->written_bytes ||
           cost->memory_bytes > worst->memory_bytes;
}

static void report(const struct machine *m, uint8_t type, const struct cost *cost,
                   const struct cost *worst)
{
    char text[400];

    (void)snprintf(text, sizeof text,
                   "a %s in entry %" PRIu64 " cost more than its worst case: %" PRIu64
                   " of %" PRIu64 " reads, %" PRIu64 " of %" PRIu64 " writes, %" PRIu64
                   " of %" PRIu64 " bytes read, %" PRIu64 " of %" PRIu64
                   " bytes written, %" PRIu64 " of %" PRIu64 " bytes of memory",
                   command_name(type), m->applied, cost->reads, worst->reads,
                   cost->writes, worst->writes, cost->read_bytes, worst->read_bytes,
                   cost->written_bytes, worst->written_bytes, cost->memory_bytes,
                   worst->memory_bytes);
    m->cost_exceeded(m->cost_exceeded_ctx, text);
}

struct cost cost_end(struct machine *m, const struct cost_meter *meter, uint8_t type,
                     struct cost worst)
{
    const struct store_work after = store_work(m->store);
    const struct cost cost = {
        .reads = after.reads - meter->before.reads,
        .writes = after.writes - meter->before.writes,
        .read_bytes = after.read_bytes - meter->before.read_bytes,
        .written_bytes = after.written_bytes - meter->before.written_bytes,
        .memory_bytes =
            m->arena.used_bytes + after.undo_bytes - meter->before.undo_bytes,
    };

    cost_add(&m->cost_total, &cost, 1);
    if (meter->is_bounded && m->cost_exceeded != NULL && exceeds(&cost, &worst)) {
        const struct cost unit = worst_case_of_allowance_unit(type);

        cost_add(&worst, &unit, m->allowance_used - meter->allowance_before);
        if (exceeds(&cost, &worst)) {
            report(m, type, &cost, &worst);
        }
    }
    return cost;
}

struct cost cost_total(const struct machine *m)
{
    return m->cost_total;
}
