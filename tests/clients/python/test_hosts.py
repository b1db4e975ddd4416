"""uWSGI and `uv run`, from tests/tools/python-hosts."""

import os
import re
import signal
import urllib.request
from pathlib import Path

import pytest
from conftest import PRELUDE, await_stats
from support import PATIENCE, until

PROGRAMS = Path(os.environ["HOLDFAST_HOSTS"])
APPLICATION = """
jobs.ensure()
jobs.send("at import")
def application(_, start_response):
    start_response("200 OK", [])
    return [jobs.send("x").id.encode()]
"""
HANDLERS = """
def handle(message):
    print("began", os.getpid())
    input()
async def handle_async(message):
    await asyncio.to_thread(handle, message)
async def serve():
    async with holdfast.AsyncClient() as own:
        await own.serve(own.queue("jobs").consumer(handle_async, ahead=1))
async def cancel_on_signals():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
    await serve()
"""
WORKERS = {
    "work": ("jobs.work(handle, ahead=1)", signal.SIGTERM),
    "background": ("jobs.worker(handle, ahead=1)\nwhile True: time.sleep(0.05)", signal.SIGTERM),
    "serve": ("asyncio.run(serve())", signal.SIGTERM),
    "ctrl-c": ("asyncio.run(serve())", signal.SIGINT),
    "own signal handler": ("asyncio.run(cancel_on_signals())", signal.SIGTERM),
}


@pytest.mark.parametrize("threads", ["--enable-threads", "--threads=2"])
def test_sends_under_uwsgi_which_forks_in_c(jobs, run, tmp_path, threads):
    (tmp_path / "shop.py").write_text(PRELUDE + APPLICATION)
    options = ["--master", "--processes=2", threads, "--http-socket=127.0.0.1:0", f"--wsgi-file={tmp_path}/shop.py"]
    server = run([PROGRAMS / "uwsgi", *options], python=PROGRAMS / "python")
    address = until(lambda: re.search(r"bound to TCP address (\S+)", server.log))[1]
    for _ in range(6):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}", timeout=PATIENCE).close()
    assert jobs.stats().ready == 7


@pytest.mark.parametrize("kind", WORKERS)
def test_one_stop_that_reaches_uv_and_its_worker(jobs, run, tmp_path, kind):
    """The launcher gets its signal second, so that the two cannot merge. The program gives the copy ample time."""
    main, stop = WORKERS[kind]
    patient = "from holdfast_client import _async_worker, _signals\n_async_worker.SAME_STOP = _signals.SAME_STOP = 99\n"
    (tmp_path / "worker.py").write_text(PRELUDE + patient + HANDLERS + main)
    jobs.send_batch(["running", "prefetched"])
    uv = [PROGRAMS / "uv", "run", "--no-project", "--offline", "--no-cache", "--python", PROGRAMS / "python"]
    program = run(["-c", "import os, sys; os.execv(sys.argv[1], sys.argv[1:])", *uv, "python", "-u", "../worker.py"])
    worker = int(program.await_line("began"))
    assert worker != program.process.pid
    await_stats(jobs, leased=2)
    os.kill(worker, stop)
    await_stats(jobs, ready=1)
    program.process.send_signal(stop)
    jobs.receive(wait=0.5, filter="none")  # An ignored signal causes no event to wait for.
    program.resume()
    program.process.wait(PATIENCE)
    assert jobs.stats().acked_total == 1, program.log
