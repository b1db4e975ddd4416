"""Gets each call to the leader, retries it where that is safe, and ends it at its deadline."""

import math
from functools import partial

from .._error import HoldfastError
from .._settings import Settings
from .._signals import raised_by_a_signal_handler
from .._spec import Field, Op, may_repeat
from ..errors import Closed, InvalidArgument, NoLeader, NotLeader, Timeout, Unavailable, UnknownOutcome, Unsupported
from .call import LONG_POLLS, Call, Outcome, Reply, Request, backoff
from .finder import Finder
from .host import Host, Timer
from .job import Cancellation
from .link import Link, Lost
from .repeat import HARMLESS, NUMBERED, judge, unknown

TICK, IDLE_TICK = 0.025, 0.25
STALL = 0.5  # a tick that is later than this means that the process, or its event loop, stood still


class Dispatcher:
    def __init__(self, host: Host, settings: Settings) -> None:
        self.host, self.timeout = host, settings.timeout
        self.finder = Finder(host, settings, self._leader_changed, self._may_move)
        self.closed = False
        self._calls: dict[Call, None] = {}  # in the order of their start, in which they are also written again
        self._timer: Timer | None = None
        self._interval = TICK
        self._ticked_at = 0.0
        self._stalled = 0.0
        self._rewriting = False
        self._asking_level: Link | None = None  # No call is written to it meanwhile, so none overtakes another.

    @property
    def idle(self) -> bool:
        return not self._calls

    def now(self) -> float:
        """The clock of deadlines. It omits the time in which this process stood still."""
        now = self.host.now()
        if self._timer:
            now = min(now, self._ticked_at + self._interval + STALL)
        return now - self._stalled

    def deadline(self) -> float:
        """The deadline of a call that begins now. From here on, ticks tell whether the process has stalled."""
        if self._timer is None and not self.closed:
            self._arm(TICK)
        return self.now() + self.timeout

    def pause(self, request: Request, deadline: float, failures: int, error: HoldfastError) -> float | None:
        """Seconds before a retry; None if it would be so late that its reply might miss the deadline."""
        left = deadline - min(self.timeout / 10, 1) - self.now()
        if left <= error.retry_after.total_seconds():
            return None
        pause = min(backoff(failures, error), left)
        if job := request.job:
            if job.cancellation is Cancellation.GAVE_UP:  # A thread that went on waiting would be abandoned.
                return None
            job.note_pause(self.host.now() + pause)
        return pause

    def start(self, call: Call) -> None:
        if self.closed:
            return call.done(Closed("the client is closed"))
        self._calls[call] = None
        call.started_at = self.host.now()
        if self._timer is None or self._interval != TICK:
            self._arm(TICK)
        if self.finder.leader is None:
            if not self.finder.searching:
                self.finder.search()
        elif not self._rewriting:
            self._write(call, self.finder.leader)

    def abandon(self, call: Call) -> None:
        """Make no further attempt. If one is under way, `done` still gets its outcome."""
        call.abandoned = True
        if call.link is None:
            self._calls.pop(call, None)

    def close(self) -> None:
        self.closed = True
        for call in list(self._calls):
            self._give_up(call, Closed("the client was closed"))
        self.finder.close()
        if self._timer:
            self._timer.cancel()

    def _may_move(self) -> bool:
        """Whether every open call could be repeated on another connection."""
        return all(
            call.on_more or (not call.abandoned and may_repeat(call.request.op, call.request.fields))
            for call in self._calls
        )

    def _leader_changed(self) -> None:
        # Deferred, so that the calls of a lost connection are back first and keep their order.
        if not self._rewriting:
            self._rewriting = True
            self.host.soon(self._write_waiting)

    def _write_waiting(self) -> None:
        self._rewriting = False
        leader = self.finder.leader
        if leader is None:
            if self._calls:
                self.finder.search()
            return
        for call in list(self._calls):
            if call.link is None and not call.pausing and call in self._calls:
                self._write(call, leader)

    def _write(self, call: Call, link: Link) -> None:
        if link is self._asking_level:
            return
        now = self.now()
        request, left = call.request, call.deadline - now
        if left <= 0:
            return self._give_up(call, call.last_error or Timeout("the time limit passed before the request was sent"))
        is_send = request.op in NUMBERED
        if is_send and not call.in_doubt and (late := link.sends.check(now, call.deadline, self.timeout)):
            return self._end(call, late)
        if request.op in LONG_POLLS and request.fields.get(Field.WAIT, 0) > 0:
            request.fields[Field.WAIT] = max(0, math.ceil((left - self.timeout) * 1000))
        try:
            call.request_id = link.send(request, partial(self._answered, call, link))
            call.link = link
            if is_send:
                link.sends.enter(call, now)
        except Unsupported as error:
            if call.level_asked_on is link:
                self._give_up(call, error)
            else:
                self._ask_level(call, link)
        except HoldfastError as error:
            self._end(call, error)
        except (TypeError, ValueError, OverflowError) as error:
            if raised_by_a_signal_handler(error):
                raise
            self._end(call, InvalidArgument(f"cannot encode the request: {error}"))

    def _ask_level(self, call: Call, link: Link) -> None:
        """The level may have risen. A new leader may be about to apply or raise it, so first ask whether it serves."""

        def on_ready(outcome: Outcome) -> None:
            if isinstance(outcome, Lost | NotLeader | NoLeader):
                self.finder.demote(link, outcome)
                resume()
            else:
                link.send(Request(Op.NODE_STATUS, {}), on_status)

        def on_status(outcome: Outcome) -> None:
            if isinstance(outcome, Reply):
                link.level, call.level_asked_on = max(link.level, outcome.fields.get(Field.LEVEL, 0)), link
            else:
                link.fail(outcome)
            resume()

        def resume() -> None:
            if link is self._asking_level:
                self._asking_level = None
            self._leader_changed()

        self._asking_level = link
        link.send(Request(Op.NODE_STATUS, {Field.WANT_READY: True}), on_ready)

    def _answered(self, call: Call, link: Link, outcome: Outcome) -> None:
        link.sends.leave(call, self.now(), confirmed=isinstance(outcome, Reply))
        if isinstance(outcome, Reply):
            if call.on_more and outcome.fields.get(Field.MORE):
                call.deadline = math.inf
                return call.on_more(outcome)
            outcome.repeated = call.in_doubt
            return self._end(call, outcome)
        call.link = None
        request = call.request
        redirected = isinstance(outcome, NotLeader | NoLeader | Unavailable)
        if redirected:
            self.finder.demote(link, outcome)
        if redirected or isinstance(outcome, Lost):
            self._leader_changed()
        if call.on_more:
            self._end(call, outcome)
        elif isinstance(outcome, Lost | UnknownOutcome):
            call.in_doubt = request.op not in HARMLESS
            if call.abandoned or not call.repeats or not may_repeat(request.op, request.fields):
                self._give_up(call, outcome)
            elif isinstance(outcome, UnknownOutcome):
                self._resume_after(call, TICK)
        elif call.abandoned:
            self._give_up(call, outcome)
        elif not redirected:
            self._rejected(call, outcome)

    def _rejected(self, call: Call, error: HoldfastError) -> None:
        if error.category == "retriable" and (call.backs_off or call.in_doubt):
            pause = self.pause(call.request, call.deadline, call.rejections, error)
            if pause is not None:
                call.rejections, call.last_error = call.rejections + 1, error
                return self._resume_after(call, pause)
        span = max(self.timeout, self.host.now() - call.started_at)  # a stall lets a call outlast its timeout
        self._end(call, judge(call.request, error, span) if call.in_doubt else error)

    def _resume_after(self, call: Call, pause: float) -> None:
        def resume() -> None:
            call.pausing = False
            if call in self._calls and self.finder.leader and not self._rewriting:
                self._write(call, self.finder.leader)

        call.pausing = True
        self.host.after(pause, resume)

    def _give_up(self, call: Call, error: HoldfastError) -> None:
        link = call.link
        if link:
            link.forget(call.request_id)
            link.sends.leave(call, self.now(), confirmed=False)
            if call.on_more:
                link.fail(error)  # or the node might go on with a subscription that nobody reads
        self._end(call, unknown(error) if call.in_doubt or (link and call.request.op not in HARMLESS) else error)

    def _end(self, call: Call, outcome: Outcome) -> None:
        if call in self._calls:
            del self._calls[call]
            call.link = None
            call.done(outcome)

    def _arm(self, interval: float) -> None:
        if self._timer:
            self._timer.cancel()
            self._stalled = self.host.now() - self.now()
        self._ticked_at, self._interval = self.host.now(), interval
        self._timer = self.host.after(interval, self._tick)

    def _tick(self) -> None:
        now = self.now()
        self.finder.try_direct()
        refusal = self.finder.refusal()
        for call in [call for call in self._calls if refusal or call.deadline <= now]:
            if call.link:
                self._give_up(call, Timeout(f"{call.link.address} did not respond within the time limit"))
            else:
                self._give_up(call, call.last_error or self.finder.explain())
        if not self._calls:
            self._stalled, self._timer = self.host.now() - self.now(), None
            return self.finder.rest()
        # A long poll or a subscription has more time left than any other call can have.
        urgent = any(call.deadline <= now + self.timeout for call in self._calls)
        self.finder.tick(self._interval, urgent)
        leader = self.finder.leader
        self._arm(TICK if urgent or leader is None or leader.pinged else IDLE_TICK)
