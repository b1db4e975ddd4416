"""Keep a server's data out of memory: a limit that includes the page cache, or else an emptied cache."""

import contextlib
import itertools
import os
from collections.abc import Iterable
from pathlib import Path

MIB = 1 << 20
CGROUPS = Path("/sys/fs/cgroup")
numbers = itertools.count()


def own_cgroup() -> tuple[Path, str]:
    """The memory cgroup of this process, and the name of the file that holds a limit."""
    entries = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    for _, controllers, path in entries:
        if "memory" in controllers.split(","):
            return CGROUPS / "memory" / path.lstrip("/"), "memory.limit_in_bytes"
    return CGROUPS / entries[-1][2].lstrip("/"), "memory.max"


class MemoryLimit:
    """A cgroup for one server, inside the cgroup of this process. `works` is false if none can be created.

    Add a server before it writes its data, because cached pages stay charged to the cgroup that first used them."""

    def __init__(self, mib: int) -> None:
        parent, limit_file = own_cgroup()
        self.folder = parent / f"holdfast-bench-{os.getpid()}-{next(numbers)}"
        self.works = False
        try:
            self.folder.mkdir()
            with open(self.folder / limit_file, "r+") as limit:
                limit.write(str(mib * MIB))
            self.works = True
        except OSError:
            self.close()

    def add(self, pids: Iterable[int]) -> None:
        for pid in pids if self.works else ():
            with contextlib.suppress(ProcessLookupError):
                (self.folder / "cgroup.procs").write_text(str(pid))

    def close(self) -> None:
        """Call it after the server has ended."""
        with contextlib.suppress(OSError):
            self.folder.rmdir()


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


def read_bytes(pids: Iterable[int]) -> int:
    """What these processes have read from disk."""
    total = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            total += int(Path(f"/proc/{pid}/io").read_text().partition("read_bytes:")[2].split()[0])
    return total
