"""Judge a history of what an application saw against seven promises.

The judge is given neither the queues' settings nor the cluster's state, and has no exception for any rule of Holdfast.
A history is a list of the records below, in the order in which they happened. A *name* is the application's own name
for a piece of work, and an *id* is what Holdfast calls one message.
"""

import collections
from collections.abc import Iterator
from dataclasses import dataclass


@dataclass
class Offered:
    """A producer or handler is about to send this work."""

    name: str


@dataclass
class Accepted:
    """The send was confirmed."""

    name: str
    bundle: str = ""


@dataclass
class Withdrawn:
    """The application has tried to cancel this work."""

    name: str


@dataclass
class Handled:
    queue: str
    id: str
    name: str
    succeeded: bool


@dataclass
class Charged:
    """A handler, the consumer of dead letters or an operator saw that a job has at least this many failures."""

    id: str
    name: str
    failures: int
    queue: str = ""


@dataclass
class WorkerLost:
    """A worker has crashed, or was cut off until now. It may have held work that was offered earlier."""

    jobs_per_queue: int = 8


@dataclass
class Forwarded:
    """A handler is about to ack its job and to send this successor, in one step."""

    name: str
    successor: str


@dataclass
class Arrived:
    """A handler has got work that is always sent or published with the same dedup id."""

    id: str
    name: str


@dataclass
class Starved:
    """A healthy job has not started, although the worker of its queue had a free slot all along."""

    name: str


@dataclass
class Began:
    """A handler has got this job. Its queue has one worker with one slot, so this is the order of the deliveries."""

    queue: str
    name: str
    failures: int


@dataclass
class Reported:
    queue: str
    id: str
    name: str
    state: str


@dataclass
class BundleReported:
    """The state of a bundle that has no final job."""

    bundle: str
    state: str


@dataclass
class FinalJob:
    bundle: str
    id: str
    succeeded: int
    others: int


@dataclass
class Drained:
    """The producers have stopped, and the workers have gone on for as long as they made progress."""

    left: dict[str, int]


@dataclass
class Outage:
    what: str


def each(history: list, kind: type) -> Iterator:
    """The records of one kind, with their positions."""
    return ((at, record) for at, record in enumerate(history) if isinstance(record, kind))


def parts_of(history: list, bundle: str) -> set[str]:
    return {sent.name for _, sent in each(history, Accepted) if sent.bundle == bundle}


def successes(history: list) -> set[str]:
    return {run.name for _, run in each(history, Handled) if run.succeeded}


def done_means_succeeded(history: list) -> Iterator[str]:
    succeeded, failed = set(), set()
    for at, record in enumerate(history):
        match record:
            case Handled(queue, id):
                (succeeded if record.succeeded else failed).add((queue, id))
            case Reported(queue, id, name, "done") if (queue, id) not in succeeded:
                seen = "only failed" if (queue, id) in failed else "never ran it"
                yield f"a job is done although its queue's handler {seen}: {name} in {queue}"
            case BundleReported(bundle, "done") if missing := parts_of(history, bundle) - successes(history[:at]):
                yield f"a bundle is done although parts did not succeed: {sorted(missing)}"


def excuse(losses: list[WorkerLost], earliest: int, wanted: int, used: collections.Counter) -> int:
    """Let up to `wanted` of the losses from number `earliest` on excuse one failure each. Returns how many do.

    `used` counts the jobs of this queue that each loss has excused already.
    """
    left = {number: losses[number].jobs_per_queue - used[number] for number in range(earliest, len(losses))}
    chosen = sorted((number for number in left if left[number] > 0), key=left.get, reverse=True)[: max(wanted, 0)]
    used.update(chosen)
    return len(chosen)


