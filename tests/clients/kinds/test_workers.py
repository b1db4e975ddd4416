"""What the worker of each language does with jobs in their stored form."""

import json
import signal
from datetime import timedelta

import pytest
from conftest import COMMANDS, QUEUES, end_of, put
from holdfast_client import JobState, Outgoing

from support import until

HOUR = timedelta(hours=1)
ORDER = {"order": 17, "to": "ann", "items": [{"sku": "a", "count": 2}]}
INVALID = [
    ({**ORDER, "order": "17"}, "the field order "),
    ({**ORDER, "order": 1.5}, "the field order "),
    ({**ORDER, "order": None}, "the field order "),
    ({**ORDER, "to": True}, "the field to "),
    ({"order": 17, "items": []}, "the field to "),
    ({**ORDER, "items": [{"sku": "a"}]}, "the field items.0.count "),
    ({**ORDER, "items": [{"sku": "a", "count": "many"}]}, "count "),
    (b'{"order": 17', "JSON"),
    (b"[17]", "it must be"),
    (b"null", "it must be"),
]
VALID = [ORDER, {**ORDER, "added": "by a newer release"}, b"\xef\xbb\xbf " + json.dumps(ORDER).encode() + b"\r\n"]


@pytest.fixture
def client(client):
    """Failed jobs stay scheduled, and no lease ends."""
    for name in QUEUES:
        client.queue(name).create(keep_finished=HOUR, retry_initial=HOUR, lease=HOUR)
    return client


def counts(client, queue):
    stats = client.queue(queue).stats()
    return stats.ready, stats.leased


def test_bodies_and_limits(holdfast, client, start):
    unknown = [put(client, "default", kind, {}) for kind in ("newer", "ecoh", None)]
    invalid = [(put(client, "default", "echo", body), text) for body, text in INVALID]
    valid = [put(client, "default", "echo", body) for body in VALID]
    empty, hanging = put(client, "reports", "nightly", b""), put(client, "bad", "hang", {})
    failing = put(client, "bad", "fail", {})
    worker = start("work", 2, 0)

    for job, text in invalid:
        status = end_of(client, "default", job)
        assert (status.state, status.deliveries) == (JobState.DEAD, 1), text
        assert "the body of echo is invalid" in status.last_error and text in status.last_error
    for job in valid:
        assert json.loads(end_of(client, "default", job).result)["count"] == 2
    assert end_of(client, "reports", empty).state == JobState.DONE
    status = end_of(client, "bad", hanging)
    assert status.state == JobState.DEAD and "exceeded the time limit of its kind" in status.last_error

    for failures in 1, 2:
        until(lambda count=failures: client.queue("bad").status(id=failing).failures == count)
        holdfast.fire_all("bad")
    status = end_of(client, "bad", failing)
    assert (status.state, status.failures) == (JobState.DEAD, 3) and "the mail server is down" in status.last_error
    assert worker.lines("last try ") == ["false", "false", "true"]

    worker.stop()
    assert [client.queue("default").status(id=job).deliveries for job in unknown] == [0, 0, 0]


def test_expired_leases_use_up_the_tries(holdfast, client, start):
    job = put(client, "bad", "hang", {})
    client.queue("bad").receive(lease=0.001)
    until(lambda: client.queue("bad").status(id=job).failures == 1)
    holdfast.fire_all("bad")
    start("work", 1, 0)
    status = end_of(client, "bad", job)
    assert status.state == JobState.DEAD and "used up its tries (1)" in status.last_error


def most_at_once(lines):
    running = most = 0
    for line in lines:
        running += line.startswith("begin") - line.startswith("end")
        most = max(most, running)
    return most


def test_all_queues_share_the_slots(client, start, tmp_path):
    """One busy queue gets all slots. Jobs that find none go back, for other workers, and then take turns."""
    names = {queue: [f"{queue}{number}" for number in range(12)] for queue in "abc"}
    for name in names["a"]:
        put(client, "a", "hold_a", {"name": name})
    worker = start("work", 3, 0)
    assert sorted(worker.await_lines("begin ", 3)) == ["a0", "a1", "a2"]

    for queue in "bc":
        for name in names[queue]:
            put(client, queue, f"hold_{queue}", {"name": name})
    taken = []
    until(lambda: taken.extend(client.queue("b").receive(max=12, wait=1)) or len(taken) == 12)
    assert {(job.deliveries, job.failures) for job in taken} == {(1, 0)}
    for job in taken:
        job.release()

    ended = 0
    while ended < 36:
        (tmp_path / worker.await_lines("begin ", ended + 1)[ended]).touch()
        ended += 1
        worker.await_lines("end ", ended)
    lines = worker.stop()
    assert most_at_once(lines) == 3
    first_half = [name[0] for name in worker.lines("begin ")[:18]]
    assert min(first_half.count(queue) for queue in "abc") >= 3, first_half
    assert [client.queue(queue).stats().failed for queue in "abc"] == [0, 0, 0]


