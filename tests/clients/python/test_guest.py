"""The client inside a program that forks, gets signals, and exits."""

import signal
import threading

import holdfast_client as hf
import pytest
from conftest import await_stats, stored_errors
from support import PATIENCE, until

WORK = {
    "work": "jobs.work(handle)",
    "worker": "jobs.worker(handle).wait()",
    "asyncio": "asyncio.run(holdfast.AsyncClient().queue('jobs').work(handle))",
    "loop handler": """
async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
    await holdfast.AsyncClient().queue("jobs").work(handle)
asyncio.run(main())
""",
    "processes": "jobs.work(handle, processes=1)",
}

SLOW_HANDLER = """
def handle(message):
    print("began")
    input()
    client.queue("jobs").send("from the handler", delay=3600)
"""


@pytest.mark.parametrize("work", WORK)
def test_a_handler_can_terminate_its_children(jobs, run, work):
    jobs.send_batch(["x"] * 10)
    program = run("""
def handle(message):
    with multiprocessing.Pool(2) as pool:
        pool.map(abs, range(4))
    child = multiprocessing.Process(target=time.sleep, args=(600,))
    child.start()
    child.terminate()
    child.join()
    assert child.exitcode == -signal.SIGTERM
""" + WORK[work])
    await_stats(jobs, acked_total=10)
    assert program.process.poll() is None


def test_a_child_has_the_signal_handlers_from_before_work(jobs, run):
    jobs.send("x")
    program = run("""
        def own(*_): pass
        signal.signal(signal.SIGTERM, own)
        def handle(message):
            if child := os.fork():
                print("exit", os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
            else:
                handlers = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)
                sys.exit(7 if handlers == (own, signal.default_int_handler) else 1)
        jobs.work(handle)
        """)
    assert program.await_line("exit") == "7"
    await_stats(jobs, acked_total=1, failed=0)


@pytest.mark.parametrize("connected", [True, False])
def test_sends_during_exit(holdfast, jobs, run, connected):
    run(
        f"""
        import atexit
        atexit.register(lambda: jobs.send("registered before the import"))
        import holdfast_client as holdfast
        jobs = holdfast.Client("{holdfast.address.replace("127.0.0.1", "localhost")}").queue("jobs")
        atexit.register(jobs.send, "registered after the import")
        if {connected}:
            jobs.stats()
        """,
        prelude="",
    ).ends()
    assert jobs.stats().ready == 2


def test_a_finalizer_at_exit_does_not_hang(jobs, run):
    program = run("""
        class Goodbye:
            def __del__(self, send=jobs.send):
                send("bye")
        goodbye = Goodbye()
        jobs.stats()
        """)
    program.ends()


def test_host_names_after_the_main_thread_has_ended(holdfast, jobs, run):
    program = run(f"""
        address = "{holdfast.address.replace("127.0.0.1", "localhost")}"
        async def send():
            async with holdfast.AsyncClient(address) as client:
                await client.queue("jobs").send("x")
        def late():
            threading.main_thread().join()
            holdfast.Client(address).queue("jobs").send("x")
            asyncio.run(send())
        threading.Thread(target=late).start()
        """)
    program.ends()
    assert jobs.stats().ready == 2, program.log


def test_a_call_ends_although_the_engine_is_blocked(holdfast, jobs):
    release = threading.Event()
    with hf.Client(timeout=0.1) as client:
        client._runner.thread().mailbox.post(lambda: release.wait(PATIENCE))
        with pytest.raises(hf.UnknownOutcome, match="blocked"):
            client.queue("jobs").send("x")
        release.set()


# The signal handler runs inside a send, and calls `then` when the outcome of that send has arrived.
SIGNAL_IN_A_SEND = """
from support import until
engine, began = client._runner.thread(), threading.Event()

def on_signal(*_):
    began.set()
    until(lambda: engine.resuming)
    then()

def interrupt():
    holding.set()
    until(lambda: engine.mailbox._functions)
    signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
    began.wait()
    engine.loop.call_soon(engine.mailbox.drain)

signal.signal(signal.SIGUSR1, on_signal)
holding = threading.Event()
engine.mailbox.post(interrupt)
holding.wait()
"""


def test_a_caller_that_cannot_resume_does_not_block_other_calls(jobs, run):
    run(SIGNAL_IN_A_SEND + "then = lambda: jobs.send('inner')\njobs.send('outer')").ends()
    assert [message.text() for message in jobs.receive(max=3)] == ["outer", "inner"]


def test_no_call_waits_for_a_caller_that_was_interrupted(jobs, run):
    source = """
def then():
    raise KeyboardInterrupt
try:
    jobs.send("x")
except KeyboardInterrupt:
    until(lambda: not engine.resuming)
    print("forgotten")
"""
    assert run(SIGNAL_IN_A_SEND + source).ends() == ["forgotten"]


def test_exit_stops_a_background_worker_gracefully(jobs, run):
    jobs.send_batch(["x", "prefetched"])
    source = "jobs.worker(handle, ahead=1)\nbegan.wait()"
    program = run("began = threading.Event()" + SLOW_HANDLER.replace("input()", "began.set(); input()") + source)
    program.await_line("began")
    await_stats(jobs, ready=1, leased=1)
    program.resume()
    program.ends()
    await_stats(jobs, acked_total=1, leased=0, scheduled=1)