def failures_have_a_cause(history: list) -> Iterator[str]:
    losses, lost_before_offer = [], {}
    failed, charged, started = collections.Counter(), {}, set()
    for record in history:
        match record:
            case Offered(name):
                lost_before_offer.setdefault(name, len(losses))
            case WorkerLost():
                losses.append(record)
            case Handled(id=id, succeeded=False):
                failed[id] += 1
            case Charged(id, _, 0):
                started.add(id)
            case Charged(id, _, failures) if id not in charged or failures > charged[id].failures:
                charged[id] = record
    used = collections.defaultdict(collections.Counter)  # by queue
    # The youngest jobs choose first, because the fewest losses can excuse them.
    for record in sorted(charged.values(), key=lambda record: -lost_before_offer[record.name]):
        own = failed[record.id]
        causes = own + excuse(losses, lost_before_offer[record.name], record.failures - own, used[record.queue])
        if record.failures > causes:
            what = f"a healthy {record.name.partition('-')[0]}" if record.id in started else "a job that no handler saw"
            yield f"{what} was charged: {record.name} has {record.failures} failures, and {causes} have a cause"


def final_jobs_can_tell(history: list) -> Iterator[str]:
    first_ids = {}
    for at, final in each(history, FinalJob):
        parts = parts_of(history, final.bundle)
        succeeded = len(parts & successes(history[:at]))
        if final.succeeded + final.others != len(parts):
            yield f"a final job counts other parts than were sent: {final} for {len(parts)} parts"
        elif final.succeeded > succeeded:
            yield f"a final job counts successes that did not happen: {final} after {succeeded}"
        if first_ids.setdefault(final.bundle, final.id) != final.id:
            yield f"a bundle has two final jobs: {final.bundle}"


def backlogs_drain(history: list) -> Iterator[str]:
    for _, starved in each(history, Starved):
        yield f"a healthy job waits beside a free slot: {starved.name}"
    for at, drained in each(history, Drained):
        accepted = {sent.name for _, sent in each(history[:at], Accepted)}
        ended = {record.name for _, record in each(history, Handled | Withdrawn)}
        charged = {record.name for _, record in each(history, Charged) if record.failures}
        ended |= charged
        # A job that has left its queue without a failure was acked, and so has sent its successor.
        accepted |= {step.successor for _, step in each(history[:at], Forwarded) if step.name not in charged}
        if drained.left:
            yield f"the workers cannot empty the backlog: {drained.left}"
        elif accepted - ended:
            yield f"accepted jobs have vanished: {sorted(accepted - ended)}"


def others_keep_serving(history: list) -> Iterator[str]:
    return (outage.what for _, outage in each(history, Outage))


def repeats_arrive_once(history: list) -> Iterator[str]:
    ids = collections.defaultdict(set)
    for _, arrival in each(history, Arrived):
        ids[arrival.name].add(arrival.id)
    return (f"work with a dedup id has several copies: {name}" for name in ids if len(ids[name]) > 1)


def retries_wait_their_turn(history: list) -> Iterator[str]:
    """If a job began after a healthy one was accepted, and then failed, its retry was ready later than that one."""
    accepted_at = {sent.name: at for at, sent in each(history, Accepted)}
    runs = list(each(history, Began))
    for at, healthy in runs:
        since = accepted_at.pop(healthy.name, at)  # Only its first run counts.
        ahead = {(run.name, run.failures) for began, run in runs if since < began < at and run.queue == healthy.queue}
        retries = len(ahead) - len({name for name, _ in ahead})
        if retries and not healthy.failures:
            yield f"a healthy job waited for retries that were ready after it: {healthy.name} for {retries}"


PROMISES = (
    done_means_succeeded,
    failures_have_a_cause,
    final_jobs_can_tell,
    backlogs_drain,
    others_keep_serving,
    repeats_arrive_once,
    retries_wait_their_turn,
)


def judge(history: list) -> list[tuple[int, str]]:
    """The broken promises, from 1 to 7. Each text names the kind of breach before its colon."""
    return [(number, text) for number, promise in enumerate(PROMISES, 1) for text in promise(history)]
