"""What became of a job, as plans. Their docstrings are those of the public methods."""

import math
import time
from datetime import datetime

from ._calls import Named, target
from ._core.call import Request
from ._plan import Plan
from ._spec import Field, Limit, Op
from ._values import Duration, Fields, seconds, unix_ms
from .errors import NoLeader, Timeout
from .records import Job, JobState

LONG_POLL = 30.0  # seconds for which one request waits
UNFINISHED = JobState.WAITING, JobState.RUNNING, JobState.RETRYING


def status(self: Named, *, key: str | None = None, id: str | None = None) -> Plan[Job]:
    """The status of the job with this key or id. Its `state` is `UNKNOWN` if the queue knows no such job."""
    reply = yield Request(Op.JOB_STATUS, {Field.QUEUE: self.name, **target(key, id)})
    return Job.decode(reply.fields[Field.JOB])


def wait(self: Named, *, key: str | None = None, id: str | None = None, timeout: Duration | None = None) -> Plan[Job]:
    """Wait until the job has ended or is unknown, and return its status.

    When `timeout` has passed, it returns the current status, so check `state`. Without one, it waits without a limit.
    """
    deadline = math.inf if timeout is None else time.monotonic() + seconds(timeout, "timeout")
    job = yield from status(self, key=key, id=id)
    fields = {Field.QUEUE: self.name, **target(None, job.id)}  # The key may come to mean another job.
    while job.state in UNFINISHED and (left := deadline - time.monotonic()) > 0:
        try:
            reply = yield Request(Op.JOB_WAIT, {**fields, Field.WAIT: math.ceil(min(left, LONG_POLL) * 1000)})
            job = Job.decode(reply.fields[Field.JOB])
        except (NoLeader, Timeout):
            if time.monotonic() >= deadline:
                raise
    return job


def finished(
    self: Named,
    *,
    key: str | None = None,
    state: JobState | None = None,
    before: datetime | None = None,
    limit: int = 100,
) -> Plan[list[Job]]:
    """List up to `limit` jobs that have ended, newest first. With `before`, only those that ended before that time."""
    fields: Fields = {Field.QUEUE: self.name, Field.KEY: key, Field.STATE: state}
    fields[Field.BEFORE] = None if before is None else unix_ms(before, "before")
    jobs: list[Job] = []
    while len(jobs) < limit:
        page = (yield Request(Op.JOB_LIST, {**fields, Field.LIMIT: min(limit - len(jobs), Limit.LIST)})).fields
        jobs += map(Job.decode, page.get(Field.JOBS, ()))
        if not page.get(Field.CURSOR):
            break
        fields[Field.CURSOR] = page[Field.CURSOR]
    return jobs
