"""The cloud profile: the network and disks of three availability zones. README.md describes how each limit works."""

import contextlib
import mmap
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from .host import HOST, Failure, output

ROUND_TRIP_US = 1000
SYNC_MS = 1
IOPS = 3000
BYTES_PER_SECOND = 125_000_000
DISK_BYTES = 64 << 30  # sparse
BLKIO = Path("/sys/fs/cgroup/blkio")
PROBE_SECONDS = 2


def delay_syncs(build: Path, sync_ms: int, *wrapper: str) -> None:
    """Start this program again under the wrapper, with every sync delayed. Returns if that has happened already."""
    if os.environ.get("HOLDFAST_CLOUD_PID") == str(os.getpid()):
        return
    output("cmake", "--build", build, "--target", "slow_sync")
    os.environ.update(HOLDFAST_CLOUD_PID=str(os.getpid()), SLOW_SYNC_PROGRAM=sys.executable, SLOW_SYNC_MS=str(sync_ms))
    command = [*wrapper, str(build / "slow_sync"), *sys.argv]
    os.execvp(command[0], command)


def enter(build: Path, sync_ms: int = SYNC_MS) -> None:
    """Start this program again, with slow syncs and in its own network and mount namespaces."""
    if os.geteuid() != 0:
        raise Failure("--cloud needs root")
    delay_syncs(build, sync_ms, "unshare", "--net", "--mount")
    output("cmake", "--build", build, "--target", "bench_delay")


@contextlib.contextmanager
def network(build: Path) -> Iterator[None]:
    output("ip", "link", "set", "lo", "up")
    with subprocess.Popen([build / "bench_delay", str(ROUND_TRIP_US // 2)], stdout=subprocess.PIPE) as delay:
        try:
            if not delay.stdout.readline():
                raise Failure("--cloud needs a kernel with netfilter queues")
            os.sched_setscheduler(delay.pid, os.SCHED_FIFO, os.sched_param(1))  # busy servers must not lengthen it
            yield
        finally:
            delay.kill()


@contextlib.contextmanager
def delayed(match: str) -> Iterator[None]:
    """Delay the TCP packets that match these iptables options."""
    rule = f"OUTPUT -p tcp {match} -j NFQUEUE".split()
    output("iptables", "-A", *rule)
    try:
        yield
    finally:
        output("iptables", "-D", *rule)


def throttle(device: int, iops: int, bytes_per_second: int) -> None:
    """0 removes a limit. The kernel's writeback and journal threads run in the root cgroup, so the limit is there."""
    for kind, limit in ("iops", iops), ("bps", bytes_per_second):
        for setting in BLKIO.glob(f"blkio.throttle.*_{kind}_device"):
            setting.write_text(f"{os.major(device)}:{os.minor(device)} {limit}")


@contextlib.contextmanager
def disk(folder: Path) -> Iterator[None]:
    """Mount ext4 on a throttled loop device. Its blocks are in memory, so the nodes' disks are independent."""
    folder.mkdir()
    with open(os.memfd_create("disk"), "wb") as blocks:
        blocks.truncate(DISK_BYTES)
        image = f"/proc/{os.getpid()}/fd/{blocks.fileno()}"
        output("mkfs.ext4", "-q", "-E", "lazy_journal_init=1", image)
        output("mount", "--no-canonicalize", "-o", "loop,noinit_itable", image, folder)
    device = folder.stat().st_dev
    try:
        throttle(device, IOPS, BYTES_PER_SECOND)
        yield
    finally:
        throttle(device, 0, 0)
        output("umount", "--lazy", folder)


def per_second(step: Callable[[], object]) -> float:
    began, count = time.monotonic(), 0
    while (took := time.monotonic() - began) < PROBE_SECONDS:
        step()
        count += 1
    return count / took


def measure_limits(folder: Path) -> str:
    """What this machine enforces, for the report."""
    with socket.create_server((HOST, 0)) as server, socket.create_connection(server.getsockname()) as near:
        with server.accept()[0] as far, delayed(f"-m multiport --ports {server.getsockname()[1]}"):
            trips = per_second(lambda: (near.send(b"x"), far.send(far.recv(1)), near.recv(1)))
    with disk(folder), open(os.open(folder / "probe", os.O_CREAT | os.O_WRONLY | os.O_DIRECT), "wb") as file:
        small, large = mmap.mmap(-1, 4096), mmap.mmap(-1, 1 << 20)
        megabytes = per_second(lambda: os.pwrite(file.fileno(), large, 0)) * len(large) / 1e6
        writes = per_second(lambda: os.pwrite(file.fileno(), small, 0))
        syncs = per_second(lambda: os.fdatasync(file))
    return (
        f"Cloud profile, as measured: {1000 / trips:.2f} ms for a round trip between nodes, {1000 / syncs:.2f} ms for a"
        f" sync, and for each node {writes:,.0f} IOPS and {megabytes:,.0f} MB/s."
    )
