"""A message that a worker holds, and the options that govern its lease."""

import enum
import math
from dataclasses import dataclass
from typing import TypedDict

from .._spec import Field, Limit
from .._values import Duration, Fields, milliseconds, seconds


class WorkOptions(TypedDict, total=False):
    """The keyword arguments of `work`."""

    concurrency: int
    """How many handlers run at a time. Default: 1."""
    ahead: int
    """How many further messages are fetched in advance. Default: 0."""
    filter: str
    """Only messages with one of these tags, as in "a || b"."""
    grace: Duration
    """For how long a stop lets running handlers continue before it cancels them. Default: 20 s."""
    give_up_after: Duration
    """A handler that runs for this long is cancelled, and its delivery fails. Default: 12 hours."""
    lease: Duration
    """The length of each lease. Default: the queue's `lease`."""
    interval: Duration
    """A lease is renewed when this plus `min_life` remains. Default: a third of the lease. Needs `lease`."""
    min_life: Duration
    """A message with less time left is released, not started. Default: a sixth of the lease. Needs `lease`."""


class Policy:
    """Validated `WorkOptions`, in seconds."""

    def __init__(self, queue: str, options: WorkOptions) -> None:
        if unknown := options.keys() - WorkOptions.__optional_keys__:
            raise TypeError(f"unknown option: {', '.join(sorted(unknown))}")
        self.queue = queue
        self.concurrency = options.get("concurrency", 1)
        self.capacity = self.concurrency + options.get("ahead", 0)
        if not 1 <= self.concurrency <= self.capacity <= Limit.CREDIT:
            raise ValueError(f"concurrency must be at least 1, ahead at least 0, and their sum at most {Limit.CREDIT}")
        self.grace = seconds(options.get("grace", 20))
        self.give_up_after = seconds(options.get("give_up_after", 12 * 3600))
        self.subscription: Fields = {Field.QUEUE: queue, Field.FILTER: options.get("filter")}
        self.interval_share, self.min_life_share = 1 / 3, 1 / 6
        if "lease" in options:
            lease = seconds(options["lease"])
            interval, min_life = seconds(options.get("interval", lease / 3)), seconds(
                options.get("min_life", lease / 6)
            )
            if not 0 < interval <= interval + min_life < lease:
                raise ValueError("lease must be longer than interval plus min_life, and interval must be positive")
            self.interval_share, self.min_life_share = interval / lease, min_life / lease
            self.subscription[Field.LEASE] = milliseconds(lease)
        elif "interval" in options or "min_life" in options:
            raise ValueError("interval and min_life need lease")


class State(enum.Enum):
    WAITING = enum.auto()
    RUNNING = enum.auto()
    SETTLING = enum.auto()
    ENDED = enum.auto()


class Cancellation(enum.Enum):
    LEASE_LOST = "its lease was lost"
    GAVE_UP = "the handler ran for longer than give_up_after"
    STOPPING = "the worker is stopping"


@dataclass(slots=True, eq=False)
class Job:
    """Its times are those of the host's clock.

    The handler's thread writes only `give_up_at`, `self_settling` and `result`.
    """

    fields: Fields
    lease: float
    expires_at: float
    state: State = State.WAITING
    give_up_at: float = math.inf
    renewing: bool = False
    renewable: bool = True
    follower: "Job | None" = None
    """The next message of its run."""
    cancellation: Cancellation | None = None
    self_settling: bool = False
    """The handler is settling the message, or has done so. A rejected renewal then means nothing."""
    result: Fields | None = None
    """The result of the handler's own settle."""
