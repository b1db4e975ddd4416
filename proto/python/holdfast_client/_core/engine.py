"""The entrance to the core."""

from collections.abc import Callable

from .._settings import Settings
from .._spec import Field, Op
from ..records import SettleKind
from .call import Call, Done, Outcome, Reply, Request, ignore
from .dispatcher import Dispatcher
from .host import Host
from .isolation import Isolation
from .producer import Producer, Send
from .repeat import NUMBERED, name_cancel


class Engine:
    def __init__(self, host: Host, settings: Settings) -> None:
        self.host = host
        self.dispatcher = Dispatcher(host, settings)
        self.isolation_turns: list[Isolation] = []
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
        if call.request.op == Op.RECEIVE:
            call.done = self.release
        self.dispatcher.abandon(call)

    def close(self, then: Callable[[], None]) -> None:
        def disconnect() -> None:
            self.dispatcher.close()
            then()

        self._producer.close(lambda: self.host.soon(disconnect))

    def abort(self, then: Callable[[], None] = lambda: None) -> None:
        """Close without sending anything more."""
        self.dispatcher.close()
        self.close(then)

    def release(self, outcome: Outcome) -> None:
        """Give back the messages of a receive that nobody waits for."""
        for message in outcome.fields.get(Field.MESSAGES, ()) if isinstance(outcome, Reply) else ():
            fields = {
                Field.QUEUE: message[Field.QUEUE],
                Field.KIND: SettleKind.RELEASE,
                Field.UNTOUCHED: True,
                Field.ENTRIES: [{Field.RECEIPT: message[Field.RECEIPT]}],
            }
            self.start(Request(Op.SETTLE, fields), ignore)
