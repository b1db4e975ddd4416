"""Handlers in child processes."""

import os
import random
import signal
from pathlib import Path

import holdfast_client as hf
import pytest
from conftest import await_stats, stored_errors
from support import until

HANDLER = """
import ctypes, re, subprocess
def handle(message):
    kind = message.text().split()[0]
    if kind == "hang":
        print("hanging", os.getpid(), os.getppid(), subprocess.Popen(["sleep", "600"]).pid)
        re.match("(a+)+$", "a" * 100 + "b")  # holds the GIL
    elif kind == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    elif kind == "crash":
        ctypes.string_at(0)
    elif kind == "_exit":
        os._exit(3)
    elif kind == "exit":
        sys.exit(2)
    elif kind == "throw":
        raise ValueError("out of paper")
    elif kind == "pid":
        print(message.text(), os.getpid(), os.getppid())
import resource
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
"""
REASONS = {
    "hang": "give_up_after",
    "kill": "SIGKILL",
    "crash": "SIGSEGV",
    "_exit": "exited with code 3",
    "exit": "SystemExit",
    "throw": "out of paper",
}


def await_death(pids):
    def is_dead(pid):
        try:
            return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "Z"
        except (FileNotFoundError, ProcessLookupError):
            return True

    until(lambda: all(map(is_dead, pids)))


def test_bad_jobs_harm_no_others(holdfast, run):
    seed = int(os.environ.get("HOLDFAST_SEED", 41))
    print(f"HOLDFAST_SEED={seed}")
    jobs, dead = holdfast.client.queue("jobs"), holdfast.client.queue("dead")
    dead.create()
    jobs.create(max_failures=3, dead_letter="dead", retry_initial=0)
    bad = [f"{list(REASONS)[number % len(REASONS)]} {number}" for number in range(20)]
    bodies = bad + [f"ok {number}" for number in range(980)]
    random.Random(seed).shuffle(bodies)
    jobs.send_batch(bodies)
    sleeping = HANDLER.replace('re.match("(a+)+$", "a" * 100 + "b")', "time.sleep(600)")
    program = run(sleeping + "jobs.work(handle, processes=8, give_up_after=2)")
    await_stats(jobs, acked_total=980, dead_lettered=20)
    letters = {message.text(): message.details.dead_letters[0] for message in dead.receive(max=20)}
    assert sorted(letters) == sorted(bad)
    for body, letter in letters.items():
        assert letter.failures == 3 and REASONS[body.split()[0]] in letter.last_error, (body, letter)
    program.process.terminate()
    program.ends()


def test_the_time_limit_kills_the_child_and_its_programs(jobs, run):
    jobs.send_batch(["hang", "ok"])
    program = run(HANDLER + "jobs.work(handle, processes=1, give_up_after=2)")
    child, _, sleep = program.await_line("hanging").split()
    await_death([child, sleep])
    await_stats(jobs, failed=1, acked_total=1)


def test_the_time_limit_charges_no_child_that_waits_for_room(jobs, run):
    jobs.send("job")
    program = run("""
full = client.queue("full")
full.create(max_messages=1)
full.send("ballast")
def handle(message):
    print("run", message.deliveries, message.failures)
    full.send("next")
jobs.work(handle, processes=1, give_up_after=5)
""")
    assert program.await_line("run 2").strip() == "0"


def test_no_child_outlives_the_parent(jobs, run):
    jobs.send("hang")
    program = run(HANDLER + "jobs.work(handle, processes=2)")
    pids = program.await_line("hanging").split()
    program.kill()
    await_death(pids)


@pytest.mark.parametrize("victim", ["child", "server"])
def test_a_process_that_dies_while_idle_fails_no_message(jobs, run, victim):
    jobs.send("pid first")
    program = run(HANDLER + "jobs.work(handle, processes=1)")
    child, server = program.await_line("pid first").split()
    await_stats(jobs, acked_total=1)
    os.kill(int(child if victim == "child" else server), signal.SIGKILL)
    await_death([child])
    jobs.send("pid second")
    await_stats(jobs, acked_total=2, failed=0)


def test_progress_results_and_cancels_cross_processes(jobs, run):
    jobs.set(keep_finished=3600, lease=3600)
    long, short = jobs.send("long").id, jobs.send("short").id
    program = run("""
        def handle(message):
            if message.text() == "long":
                message.set_progress("halfway")
                message.cancelled.wait()
                print("cause", message.cancel_cause)
            message.set_result(json=[42])
        jobs.work(handle, processes=1)
        """)
    until(lambda: jobs.status(id=long).progress == "halfway")
    jobs.cancel(id=long, revoke=True)
    assert program.await_line("cause") == "cancelled"
    assert jobs.wait(id=short).result == b"[42]"


