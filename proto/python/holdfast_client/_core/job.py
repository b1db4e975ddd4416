"""A message that a worker holds, and the options that govern its lease."""

import enum
import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TypedDict

from .._spec import Field, Limit
from .._values import Duration, Fields, milliseconds, seconds
from .slots import Slots

AFTER_CANCEL = 5.0  # seconds within which a handler is expected to end when it is cancelled
EXCUSED_DELAY = 1.0  # seconds after which a job returns whose handler has met an outage or a lack of room
AFTER_PAUSE = 1.0  # seconds after the pause of a rejected call in which its handler still counts as waiting
SHORT_RUN = 16  # messages of one group that a delivery may have, unless `ahead` asks for more


class WorkOptions(TypedDict, total=False):
    """The keyword arguments of `work`."""

    concurrency: int
    """How many handlers run at a time. Default: 1."""
    processes: int
    """Run the handlers in this many child processes, one at a time in each, instead of on threads."""
    ahead: int
    """How many further messages are fetched in advance, unless the queue has a rate limit. Default: 0."""
    filter: str
    """Only messages with one of these tags, as in "a || b"."""
    grace: Duration
    """For how long a stop lets running handlers continue before it cancels them. Default: 20 s."""
    give_up_after: Duration
    """A handler that runs for this long is cancelled, and its delivery fails. Default: 12 hours."""
    isolate_suspects: bool
    """Run a message alone if its last lease expired, because it may have killed its worker. Default: True."""
    lease: Duration
    """The length of each lease. Default: the queue's `lease`."""
    interval: Duration
    """A lease is renewed when this plus `min_life` remains. Default: a third of the lease. Needs `lease`."""
    min_life: Duration
    """A message with less time left is released, not started. Default: a sixth of the lease. Needs `lease`."""


@dataclass(frozen=True)
class Limits:
    """What a kind of job has declared. None leaves it to the queue and the worker."""

    tries: int | None = None
    time_limit: float | None = None


NO_LIMITS = Limits()


class KindsHandler:
    """The base of a handler that knows only some tags. Its worker takes no others."""

    limits: Mapping[str, Limits]
    """By tag."""
    slots: Slots | None = None


class Policy:
    """Validated `WorkOptions`, in seconds."""

    def __init__(self, queue: str, options: WorkOptions) -> None:
        if unknown := options.keys() - WorkOptions.__optional_keys__:
            raise TypeError(f"unknown option: {', '.join(sorted(unknown))}")
        self.queue = queue
        given: Mapping[str, object] = options
        for name, least in ("processes", 1), ("concurrency", 1), ("ahead", 0):
            if not isinstance(value := given.get(name, least), int):
                raise TypeError(f"{name} must be an integer, not {value!r}")
            if value < least:
                raise ValueError(f"{name} must be at least {least}")
        self.in_processes = "processes" in options
        self.concurrency, ahead = options.get("concurrency", options.get("processes", 1)), options.get("ahead", 0)
        if options.get("processes", self.concurrency) != self.concurrency:
            raise ValueError("each process runs one handler at a time, so leave out concurrency if you give processes")
        self.capacity = self.concurrency + ahead
        if self.capacity > Limit.CREDIT:
            raise ValueError(f"concurrency plus ahead must be at most {Limit.CREDIT}")
        self.grace = seconds(options.get("grace", 20), "grace")
        self.give_up_after = seconds(options.get("give_up_after", 12 * 3600), "give_up_after")
        self.interruptible = True
        """False if a framework runs the handlers, so that they cannot be cancelled."""
        self.hears_cancels = True
        """False if a handler has no use for the news that its job was cancelled."""
        self.subscription: Fields = {
            Field.QUEUE: queue,
            Field.FILTER: options.get("filter"),
            Field.MAX_RUN: min(Limit.BATCH, max(SHORT_RUN, 1 + ahead)),
        }
        if options.get("isolate_suspects", True):
            self.subscription[Field.ISOLATE] = True
        self.slots: Slots | None = None
        """Set if the worker shares its slots with those of other queues."""
        self._limits: Mapping[str, Limits] = {}
        self.interval_share, self.min_life_share = 1 / 3, 1 / 6
        if "lease" in options:
            lease = seconds(options["lease"], "lease")
            interval = seconds(options.get("interval", lease / 3), "interval")
            min_life = seconds(options.get("min_life", lease / 6), "min_life")
            if not 0 < interval <= interval + min_life < lease:
                raise ValueError("lease must be longer than interval plus min_life, and interval must be positive")
            self.interval_share, self.min_life_share = interval / lease, min_life / lease
            self.subscription[Field.LEASE] = milliseconds(lease)
        elif "interval" in options or "min_life" in options:
            raise ValueError("interval and min_life need lease")

    def follow(self, handler: object) -> None:
        """Take over what a handler of kinds has declared."""
        if isinstance(handler, KindsHandler):
            self._limits, self.slots = handler.limits, handler.slots
            self.subscription[Field.FILTER] = "||".join(handler.limits)

    def tries(self, fields: Fields) -> int | None:
        return self._limits.get(fields.get(Field.TAG, ""), NO_LIMITS).tries

    def time_limit(self, fields: Fields) -> float:
        return self._limits.get(fields.get(Field.TAG, ""), NO_LIMITS).time_limit or self.give_up_after

    def overdue_reason(self, fields: Fields) -> str:
        is_own = self._limits.get(fields.get(Field.TAG, ""), NO_LIMITS).time_limit is not None
        name = "the time limit of its kind" if is_own else "give_up_after"
        return f"the handler exceeded {name} ({self.time_limit(fields):g}s)"