def test_a_suspect_without_a_slot_goes_to_another_worker(holdfast, client, start, tmp_path):
    queue, job = client.queue("b"), put(client, "b", "hold_b", {"name": "suspect"})

    def expire(message, failures):
        message.extend(0.001)
        until(lambda: queue.status(id=job).failures == failures)
        holdfast.fire_all("b")
        until(lambda: counts(client, "b") == (0, 1))

    [crashing] = queue.receive()
    put(client, "a", "hold_a", {"name": "long"})
    worker = start("work", 1, 0)
    worker.await_lines("begin long")
    expire(crashing, 1)
    [released] = queue.receive(wait=60)
    assert (released.deliveries, released.failures) == (2, 1)

    expire(released, 2)
    for name in "suspect", "long":
        (tmp_path / name).touch()
    assert worker.await_lines("end ", 2) == ["long", "suspect"]


def test_one_slot_serves_each_queue_in_turn(client, start, tmp_path):
    for number in range(30):
        (tmp_path / f"a{number}").touch()
        put(client, "a", "hold_a", {"name": f"a{number}"})
    put(client, "a", "hold_a", {"name": "first"}, priority=1)
    worker = start("work", 1, 0)
    worker.await_lines("begin first")
    (tmp_path / "b").touch()
    put(client, "b", "hold_b", {"name": "b"})
    until(lambda: counts(client, "b") == (0, 1))
    (tmp_path / "first").touch()
    order = worker.await_lines("end ", 32)
    assert order.index("b") < 31 and most_at_once(worker.lines()) == 1


@pytest.mark.parametrize("order", ["fifo", "none"])
def test_a_customer_waits_with_its_prefetched_jobs(client, start, tmp_path, order):
    client.queue("a").set(group_order=order, max_inflight_per_group=1 if order == "fifo" else 10)
    jobs = [Outgoing(json={"name": "limited", "wait_ms": 3_600_000}, tag="hold_a", group="ann")]
    for name in "ann1", "ann2", "bob1", "bob2":
        (tmp_path / name).touch()
        jobs.append(Outgoing(json={"name": name}, tag="hold_a", group=name[:3]))
    worker = start("work", 1, 63)
    (tmp_path / "first").touch()
    end_of(client, "a", put(client, "a", "hold_a", {"name": "first"}))  # Only then is the worker prefetching.
    client.queue("a").send_batch(jobs)
    worker.await_lines("begin limited")
    until(lambda: counts(client, "a") == (0, 5))
    (tmp_path / "limited").touch()
    worker.await_lines("end bob", 2)
    until(lambda: counts(client, "a") == (3, 0))
    assert worker.lines("begin ") == ["first", "limited", "bob1", "bob2"]

    client.ops.queue_resume_group(queue="a", group="ann")
    assert worker.await_lines("end ", 6)[3:] == ["limited", "ann1", "ann2"]
    assert client.queue("a").stats().failed == 0


def test_batches(client, start):
    def states(jobs):
        until(lambda: counts(client, "search") == (0, 0))
        return [client.queue("search").status(id=job).state for job in jobs]

    worker = start("work", 1, 0)
    invalid = put(client, "search", "index", b"no JSON")
    assert states([invalid]) == [JobState.DEAD]
    jobs = [put(client, "search", "index", {"n": n}) for n in range(5)]
    assert states(jobs) == [JobState.DONE] * 3 + [JobState.DEAD, JobState.DONE]
    jobs = [put(client, "search", "index", {"n": n}) for n in range(-1, 4)]
    assert states(jobs) == [JobState.RETRYING] * 4 + [JobState.DEAD]
    assert "the index is down" in client.queue("search").status(id=jobs[2]).last_error
    worker.stop()
    assert list(map(json.loads, worker.lines("batch "))) == [[0, 1, 2, 3, 4], [-1, 0, 1, 2, 3]]

    job = put(client, "search", "index", {"n": 7})
    worker = start("work", 1, 0, BATCH_WAIT="0.1")
    assert end_of(client, "search", job).state == JobState.DONE and worker.lines("batch ") == ["[7]"]


@pytest.mark.parametrize("cancelled", [10, 11])
def test_a_job_that_is_cancelled_while_it_waits_is_not_in_the_batch(client, start, cancelled):
    """The others run once, even if it was the first."""
    search = client.queue("search")
    worker = start("work", 1, 0)
    for n in 10, 11, 12:
        put(client, "search", "index", {"n": n}, key=str(n))
        until(lambda held=n - 9: counts(client, "search") == (0, held))
    assert search.cancel(key=str(cancelled), revoke=True) == 1
    # The node reports the cancel to the worker before it delivers this job.
    assert end_of(client, "search", put(client, "search", "index", b"no JSON")).state == JobState.DEAD
    for n in 13, 14, 15:
        put(client, "search", "index", {"n": n})
    worker.await_lines("batch ")
    worker.stop()
    ran = [n for line in worker.lines("batch ") for n in json.loads(line)]
    assert cancelled not in ran and len(ran) == len(set(ran)) >= 4, ran


def test_ctrl_c_stops_async_handlers_without_an_exception(client, run, tmp_path):
    job = put(client, "a", "hold_a", {"name": "last"})
    worker = run("env", "--default-signal=INT", *COMMANDS["asyncio"], "work", "1", "0")
    worker.await_lines("begin last")
    worker.process.send_signal(signal.SIGINT)
    (tmp_path / "last").touch()
    assert worker.ends() == ["begin last", "end last"]
    assert end_of(client, "a", job).state == JobState.DONE
