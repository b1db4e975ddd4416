"""Processes, ports and the disk of this machine."""

import contextlib
import os
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

HOST = "127.0.0.1"
PATIENCE_SECONDS = 120


class Failure(Exception):
    """A system or its load did not work."""


def output(*command: object, env: dict[str, str] | None = None) -> str:
    words = [str(word) for word in command]
    try:
        done = subprocess.run(
            words, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_SECONDS
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(error) from error
    if done.returncode != 0:
        raise Failure(f"{' '.join(words)}: {done.stderr or done.stdout}")
    return done.stdout.strip()


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    """A connection that fails means "not yet"."""
    end = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < end:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(0.02)
    raise Failure(f"waited {PATIENCE_SECONDS} s for {what}")


def need_free(port: int) -> None:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((HOST, port))
        except OSError as error:
            raise Failure(f"port {port} is taken: choose another --base-port") from error


def listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def group_pids(groups: list[int]) -> list[int]:
    pids = []
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if os.getpgid(pid) in groups:
                pids.append(pid)
    return pids


def group_members(groups: list[int]) -> list[list[str]]:
    """/proc/PID/stat, from the state on, of each process in these process groups."""
    members = []
    for pid in group_pids(groups):
        with contextlib.suppress(OSError):
            members.append(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split())
    return members


def own_memory_mib(pid: int) -> float:
    """RssAnon, which leaves out mapped files; 0 for a process that has ended."""
    with contextlib.suppress(OSError, IndexError):
        return int(Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0]) / 1024
    return 0


def live_processes(groups: list[int]) -> int:
    """A zombie with further threads still has its sockets."""
    return sum(fields[0] != "Z" or int(fields[17]) > 1 for fields in group_members(groups))


def steal_meter() -> Callable[[], float]:
    """Returns a function that gives the percentage of CPU time that the hypervisor has withheld since this call."""

    def ticks() -> list[int]:
        return [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]  # steal is the last

    def percent() -> float:
        after = ticks()
        return 100 * (after[-1] - before[-1]) / max(1, sum(after) - sum(before))

    before = ticks()
    return percent


def cpu_seconds(groups: list[int]) -> float:
    """User and system time, with that of children that have ended."""
    return sum(int(ticks) for fields in group_members(groups) for ticks in fields[11:15]) / os.sysconf("SC_CLK_TCK")


def disk_bytes(folder: Path, sync: bool = True) -> float:
    """Bytes written to the folder's block device; NaN if there is no such device.

    /proc/PID/io would count a whole large folio for each small write."""
    if sync:
        output("sync", "--file-system", folder)
    device = folder.stat().st_dev
    counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return int(counters.read_text().split()[6]) * 512 if counters.exists() else float("nan")