@pytest.mark.parametrize(
    ("main", "code"),
    [
        ("jobs.worker(handle, ahead=1); time.sleep(600)", -signal.SIGTERM),
        ("jobs.worker(handle, ahead=1); client.queue('other').work(id)", 0),
        ("client.serve(client.queue('other').consumer(id), jobs.consumer(handle, ahead=1))", 0),
        ("asyncio.run(tasks.queue('jobs').work(in_thread, ahead=1))", -signal.SIGTERM),
        ("asyncio.run(tasks.serve(tasks.queue('jobs').consumer(in_thread, ahead=1)))", 0),
    ],
)
def test_sigterm_lets_every_handler_finish(holdfast, jobs, run, main, code):
    other = holdfast.client.queue("other")
    other.create()
    other.send("x")
    jobs.send_batch(["x", "prefetched"])
    program = run(
        SLOW_HANDLER + "tasks = holdfast.AsyncClient()\nin_thread = lambda m: asyncio.to_thread(handle, m)\n" + main
    )
    program.await_line("began")
    await_stats(jobs, leased=2)
    await_stats(other, acked_total=int("other" in main))
    program.process.terminate()
    await_stats(jobs, ready=1)
    program.resume()
    program.ends(code)
    await_stats(jobs, acked_total=1, leased=0, scheduled=1)


def test_a_background_worker_leaves_the_programs_handler_alone(jobs):
    with jobs.worker(print):
        pass
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
    signal.signal(signal.SIGTERM, print)
    try:
        with jobs.worker(print):
            assert signal.getsignal(signal.SIGTERM) is print
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def test_a_background_worker_logs_why_it_ended(holdfast, caplog):
    worker = holdfast.client.queue("mial").worker(print)
    until(lambda: not worker.running)
    assert "mial" in caplog.text and "QueueNotFound" in caplog.text
    with pytest.raises(hf.QueueNotFound):
        worker.wait()


def test_a_handler_that_blocks_the_loop_for_good_is_interrupted(holdfast, jobs, run):
    jobs.send("hang")
    program = run("""
        async def handle(message):
            time.sleep(600 if message.text() == "hang" else 0)
        asyncio.run(holdfast.AsyncClient().queue("jobs").work(handle, concurrency=2, give_up_after=1))
        """)
    assert "give_up_after" in until(lambda: stored_errors(holdfast))["hang"]
    jobs.send("next")
    await_stats(jobs, acked_total=1)
    assert program.process.poll() is None


def test_a_result_is_reported_before_the_next_task_blocks_the_loop(jobs, run):
    """Each handler blocks the loop until the test has seen the previous ack."""
    jobs.send_batch(list("abc"))
    program = run("""
        async def handle(message):
            input()
        asyncio.run(holdfast.AsyncClient().queue("jobs").work(handle, concurrency=3))
        """)
    for done in 1, 2, 3:
        program.resume()
        await_stats(jobs, acked_total=done)


def test_exit_in_a_task_of_the_handler_fails_only_its_message(holdfast, jobs, run):
    jobs.send_batch(["gather", "wait_for", "group", "cancel"])
    program = run("""
        async def leave():
            sys.exit(2)
        async def handle(message):
            if message.text() == "gather":
                await asyncio.gather(leave())
            elif message.text() == "wait_for":
                await asyncio.wait_for(leave(), 600)
            else:
                async with asyncio.TaskGroup() as group:
                    task = group.create_task(leave())
                    assert "leave()" in repr(task)
                    if message.text() == "cancel":
                        task.cancel()
        async def main():
            async with holdfast.AsyncClient() as client:
                await client.serve(client.queue("jobs").consumer(handle))
            print(asyncio.get_running_loop().get_task_factory())
        asyncio.run(main())
        """)
    await_stats(jobs, scheduled=3, acked_total=1)
    assert all("SystemExit: 2" in error for error in stored_errors(holdfast).values())
    program.process.terminate()
    assert program.ends() == ["None"]


def test_exit_in_a_task_of_another_factory_counts_as_a_crash(jobs, run):
    jobs.send("x")
    run("""
        async def leave():
            sys.exit(2)
        async def handle(message):
            await asyncio.gather(leave())
        async def main():
            asyncio.get_running_loop().set_task_factory(lambda loop, *rest, **more: asyncio.Task(*rest, **more))
            await holdfast.AsyncClient().queue("jobs").work(handle)
        asyncio.run(main())
        """).ends(2)
    await_stats(jobs, failed=1)


@pytest.mark.parametrize("ending", ["return", "os.kill(os.getpid(), signal.SIGUSR1)"])
def test_the_end_of_an_asyncio_program_is_no_failure(jobs, run, ending):
    jobs.send("x")
    run(f"""
        signal.signal(signal.SIGUSR1, lambda *_: sys.exit())
        async def main():
            began = asyncio.Event()
            async def handle(message):
                began.set()
                if {ending != "return"}:
                    {ending}
                await asyncio.sleep(600)
            task = asyncio.create_task(holdfast.AsyncClient().queue("jobs").work(handle))
            await began.wait()
        asyncio.run(main())
        """).ends()
    await_stats(jobs, leased=0)
    assert jobs.stats().failed == jobs.stats().acked_total == 0


def test_a_later_second_signal_forces_the_stop(jobs, run):
    jobs.send("x")
    program = run("jobs.work(lambda message: print('began') or message.cancelled.wait(), grace=3600)")
    program.await_line("began")
    until(lambda: program.process.terminate() or jobs.stats().ready == 1, interval=0.2)
    assert jobs.stats().failed == 0
