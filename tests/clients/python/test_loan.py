"""A lone caller uses the socket itself, and a signal handler may run at any point of such a call."""

import pytest
from test_tls import cluster

# Without ticks, an offer lasts until it is recalled, so the speed of the machine decides nothing.
BORROWING = """
from holdfast_client import _loan
from holdfast_client._core import dispatcher, link
from support import PATIENCE, until
_loan.TICK = dispatcher.TICK = 10 * PATIENCE
readers, received = [], link.Link.received

def note_reader(self, data):
    readers.append(threading.current_thread().name)
    received(self, data)

link.Link.received = note_reader

def offered(client):
    "The queue `jobs` of a client that is ready to lend its engine."
    jobs = client.queue("jobs")
    jobs.send("first", dedup_id="first")
    until(lambda: client._runner._thread.loan._offer, interval=0.001)
    readers.clear()
    return jobs
"""

# Python runs signal handlers when a function begins, and after a call of C code.
AT_EACH_POINT = """
import gc

def send_with_signal(jobs, point):
    "Returns False if the call has fewer points."
    passed = 0

    def count(frame, event, _):
        nonlocal passed
        if event in ("call", "c_return") and is_borrowing(frame):
            passed += 1
            if passed == point:
                signal.raise_signal(signal.SIGUSR1)

    sys.setprofile(count)
    try:
        jobs.send(f"outer {point}")
    finally:
        sys.setprofile(None)
    return passed >= point

def is_borrowing(frame):
    while frame and frame.f_code is not _loan.Loan.borrow.__code__:
        frame = frame.f_back
    return frame is not None

def at_each_point(handler, then=lambda jobs, point: None, expected=()):
    global client
    gc.disable()  # Python ignores an exception in a finalizer.
    signal.signal(signal.SIGUSR1, handler)
    for point in range(1, 1000):
        with holdfast.Client(timeout=PATIENCE) as client:
            jobs = offered(client)
            try:
                if not send_with_signal(jobs, point):
                    break
            except expected as error:
                outcomes.append(error)
            then(jobs, point)
        until(lambda: threading.active_count() == 1, "the end of every engine", interval=0.001)
    print(point - 1)

outcomes = []
"""


def bodies(jobs):
    found = []
    while messages := jobs.receive(max=100):
        found += [message.text() for message in messages]
    assert len(set(found)) == len(found)
    return found


def points_of(run, source):
    program = run(BORROWING + AT_EACH_POINT + source, PYTHONWARNINGS="error")
    [points] = map(int, program.ends())
    assert points > 50 and program.log == ""
    return points


def test_a_lone_caller_reads_its_replies_until_the_client_has_a_worker(jobs, run):
    source = """
jobs = offered(client)
jobs.send("x"), jobs.send_batch(["y", "z"]), jobs.stats()
print(*set(readers))
with jobs.worker(lambda message: None):
    readers.clear()
    jobs.send("x")
print(*set(readers))
"""
    assert run(BORROWING + source).ends() == ["MainThread", "holdfast-io"]


def test_a_lone_caller_reads_its_replies_with_tls(tmp_path, monkeypatch, run):
    source = """
dispatcher.TICK = 0.025  # The search for the leader needs ticks.
jobs.send("first")
until(lambda: not client._runner._thread.engine.dispatcher._timer)
dispatcher.TICK = _loan.TICK
offered(client).send("x")
print(*set(readers))
body = os.urandom(200_000)  # many records
jobs.send(body)
print(jobs.receive(max=4)[-1].body == body)
"""
    with cluster(tmp_path, monkeypatch):
        assert run(BORROWING + source).ends() == ["MainThread", "True"]


def test_lending_pauses_after_calls_have_overlapped(jobs, run):
    source = """
jobs = offered(client)
loan = client._runner._thread.loan
poll = threading.Thread(target=jobs.receive, kwargs={"wait": 60, "filter": "last"})
poll.start()
until(lambda: loan.callers)
jobs.send("x", tag="last")
poll.join()
for _ in range(_loan.PAUSE_CALLS - 1):
    jobs.stats()
print(*set(readers))
offered(client).stats()
print(*set(readers))
"""
    assert run(BORROWING + source).ends() == ["holdfast-io", "MainThread"]


def test_the_thread_writes_what_the_socket_does_not_take_at_once(jobs, run):
    source = """
import socket
jobs = offered(client)
client._runner._thread.loan._offer.connection.stream.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
jobs.send("0123456789" * 20_000)
"""
    run(BORROWING + source).ends()
    assert bodies(jobs) == ["first", "0123456789" * 20_000]


@pytest.mark.parametrize("overlaps", [False, True])
def test_no_request_is_written_to_a_connection_that_has_ended_during_an_offer(jobs, run, overlaps):
    source = f"""
import socket
jobs = offered(client)
client._runner._thread.loan._offer.connection.stream.shutdown(socket.SHUT_RD)
if {overlaps}:
    client._runner.thread()
dispatcher.TICK = 0.025  # The search for the leader needs ticks.
dispatcher.may_repeat = lambda *_: False
jobs.send("x")
"""
    run(BORROWING + source).ends()
    assert bodies(jobs) == ["first", "x"]


@pytest.mark.parametrize("kind", ["KeyboardInterrupt", "TimeoutError", "ValueError"])
def test_the_exception_of_a_signal_handler_reaches_the_caller_and_the_client_goes_on(jobs, run, kind):
    source = f"""
def handler(*_):
    raise {kind}("from the handler")

def then(jobs, point):
    assert [str(error) for error in outcomes] == ["from the handler"] * point
    jobs.send(f"next {{point}}")

at_each_point(handler, then, {kind})
"""
    points = points_of(run, source)
    assert {f"next {point}" for point in range(1, points + 1)} <= set(bodies(jobs))


@pytest.mark.parametrize("how", ["send()", "other = threading.Thread(target=send); other.start(); other.join()"])
def test_a_signal_handler_can_make_a_call_or_wait_for_one(jobs, run, how):
    source = f"""
def send():
    client.queue("jobs").send(f"inner {{time.monotonic_ns()}}")

def handler(*_):
    {how}

_loan.STEP_WAIT = 0.001
at_each_point(handler)
"""
    points = points_of(run, source)
    kinds = [body.split()[0] for body in bodies(jobs)]
    assert (kinds.count("outer"), kinds.count("inner")) == (points + 1, points)


def test_a_signal_handler_can_make_a_call_while_its_thread_wakes_the_engine(jobs, run):
    source = """
import asyncio

def interrupt_wakeup(frame, event, _):
    if event == "call" and frame.f_code is asyncio.BaseEventLoop.call_soon_threadsafe.__code__:
        sys.setprofile(None)
        signal.raise_signal(signal.SIGUSR1)

jobs = offered(client)
client._runner.thread()  # This ends the lending, so each call must wake the engine.
jobs.stats()
signal.signal(signal.SIGUSR1, lambda *_: jobs.send("inner"))
sys.setprofile(interrupt_wakeup)
jobs.send("outer")
"""
    run(BORROWING + source).ends()
    assert sorted(bodies(jobs)) == ["first", "inner", "outer"]


def test_a_signal_handler_can_close_the_client(jobs, run):
    source = """
from holdfast_client import _runners
_runners.CLOSE_WAIT = 10 * PATIENCE  # A close that waits for its own caller hangs.
at_each_point(lambda *_: client.close(), expected=(holdfast.Closed, holdfast.UnknownOutcome))
"""
    points_of(run, source)
