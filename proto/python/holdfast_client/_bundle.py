"""Bundles: a final job that runs when all its parts have ended. The plans' docstrings are those of the methods."""

from contextlib import nullcontext
from dataclasses import dataclass
from typing import Literal, Unpack

from ._calls import Named
from ._core.call import Request
from ._outgoing import Body, SendOptions, entry, hooked
from ._plan import Caller, Plan, awaitable, blocking
from ._reserve import handlers_room
from ._runners import LoopRunner, ThreadRunner
from ._spec import Field, Op
from ._values import Duration, Fields, milliseconds
from .records import BundleInfo, BundleListReply, BundleOnDead, BundlePart, BundleReply


@dataclass(frozen=True)
class BundleCounts:
    """How the parts of a bundle had ended when its final job was sent."""

    bundle: str
    succeeded: int
    dead: int
    removed: int


class BaseBundle(Caller):
    """What `Bundle` and `AsyncBundle` have in common."""

    def __init__(self, runner: ThreadRunner | LoopRunner, queue: str, name: str) -> None:
        super().__init__(runner)
        self.queue = queue
        """The name of the queue that gets the final job."""
        self.name = name

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name} of {self.queue}>"


def _ask(bundle: BaseBundle, op: int, fields: Fields) -> Plan[Fields]:
    named: Fields = {Field.QUEUE: bundle.queue, Field.BUNDLE: bundle.name}
    return (yield Request(op, {**named, **fields, **handlers_room(op)})).fields


def open_bundle(
    self: BaseBundle,
    *,
    on_dead: Literal["wait", "continue"] = "wait",
    close_within: Duration | None = None,
    require_success: bool = False,
) -> Plan[bool]:
    """Open the bundle, so that parts can join. Returns False, and changes nothing, if it exists in any state.

    With `require_success`, the final job is sent only if every part has succeeded, or after `release`. With
    `on_dead="continue"`, dead parts do not hold it back. The bundle is abandoned unless it is closed within
    `close_within`, by default a day.
    """
    if on_dead.upper() not in BundleOnDead.__members__:
        raise ValueError("on_dead is wait or continue")
    if require_success and on_dead != "wait":
        raise ValueError("require_success and on_dead cannot be used together")
    fields: Fields = {
        Field.ON_DEAD: BundleOnDead.REQUIRE_SUCCESS if require_success else BundleOnDead[on_dead.upper()],
        Field.CLOSE_WITHIN: None if close_within is None else milliseconds(close_within, "close_within"),
    }
    return not (yield from _ask(self, Op.BUNDLE_OPEN, fields)).get(Field.EXISTED)


def close(self: BaseBundle, body: Body | None = None, **options: Unpack[SendOptions]) -> Plan[None]:
    """Close the bundle with a final job, which is sent once, when no part is left.

    It takes the arguments of `Queue.send`. Without any, the bundle has no final job. Raises `BundleEnded` if the bundle
    was cancelled or abandoned.
    """
    if body is None and not options:
        yield from _ask(self, Op.BUNDLE_CLOSE, {})
    else:
        yield from close_with(self, entry(body, options))


def close_with(self: BaseBundle, fields: Fields) -> Plan[None]:
    hooks, entries = self._runner.settings.hooks, [fields]
    with hooked(hooks, self.queue, entries) if hooks else nullcontext(entries) as [final_job]:
        yield from _ask(self, Op.BUNDLE_CLOSE, {Field.FINAL_JOB: final_job})


def cancel(self: BaseBundle) -> Plan[None]:
    """Cancel the parts, and never send the final job. Raises `BundleEnded` if the bundle has finished."""
    yield from _ask(self, Op.BUNDLE_CANCEL, {})


def release(self: BaseBundle) -> Plan[None]:
    """Let the final job of a closed bundle run although parts did not succeed. No part may be pending."""
    yield from _ask(self, Op.BUNDLE_RELEASE, {})


def status(self: BaseBundle) -> Plan[BundleInfo]:
    """The bundle's state and counts. Raises `NotFound` if it was never opened, or has been forgotten."""
    return BundleInfo.decode((yield from _ask(self, Op.BUNDLE_SHOW, {Field.LIMIT: 1}))[Field.BUNDLE_INFO])


def parts(self: BaseBundle, *, limit: int = 10) -> Plan[list[BundlePart]]:
    """The first of the parts that are dead or pending."""
    return BundleReply.decode((yield from _ask(self, Op.BUNDLE_SHOW, {Field.LIMIT: limit}))).parts


def bundles(self: Named, *, after: str | None = None, limit: int = 100) -> Plan[list[BundleInfo]]:
    """List up to `limit` bundles (at most 1,000), by name. For the next page, give the last name as `after`."""
    reply = yield Request(Op.BUNDLE_LIST, {Field.QUEUE: self.name, Field.AFTER: after, Field.LIMIT: limit})
    return BundleListReply.decode(reply.fields).bundles


class Bundle(BaseBundle):
    """A bundle, from `Queue.bundle` or `Message.bundle`. A send joins it with `bundle=`."""

    open = blocking(open_bundle)
    close = blocking(close)
    cancel = blocking(cancel)
    release = blocking(release)
    status = blocking(status)
    parts = blocking(parts)


class AsyncBundle(BaseBundle):
    """A bundle, from `AsyncQueue.bundle` or `AsyncMessage.bundle`. A send joins it with `bundle=`."""

    open = awaitable(open_bundle)
    close = awaitable(close)
    cancel = awaitable(cancel)
    release = awaitable(release)
    status = awaitable(status)
    parts = awaitable(parts)
