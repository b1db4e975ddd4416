"""One episode: a new cluster, business between the plan's events, a limit that fills up, and a drain."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import threading
import time

from cluster import Cluster
from context import LEASE_MS
from promises.application import Application, Manual, Stopped
from promises.choices import Plan
from promises.events import EVENTS
from promises.judge import Outage, WorkerLost

MIB = 1 << 20
DISK_BYTES = 300 * MIB
NEARLY_FULL_BYTES = 258 * MIB  # Nodes reject sends below 256 MiB.

# The shortest lease that the manual allows if a busy connection goes silent. For shorter ones, see the row
# short_lease_on_a_silent_connection of tests/known_faults.
LEASE_FOR_SILENCE_MS = 10_000


def mount_small_disks(cluster: Cluster, cleanup: contextlib.ExitStack) -> None:
    for node in cluster.nodes:
        disk = cluster.folder / f"disk{node}"
        disk.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", disk], check=True)
        cleanup.callback(subprocess.run, ["umount", disk], check=True)
        (disk / "data").mkdir(mode=0o700)
        (cluster.folder / f"n{node}").symlink_to(disk / "data")


def add_ballast(cluster: Cluster) -> None:
    """Other files take most of the room on the small disks, so that a short backlog fills them."""
    for disk in cluster.folder.glob("disk*"):
        with open(disk / "ballast", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, max(1, shutil.disk_usage(disk).free - NEARLY_FULL_BYTES))


def watch_for_stalls(app: Application, ended: threading.Event) -> None:
    """All connections pass through this process, so the worker is cut off while a busy machine does not run it."""
    last = time.monotonic()
    while not ended.wait(0.1):
        if time.monotonic() - last > LEASE_MS / 4000:
            app.note(WorkerLost())
        last = time.monotonic()


def play(app: Application, plan: Plan, exercised: Plan) -> None:
    def happen(name: str) -> None:
        exercised.events.append(name)
        EVENTS[name](app)
        app.use_other_queue()

    limit = plan.settings["limit"]
    if limit == "budget":
        app.cluster.call("POLICY_SET", pattern="app-*", attributes={}, max_total_bytes=MIB)
    app.start()
    app.do_business()
    for name in plan.events[:-1]:
        happen(name)
        app.do_business()
    add_ballast(app.cluster)
    if limit != "none" and not app.fill():
        del exercised.settings["limit"]
    for name in plan.events[-1:]:
        happen(name)
    if limit == "none":
        app.do_business()
    app.finish_slow_jobs()
    if app.drain():
        for job in app.imports:
            if not job.is_closed:
                app.run_import(job)
        app.drain()
    app.look_at_parked_jobs()
    app.ask_about_jobs()


def run_episode(plan: Plan, folder: pathlib.Path, node: pathlib.Path, driver: str, manual: Manual) -> tuple[list, Plan]:
    """Returns the history, and the part of the plan that really happened."""
    limit = plan.settings["limit"]
    cluster = Cluster(folder, flags=["--quota-bytes", "4MiB"] if limit == "quota" else [])
    cluster.programs = dict.fromkeys(cluster.nodes, node)
    app = Application(cluster, driver, plan.settings, plan.seed, manual)
    if "connection_forgotten" in plan.events:
        app.lease_ms = LEASE_FOR_SILENCE_MS
    exercised, ended = Plan(plan.seed, dict(plan.settings), []), threading.Event()
    with contextlib.ExitStack() as cleanup:
        if limit == "disk":
            mount_small_disks(cluster, cleanup)
        cleanup.callback(cluster.stop)
        cleanup.callback(lambda: [program.kill() for program in app.programs])
        cleanup.callback(ended.set)
        threading.Thread(target=watch_for_stalls, args=(app, ended), daemon=True).start()
        cluster.heal()
        try:
            try:
                play(app, plan, exercised)
            finally:
                app.check_nodes()  # An exit explains whatever else has gone wrong.
        except Stopped as stopped:
            app.note(Outage(str(stopped)))
    cluster.network.reset()
    return app.history, exercised
