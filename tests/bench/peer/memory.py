"""Keep a server's data out of memory: a limit that includes the page cache, or else an emptied cache."""

import contextlib
import itertools
import os
from collections.abc import Iterable
from pathlib import Path

MIB = 1 << 20
CGROUPS = Path("/sys/fs/cgroup")
numbers = itertools.count()


def own_cgroup(controller: str) -> tuple[Path, bool]:
    """The cgroup of this process for a controller of version 1, and whether it is of version 2 instead."""
    entries = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    for _, controllers, path in entries:
        if controller in controllers.split(","):
            return CGROUPS / controller / path.lstrip("/"), False
    return CGROUPS / entries[-1][2].lstrip("/"), True


class Limit:
    """A cgroup for one server, inside the cgroup of this process. `works` is false if none can be created."""

    def __init__(self, folder: Path, limit_file: str, value: str) -> None:
        self.folder = folder
        self.works = False
        with contextlib.suppress(OSError):
            self.folder.mkdir(exist_ok=True)
            with open(self.folder / limit_file, "r+") as limit:
                limit.write(value)
            self.works = True

    def add(self, pids: Iterable[int]) -> None:
        for pid in pids if self.works else ():
            with contextlib.suppress(ProcessLookupError):
                (self.folder / "cgroup.procs").write_text(str(pid))

    def close(self) -> None:
        """Call it after the server has ended."""
        with contextlib.suppress(OSError):
            self.folder.rmdir()


class MemoryLimit(Limit):
    """Add a server before it writes its data, because cached pages stay charged to the cgroup that first used them."""

    def __init__(self, mib: int) -> None:
        parent, unified = own_cgroup("memory")
        folder = parent / f"holdfast-bench-{os.getpid()}-{next(numbers)}"
        super().__init__(folder, "memory.max" if unified else "memory.limit_in_bytes", str(mib * MIB))


class ReadLimit(Limit):
    """Reads a second from the disk that holds `data`, for the server that `memory` limits."""

    def __init__(self, memory: MemoryLimit, data: Path, reads: int) -> None:
        parent, unified = own_cgroup("blkio")
        device = f"{os.major(data.stat().st_dev)}:{os.minor(data.stat().st_dev)}"
        block = Path("/sys/dev/block", device).resolve()
        if (block / "partition").exists():
            device = (block.parent / "dev").read_text().strip()
        if unified:
            super().__init__(memory.folder, "io.max", f"{device} riops={reads}")
        else:
            super().__init__(parent / memory.folder.name, "blkio.throttle.read_iops_device", f"{device} {reads}")


def empty_page_cache(folder: Path) -> None:
    """Drop the files below `folder` from the page cache. Pages that a running process has mapped stay."""
    for path in folder.rglob("*"):
        with contextlib.suppress(OSError):
            if path.is_file():
                with open(path, "rb") as file:
                    os.fdatasync(file.fileno())
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def major_faults(pid: int, main_thread_only: bool = False) -> int:
    """The event loop of a node is its main thread."""
    stat = Path(f"/proc/{pid}/task/{pid}/stat" if main_thread_only else f"/proc/{pid}/stat")
    return int(stat.read_text().rpartition(")")[2].split()[9])


def io_counter(pids: Iterable[int], name: str) -> int:
    total = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            total += int(Path(f"/proc/{pid}/io").read_text().partition(f"{name}:")[2].split()[0])
    return total


def read_bytes(pids: Iterable[int]) -> int:
    """What these processes have read from disk."""
    return io_counter(pids, "read_bytes")


def written_bytes(pids: Iterable[int]) -> int:
    """What these processes have caused to be written to disk."""
    return io_counter(pids, "write_bytes")


def disk_written_bytes(data: Path) -> int:
    """What the disk that holds `data` has taken from all processes, or 0 if it has no counter.

    written_bytes can be far higher. Linux charges a process for a whole folio of the page cache, which may have 64
    pages, although it writes only the changed ones.
    """
    device = data.stat().st_dev
    counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return 512 * int(counters.read_text().split()[6]) if counters.exists() else 0
