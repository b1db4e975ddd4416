"""20,000 messages go through one producer and one worker while the leader fails in every way."""

import collections
import itertools
import threading
import time

from context import case
from driver import body_of
from wire import OK

LANES, COUNT = 50, 100  # for each of the four faults
BODIES = collections.Counter(f"{lane}:{number}" for lane in range(LANES) for number in range(COUNT))


def confirms_sends(passing):
    return passing.is_reply("SEND") and passing.frame.status == OK


def flood_through(t, producer, fault):
    """Apply `fault` to the leader in mid-flood. Returns the longest time without a confirmed send from then on."""
    t.network.reset()
    times = []
    t.network.add(lambda passing: times.append(time.monotonic()) if confirms_sends(passing) else None)
    nth = COUNT // 3  # a lane has one send at a time, so there are at least COUNT replies
    fired = t.network.once(confirms_sends, lambda passing: fault(passing.link.node), nth)
    errors = producer.do("flood", queue=t.queue, lanes=LANES, count=COUNT)["errors"]
    assert fired.is_set() and not errors, collections.Counter(errors)
    return max(later - earlier for earlier, later in itertools.pairwise(times[nth - 1 :]))


def expect_flood_handled(worker, bodies_by_id):
    """Delivery is at least once, so a message may come again, but only under the same id."""
    fresh = collections.Counter()
    while fresh.total() < BODIES.total():
        received = worker.begun()
        if received["id"] not in bodies_by_id:
            fresh[body_of(received)] += 1
        assert bodies_by_id.setdefault(received["id"], received["body"]) == received["body"]
    assert fresh == BODIES, f"lost: {list(BODIES - fresh)[:10]}, stored twice: {list(fresh - BODIES)[:10]}"


@case()
def twenty_thousand_messages(t):
    def hand_over(_):
        threads.append(threading.Thread(target=t.cluster.hand_over))  # the sends go on meanwhile
        threads[-1].start()

    t.use_own_cluster(size=3, election_ms=300)  # the default for a LAN
    t.cluster.heal()
    t.create(lease=10_000, retry_initial=0)
    producer, worker, threads, bodies_by_id = t.driver(), t.driver(), [], {}
    work = worker.start("work", queue=t.queue, concurrency=LANES, auto=True)
    faults = {"kill": t.cluster.kill, "freeze": t.cluster.freeze, "handover": hand_over, "new disk": t.cluster.replace}
    gaps = []
    for name, fault in faults.items():
        t.cluster.heal()
        gaps.append(f"{name} {flood_through(t, producer, fault):.2f} s")
        expect_flood_handled(worker, bodies_by_id)
        for thread in threads:
            thread.join()
    total = len(faults) * BODIES.total()
    t.await_stats(ready=0, leased=0, scheduled=0)
    t.expect_stats(sent=total, acked_total=total)
    assert worker.inbox(work).empty(), "the worker ended by itself"
    worker.do("stop")
    worker.result(work)
    producer.close()
    worker.close()
    again = t.stats()["received"] - total
    print(f"        longest gap between confirmed sends: {', '.join(gaps)}; {again} repeated deliveries", flush=True)
