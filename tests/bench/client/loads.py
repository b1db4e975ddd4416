"""The load programs, their settings, and what each is told to do. README.md has the method."""

from typing import NamedTuple


class Load(NamedTuple):
    name: str
    program: str  # as `prepare` names it
    server: str = "holdfast"  # a key of servers.SYNCED
    warm_up: float = 0.3  # seconds
    language: str = ""  # the table of its jobs; without one it runs only lives
    senders: int = 0
    slots: int = 0
    backlog_per_second: int = 0  # about as many jobs as it can handle, since filling the queue takes time
    control: bool = False  # the client and the nodes are those of --control
    kinds: bool = False  # its jobs are declared as a kind, so it has no lives and no control


class Task(NamedTuple):
    mode: str  # the first argument of a load program
    concurrency: int = 0  # senders or slots


LOADS = [  # in each table, the other rows are compared with the first
    Load("bench", ""),
    Load("java", "java", warm_up=4),
    Load("river", "river", "postgres", 0.3, "Go", 64, 100, 20_000),
    Load("go", "go", "holdfast", 0.3, "Go", 64, 100, 60_000),
    Load("go-kinds", "go-kinds", "holdfast", 0.3, "Go", 64, 100, 60_000, kinds=True),
    Load("bullmq", "bullmq", "redis", 1, "Node.js", 64, 100, 20_000),
    Load("bullmq-everysec", "bullmq", "redis-everysec", 1, "Node.js", 64, 100, 20_000),
    Load("node", "node", "holdfast", 1, "Node.js", 64, 100, 45_000),
    Load("node-kinds", "node-kinds", "holdfast", 1, "Node.js", 64, 100, 45_000, kinds=True),
    Load("dramatiq", "dramatiq", "redis", 0.3, "Python", 8, 8, 10_000),
    Load("python", "python", "holdfast", 0.3, "Python", 8, 8, 35_000),
    Load("python-default", "python-default", "holdfast", 0.3, "Python", 8, 8, 20_000),
    Load("python-kinds", "python-kinds", "holdfast", 0.3, "Python", 8, 8, 35_000, kinds=True),
    Load("asyncio", "asyncio", "holdfast", 0.3, "Python", 8, 8, 25_000),
]
MEASUREMENTS = ["lives", "send", "sends", "jobs", "start", "senders"]
LIVES = Task("lives")
KINDS_OF_SEND = {"plain": "plain", "sends": "with a key and a dedup id"}  # by their mode


def comparison_tasks(load: Load) -> dict[str, Task]:
    """The measurements in which a client runs beside its peer."""
    return {
        "send": Task("sends", 1),
        "sends": Task("sends", load.senders),
        "jobs": Task("jobs", load.slots),
        "start": Task("start", load.slots),
    }


def tasks_of(load: Load, measurement: str, senders: list[int]) -> list[Task]:
    if measurement == "lives":
        return [LIVES] if load.server == "holdfast" and not load.kinds and load.program != "python-default" else []
    if measurement == "senders":
        return [Task(mode, number) for number in senders for mode in KINDS_OF_SEND] if load.program == "go" else []
    return [comparison_tasks(load)[measurement]] if load.language else []
