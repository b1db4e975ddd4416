"""Requests and their outcomes."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .._error import HoldfastError
from .._spec import Field, Op
from .._values import Fields
from ..errors import InvalidArgument, SequenceTooOld

if TYPE_CHECKING:
    from .job import Job
    from .link import Link

LONG_POLLS = frozenset({Op.RECEIVE, Op.TOPIC_CHECK, Op.JOB_WAIT})


@dataclass(slots=True)
class Request:
    op: int
    fields: Fields
    entries: list[bytes] | None = None
    """The packed messages of a SEND or PUBLISH, which the producer may regroup into other requests."""
    timeout: float | None = None
    """Seconds that replace the client's timeout if they are fewer. Not for sends."""
    waits_for_room: bool = True
    """A send is retried while the queue or the disk is full."""
    job: "Job | None" = None
    """The job whose handler makes the request."""

    def wait(self) -> float:
        """Seconds for which a long poll may wait, in addition to the client's timeout."""
        return max(0, int(self.fields.get(Field.WAIT, 0))) / 1000 if self.op in LONG_POLLS else 0


@dataclass(slots=True)
class Reply:
    fields: Fields
    cluster_ms: int = 0
    clock_offset: float = 0
    """Seconds by which the cluster's clock is ahead of the host's."""
    repeated: bool = False
    """The reply to an earlier attempt was lost, so that attempt may have taken effect."""

    def host_time(self, cluster_ms: int) -> float:
        return cluster_ms / 1000 - self.clock_offset


Outcome = Reply | HoldfastError
Done = Callable[[Outcome], None]


def ignore(outcome: Outcome) -> None:
    pass


@dataclass(slots=True, eq=False)
class Call:
    """A request with its attempts. `done` runs once, unless the call is abandoned."""

    request: Request
    done: Done
    deadline: float
    backs_off: bool = True
    """If false, a temporary rejection ends the call, unless an earlier attempt is in doubt."""
    repeats: bool = True
    """If false, a lost reply ends the call, even if the operation is safe to repeat."""
    on_more: Callable[[Reply], None] | None = None
    """Makes the call a stream, which ends with its connection."""
    link: "Link | None" = field(default=None, init=False)
    level_asked_on: "Link | None" = field(default=None, init=False)
    """The connection whose level was found too low for the request, and was asked again."""
    started_at: float = field(default=0.0, init=False)
    """By the host's clock, which includes stalls."""
    request_id: int = field(default=0, init=False)
    in_doubt: bool = field(default=False, init=False)
    rejections: int = field(default=0, init=False)
    last_error: HoldfastError | None = field(default=None, init=False)
    pausing: bool = field(default=False, init=False)
    abandoned: bool = field(default=False, init=False)


def ends_session(error: BaseException | None) -> bool:
    """Whether the cluster has forgotten the producer session, or has given it a newer epoch."""
    return isinstance(error, SequenceTooOld) or isinstance(error, InvalidArgument) and error.element == "epoch"


def backoff(failures: int, error: HoldfastError) -> float:
    """Seconds before the next attempt: exponential with jitter, and at least what the cluster advises."""
    longest = min(0.25 * 2.0 ** min(failures, 8), 5)
    return max(random.uniform(longest / 4, longest), error.retry_after.total_seconds())
