"""Run the cases on one driver. tests/clients/run starts this."""

import importlib
import os
import pathlib
import shlex
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback

from cluster import RELAY, Cluster
from context import CASES, Context
from driver import Driver, environment
from forks import ForkServer

# The features that a driver's language or library does not have.
LACKS = {
    "c": {
        "abort",
        "cancels",
        "ends handlers",
        "environment",
        "exit",
        "forward",
        "mixed batch",
        "serve",
        "throws",
        "trace",
    },
    "cli": {"allowance", "cancels", "lease notice", "serve"},
    "python": {"abort", "interrupts"},
    "asyncio": {"fork"},
    "go": {"fork", "interrupts"},
    "js": {"exit", "fork"},
    "java": {"exit", "fork"},
}
# Without HOLDFAST_LONG, these run only with the C client and the CLI, whose drivers cost little CPU time.
HEAVY = """bad_jobs only_the_killer_collects_further_failures twenty_thousand_messages stops_among_faults
    pipeline_drains_a_full_disk pipeline_drains_a_full_quota pipeline_drains_full_queues
    handler_overfills_another_queue_after_its_wait_if_it_may handlers_send_to_their_own_full_queue
    every_way_to_send_uses_the_reserve_of_a_quota
    failure_that_a_full_disk_rejects_does_not_hold_up_the_stream""".split()


def run(name, cluster, lacks):
    """Returns whether the case passed."""
    cluster.network.reset()
    cluster.heal()
    context, start = Context(name, cluster, lacks), time.monotonic()
    crashes = []  # of a proxy or of a fault in it
    threading.excepthook = lambda crash: crashes.append(crash.exc_value)
    try:
        CASES[name][0](context)
        if crashes:
            raise crashes[0]
        print(f"ok      {name} ({time.monotonic() - start:.1f} s)", flush=True)
        return True
    except Exception:
        print(f"FAILED  {name}\n{traceback.format_exc()}the last frames:", flush=True)
        for passing in context.network.passed[-12:]:
            print(f"  node {passing.link.node} {passing.request.op} {passing.frame}"[:240], flush=True)
        return False
    finally:
        context.end()


def main():
    driver, chosen = sys.argv[1], sys.argv[2:]
    for file in sorted(pathlib.Path(__file__).with_name("cases").glob("*.py")):
        importlib.import_module("cases." + file.stem)
    if unknown := set(chosen) - set(CASES):
        sys.exit(f"no such case: {' '.join(unknown)}")
    lacks = LACKS[driver] | ({"c", "go", "js"} - {driver})  # what only that library offers or promises
    lacks |= {"direct"} if RELAY else set()  # cases that choose their own routes
    names = chosen or [name for name, (_, needs) in CASES.items() if not needs & (lacks | {"by name"})]
    if driver == "cli" and not chosen:  # It is only a worker.
        names = [name for name in names if CASES[name][0].__module__ in ("cases.events", "cases.full")]
    if not (chosen or driver in ("c", "cli") or os.environ.get("HOLDFAST_LONG")):
        names = [name for name in names if name not in HEAVY]
    if driver in ("c", "go", "java") and not (chosen or os.environ.get("HOLDFAST_LONG")):
        names.remove("long_job_that_burns_the_processor")  # With parallel threads, it tests no more than long_job.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-clients-"))
    os.environ["TMPDIR"] = str(folder)
    if driver in ("python", "asyncio"):
        Driver.fork_server = ForkServer(shlex.split(os.environ["DRIVER_COMMAND"]), environment())
    cluster = Cluster(folder / "cluster")
    try:
        failed = [name for name in names if not run(name, cluster, lacks)]
    finally:
        cluster.stop()
        if Driver.fork_server:
            Driver.fork_server.stop()
        shutil.rmtree(folder)
    print(f"{driver}: {len(names) - len(failed)} of {len(names)} cases passed", *failed)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
