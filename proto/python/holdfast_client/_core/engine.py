"""The entrance to the core."""

from collections.abc import Callable
from functools import partial

from .._settings import Settings
from .._spec import Field, Op
from ..records import SettleKind
from .call import Call, Done, Outcome, Reply, Request, ignore
from .dispatcher import Dispatcher
from .host import Host
from .isolation import Turns
from .producer import Producer, Send
from .repeat import NUMBERED, name_cancel


class Engine:
    def __init__(self, host: Host, settings: Settings) -> None:
        self.host = host
        self.dispatcher = Dispatcher(host, settings)
        self.isolation_turns = Turns()
        self._producer = Producer(self.dispatcher)

    def start(self, request: Request, done: Done) -> Call | Send:
        """Begin a call. The result identifies it to `abandon`."""
        if request.op in NUMBERED and Field.SESSION not in request.fields:
            return self._producer.start(request, done)
        call = Call(name_cancel(request), done, self.dispatcher.deadline() + request.wait())
        if request.timeout:
            call.deadline = min(call.deadline, self.dispatcher.now() + request.timeout)
        self.dispatcher.start(call)
        return call

    def abandon(self, call: Call | Send) -> None:
        """The caller has stopped waiting. A request that was written may still take effect."""
        if isinstance(call, Send):
            call.abandoned = True
            return
        self.dispatcher.abandon(call)
        if call.link and call.request.op in (Op.RECEIVE, Op.TOPIC_CHECK):
            call.link.send(Request(Op.RECEIVE_WITHDRAW, {Field.REQUEST_ID: call.request_id}), ignore)
        if call.request.op == Op.RECEIVE and call.link:
            call.done = partial(self._undo_receive, call)
        elif call.request.op == Op.RECEIVE and call.request_id:  # Its response was lost, or has only just arrived.
            self._undo_receive(call, None)

    def _undo_receive(self, call: Call, outcome: Outcome | None) -> None:
        fields = call.request.fields
        if isinstance(outcome, Reply) and not outcome.repeated:
            self.release(outcome)
        elif attempt := fields.get(Field.ATTEMPT):
            receive = {Field.QUEUE: fields[Field.QUEUES][0], Field.ATTEMPT: attempt}
            self.start(Request(Op.RECEIVE_CANCEL, receive), ignore)

    def close(self, then: Callable[[], None]) -> None:
        def disconnect() -> None:
            self.dispatcher.close()
            then()

        self._producer.close(lambda: self.host.soon(disconnect))

    def abort(self, then: Callable[[], None] = lambda: None) -> None:
        """Close without sending anything more."""
        self.dispatcher.close()
        self.close(then)

    def release(self, reply: Reply) -> None:
        """Give back the messages of a receive that nobody waits for."""
        for message in reply.fields.get(Field.MESSAGES, ()):
            fields = {
                Field.QUEUE: message[Field.QUEUE],
                Field.KIND: SettleKind.RELEASE,
                Field.UNTOUCHED: not reply.repeated,  # The cluster does not take back a repeated delivery.
                Field.ENTRIES: [{Field.RECEIPT: message[Field.RECEIPT]}],
            }
            self.start(Request(Op.SETTLE, fields), ignore)
