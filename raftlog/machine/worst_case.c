/* worst_case.c: the most that each command may cost, whatever is stored. See cost.h. */
#include "raftlog/machine/cost.h"

#define MIB (UINT64_C(1) << 20)

/* Moving or removing one message, with its keys, its group and its history. */
static const struct cost one_message = {
    .reads = 256, .writes = 128, .written_bytes = 16384, .memory_bytes = 8192};

static struct cost of_messages(uint64_t count)
{
    struct cost cost = {.reads = 1 << 20,
                        .writes = 1 << 17,
                        .read_bytes = 64 * MIB,
                        .written_bytes = 64 * MIB,
                        .memory_bytes = 64 * MIB};

    cost_add(&cost, &one_message, count);
    return cost;
}

struct cost worst_case_of_request(const struct op_request *request,
                                  uint32_t request_bytes)
{
    struct cost cost = of_messages(command_records(request));

    cost.written_bytes += request_bytes;
    return cost;
}

struct cost worst_case_of_fire(uint32_t limit, uint32_t queues)
{
    return of_messages((uint64_t)limit + queues);
}

struct cost worst_case_of_setting(void)
{
    return (struct cost){0};
}

struct cost worst_case_of_allowance_unit(void)
{
    return one_message;
}
