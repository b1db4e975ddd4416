/* driver_busy.c: keep the leader in office while long work occupies the event loop.
 *
 * One valid command can take longer than the election timeout, and every node applies it at about
 * the same time. An election would not help, because the next leader has the same work. So the
 * owner calls driver_on_work from within such work, and while the ticks stay away:
 *
 * - A leader sends its heartbeats.
 * - A follower repeats its last confirmation, so that a leader which has finished earlier still
 *   hears a majority. To Raft, this is a message that the network has duplicated. It echoes the
 *   leader's old clock, so it extends no lease for reads.
 * - The core's clock is paused. This node reads no messages meanwhile, so the silence of the
 *   others means nothing. A slower clock only delays elections, which is always safe.
 *
 * A process that is paused or blocked makes no calls, and is replaced as usual. So is one that has
 * been busy for DRIVER_BUSY_MS_MAX, because it may be in an endless loop. */
#include "raftlog/consensus/driver_state.h"

#include <sys/param.h>

int64_t driver_core_ms(const struct driver *d)
{
    return driver_now_ms(d) - d->work.discounted_ms;
}

static void send_signs_of_life(struct driver *d)
{
    const struct rpc *confirmation = &d->work.confirmation;

    if (core_role(d->core) == CORE_LEADER) {
        driver_send_heartbeats(d);
    } else if (core_leader(d->core) != 0 && confirmation->term == core_term(d->core)) {
        driver_send(d, core_leader(d->core), confirmation);
    }
}

void driver_on_work(struct driver *d)
{
    struct driver_work *w = &d->work;
    const int64_t now_ms = driver_now_ms(d);

    if (!w->is_begun) {
        w->is_begun = true;
        w->begun_ms = w->signalled_ms = now_ms;
    }
    if (now_ms - w->signalled_ms < (int64_t)d->config.heartbeat_ms ||
        now_ms - w->begun_ms > DRIVER_BUSY_MS_MAX || d->failed ||
        driver_vote_pending(d)) {
        return;
    }
    /* The core may have had an event between two pieces of work, and its clock must not go back. */
    w->discounted_ms = MIN(w->discounted_ms + now_ms - w->signalled_ms,
                           now_ms - core_last_event_ms(d->core));
    w->signalled_ms = now_ms;
    w->is_sending = true;
    send_signs_of_life(d);
    w->is_sending = false;
}

bool driver_sends_from_work(const struct driver *d)
{
    return d->work.is_sending;
}