class State(enum.Enum):
    WAITING = enum.auto()
    RUNNING = enum.auto()
    SETTLING = enum.auto()
    ENDED = enum.auto()


class Cancellation(enum.Enum):
    CANCELLED = "its job was cancelled"
    LEASE_LOST = "its lease was lost"
    GAVE_UP = "it exceeded give_up_after"
    STOPPING = "the worker is stopping"


@dataclass(slots=True, eq=False)
class Job:
    """Its times are those of the host's clock.

    The handler's thread writes only `give_up_at`, `saw_cancellation`, `self_settling`, `result` and `progress`.
    Its calls write `waits_until`.
    """

    fields: Fields
    lease: float
    expires_at: float
    suspicion: int = 0
    arrived_at: float = 0.0
    state: State = State.WAITING
    give_up_at: float = math.inf
    waits_until: float = -math.inf
    """Until then, a rejected call of the handler waits for its retry, so the time limit charges no failure."""
    extra_lease: float = 0.0
    """Added to each renewal of a suspect that has outlasted its isolation. After a crash, the others return first."""
    renewing: bool = False
    renewable: bool = True
    follower: Job | None = None
    """The next message of its run."""
    follows: bool = False
    """It waits behind another message of its run."""
    is_stopping: bool = False
    """Its worker has begun to stop, so the next checkpoint ends its handler."""
    cancellation: Cancellation | None = None
    saw_cancellation: bool = False
    """The handler was interrupted, or has found itself cancelled, so it may return with its work half done."""
    self_settling: bool = False
    """The handler is settling the message, or has done so. A rejected renewal then means nothing."""
    result: Fields | None = None
    """The result of the handler's own settle."""
    progress: str | None = None
    stored_progress: str | None = None
    next_progress_at: float = 0.0
    """A renewal is not sent early for `progress` before this time."""
    unverified: bool = False
    """It may have been cancelled while there was no subscription. A renewal will tell."""

    def set_progress(self, text: str) -> None:
        self.progress = text

    def note_pause(self, ends_at: float) -> None:
        """A call of the handler was rejected, and is repeated at this time."""
        self.waits_until = max(self.waits_until, ends_at + AFTER_PAUSE)

    def report(self, settling: bool, result: Fields | None = None) -> None:
        """The handler begins to settle the message itself, has done so with this result, or has failed to."""
        self.self_settling = settling
        if result is not None:
            self.result = result