def test_closures_verdicts_and_message_methods(holdfast, jobs, run):
    other = holdfast.client.queue("other")
    other.create()
    jobs.send_batch(hf.Outgoing(body, group="g") for body in ("extend", "finish", "send", "ack", "reject", "later"))
    program = run("""
        def later(message):
            raise holdfast.Later(3600)
        actions = {
            "extend": lambda message: message.extend(600),
            "finish": lambda message: message.finish(send=[holdfast.Outgoing("forwarded", queue="other")]),
            "send": lambda message: client.queue("other").send("sent"),
            "ack": lambda message: message.ack(),
            "reject": lambda message: holdfast.Reject("no"),
            "later": later,
        }
        with jobs.worker(lambda message: actions[message.text()](message), processes=2, ahead=4):
            input()
        """)
    await_stats(jobs, acked_total=4, parked=1, scheduled=1)
    program.resume()
    program.ends()
    assert [message.text() for message in other.receive(max=9)] == ["forwarded", "sent"] and not program.log


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_to_all_processes_stops_gracefully(jobs, run, number):
    jobs.send_batch(["x", "prefetched"])
    program = run("""
        def handle(message):
            print("began", os.getpid(), os.getppid())
            input()
        client.serve(jobs.consumer(handle, processes=1, ahead=1))
        """)
    pids = program.await_line("began").split()
    await_stats(jobs, leased=2)
    os.killpg(program.process.pid, number)
    for pid in pids:
        os.kill(int(pid), number)
    await_stats(jobs, ready=1)
    program.resume()
    program.ends()
    await_death(pids)
    assert jobs.stats().acked_total == 1 and not program.log


def test_a_stop_cancels_and_then_kills(jobs, run):
    jobs.send_batch(["polite", "deaf"])
    program = run("""
        def handle(message):
            os.write(1, message.body + b"\\n")
            if message.text() == "deaf":
                time.sleep(600)
            print("cancelled", message.cancelled.wait())
        jobs.work(handle, processes=2, grace=0)
        """)
    program.await_line("polite"), program.await_line("deaf")
    program.process.terminate()
    assert "cancelled True" in program.ends()
    await_stats(jobs, ready=2, failed=0)


def test_spans_of_children_are_exported(holdfast, jobs, run):
    trace = "ab" * 16
    for body in "ok", "_exit":
        jobs.send(body, attributes={"traceparent": f"00-{trace}-{'cd' * 8}-01"})
    program = run("""
        from holdfast_client.otel import Tracing
        from opentelemetry.sdk.trace import TracerProvider, export
        line = lambda span: f"{span.name} {span.context.trace_id:x} {span.attributes.get('error.type')}\\n"
        provider = TracerProvider()
        provider.add_span_processor(export.BatchSpanProcessor(export.ConsoleSpanExporter(formatter=line)))
        jobs = holdfast.Client(hooks=Tracing(provider)).queue("jobs")
        both = multiprocessing.Barrier(2)
        def handle(message):
            both.wait()
            jobs.send("x", delay=3600) if message.text() == "ok" else os._exit(3)
        jobs.work(handle, processes=2)
        """)
    await_stats(jobs, acked_total=1, failed=1)
    program.process.terminate()
    expected = [f"process jobs {trace} None", f"process jobs {trace} ProcessDied", f"send jobs {trace} None"]
    assert sorted(program.ends()) == expected
    assert "exited with code 3" in stored_errors(holdfast)["_exit"]


def test_a_pipeline_drains_a_full_budget(holdfast, jobs, run):
    holdfast.client.ops.policy_set(pattern="*", attributes={}, max_total_bytes=1 << 20)
    second, third = stages = [holdfast.client.queue(name) for name in ("second", "third")]
    for stage in stages:
        stage.create()
    jobs.send_batch(["x" * 20_000] * 4)
    with hf.Client(timeout=1) as impatient:
        until(lambda: is_rejected(impatient.queue("jobs")))
    count = jobs.stats().ready
    run("""
        client.serve(
            jobs.consumer(lambda message: client.queue("second").send(message.body), processes=2),
            client.queue("second").consumer(
                lambda message: message.finish(send=[holdfast.Outgoing(message.body, queue="third")]), processes=1
            ),
            client.queue("third").consumer(id, processes=1),
        )
        """)
    for stage in jobs, second, third:
        await_stats(stage, acked_total=count, failed=0)


def is_rejected(queue):
    try:
        queue.send("x" * 20_000)
    except hf.HoldfastError as error:
        return isinstance(error, hf.QueueFull)
    return False


def test_a_worker_starts_where_warnings_are_errors(jobs, run):
    """Python warns about a fork beside other threads, and the client has one."""
    source = """
jobs.send("x")
with jobs.worker(lambda message: None, processes=1):
    input()
"""
    program = run(source, PYTHONWARNINGS="error")
    await_stats(jobs, acked_total=1)
    program.resume()
    program.ends()
    assert program.log == ""
