/* lost_leases.c: bring the time of a failed response from the file of failures into the log, so that
 * its messages are charged no failure (machine/frozen/excuse.h).
 *
 * A node repeats the time in its reports until its own state has it. So neither a lost report nor
 * a change of the leader needs any handling. */
#include "raftlog/node/node.h"

#include "raftlog/machine/frozen/excuse.h"

int64_t lost_leases_unexcused(const struct raftlog *r)
{
    for (uint32_t i = 0; r->machine != NULL && i < FAILURE_FILE_SLOTS; i++) {
        const int64_t leased_ms = r->halt.file.records[i].failure.leased_ms;

        if (leased_ms != 0 && excuse_is_needed(r->machine, leased_ms)) {
            return leased_ms;
        }
    }
    return 0;
}

static int64_t unexcused_of_any_node(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_of(r, m->members[i].raft_id);

        if (p != NULL && excuse_is_needed(r->machine, p->halt.unexcused_ms)) {
            return p->halt.unexcused_ms;
        }
    }
    return lost_leases_unexcused(r);
}

static void on_excused(void *ctx, int status, const struct op_reply *reply)
{
    struct raftlog *r = ctx;

    (void)reply;
    r->halt.is_excusing = false;
    if (status == HF_OK) {
        node_note(
            r, RAFTLOG_WARN,
            "a node has failed in the response to a receive: the leases of that moment "
            "count no failure when they expire");
    }
}

void lost_leases_excuse(struct raftlog *r)
{
    const int64_t leased_ms =
        raftlog_serving(r) && !r->halt.is_excusing ? unexcused_of_any_node(r) : 0;
    uint8_t body[EXCUSE_BODY_BYTES] = {0};
    const struct command command = {.type = COMMAND_EXCUSE,
                                    .body = slice_of(body, sizeof body)};

    if (leased_ms != 0) {
        bytes_put_i64(body, leased_ms);
        r->halt.is_excusing = raftlog_propose(r, &command, on_excused, r) == HF_OK;
    }
}
