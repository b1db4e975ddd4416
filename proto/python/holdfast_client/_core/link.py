"""One connection to a node: frames, and the matching of replies to requests."""

import math
import struct
from collections.abc import Callable

from .._error import HoldfastError, rejection
from .._levels import LEVEL_NEEDED
from .._signals import raised_by_a_signal_handler
from .._spec import Field, Limit, Op
from .._values import pack, unpack
from ..errors import AuthFailed, Closed, NotLeader, ProtocolError, TooLarge
from .admission import Admission
from .call import Done, Reply, Request
from .host import Host
from .level import check_level

LENGTH = struct.Struct(">I")
ARRAY_16 = struct.Struct(">BH")


class Lost(Closed):
    """The connection ended before the reply came. This error does not leave the core."""


def encode(request_id: int, request: Request) -> list[bytes]:
    """The pieces of a frame."""
    if request.entries is None:
        pieces = [pack([request_id, request.op, request.fields])]
    else:
        # The entries are packed already. They replace a nil, which is the last byte.
        head = pack([request_id, request.op, {**request.fields, Field.ENTRIES: None}])[:-1]
        pieces = [head, ARRAY_16.pack(0xDC, len(request.entries)), *request.entries]
    size = sum(map(len, pieces))
    if size > Limit.FRAME_BYTES:
        raise TooLarge(f"the request has {size} bytes; the limit is {Limit.FRAME_BYTES}")
    return [LENGTH.pack(size), *pieces]


class Link:
    def __init__(
        self,
        host: Host,
        address: str,
        on_connect: Callable[["Link"], None],
        on_end: Callable[["Link", HoldfastError], None],
        relay: bool = False,
    ) -> None:
        self.address, self.relay = address, relay
        self.route = f"via {address}" if relay else address
        self.open = True
        self.logged_in = False
        self.has_token_file = False
        """It has logged in with a token from a file, which may hold another by now."""
        self.silence = 0.0
        """Seconds for which a reply was awaited and nothing came. The finder counts them."""
        self.pinged = False
        self.was_idle = False
        """It has been idle since the node was last heard, so a firewall may have dropped it without a sign."""
        self.level = 1
        """The cluster level that the node has last reported. `send` refuses a request that needs more."""
        self.sends = Admission()
        self._host, self._on_connect, self._on_end = host, on_connect, on_end
        self._pending: dict[int, tuple[int, Done, float]] = {}  # operation, callback, time of sending
        self._clock_offset = -math.inf
        self._last_id = 0
        self._input = bytearray()
        self._output: list[bytes] = []
        self.wire = host.dial(self)

    def send(self, request: Request, done: Done) -> int:
        """Queue a request and return its id. All requests of one turn of the loop share a write."""
        self._last_id += 1
        pieces = encode(self._last_id, request)
        if self.level < LEVEL_NEEDED:
            check_level(request.op, pieces[1:], self.level)
        if not self._output:
            self._host.soon(self._flush)
        self._output += pieces
        self._pending[self._last_id] = request.op, done, self._host.now()
        return self._last_id

    def forget(self, request_id: int) -> None:
        self._pending.pop(request_id, None)

    def _flush(self) -> None:
        output, self._output = self._output, []
        if self.open:
            self.wire.write(b"".join(output))

    def connected(self) -> None:
        if self.open:
            self._on_connect(self)

    def received(self, data: bytes) -> None:
        self.silence, self.pinged, self.was_idle = 0.0, False, False
        buffer = self._input
        buffer += data
        while self.open and len(buffer) >= LENGTH.size:
            end = LENGTH.size + LENGTH.unpack_from(buffer)[0]
            if not LENGTH.size < end <= LENGTH.size + Limit.FRAME_BYTES:
                return self.fail(ProtocolError("this is not the client port of a Holdfast node"))
            if len(buffer) < end:
                return
            try:
                with memoryview(buffer) as view:
                    request_id, status, (_, _, cluster_ms), fields = unpack(view[LENGTH.size : end])
                if status == AuthFailed.code and self.has_token_file:
                    status = NotLeader.code  # The node closes the connection, so the request gets a new login.
                outcome = rejection(status, fields) if status else Reply(fields, cluster_ms)
                more = not status and Field.MORE in fields
            except (ValueError, TypeError, AttributeError, OverflowError) as error:
                if raised_by_a_signal_handler(error):
                    raise
                return self.fail(ProtocolError(f"cannot decode a reply: {error!r}"))
            del buffer[:end]
            if request_id == 0 and isinstance(outcome, HoldfastError):
                self.fail(outcome)
            elif pending := self._pending.get(request_id):
                op, done, sent_at = pending
                if not (more and op == Op.SUBSCRIBE):
                    del self._pending[request_id]
                if isinstance(outcome, Reply):
                    outcome.clock_offset = self._compare_clocks(cluster_ms / 1000, sent_at)
                done(outcome)

    def _compare_clocks(self, stamp: float, sent_at: float) -> float:
        """A reply was stamped between its request and now. The estimate moves only as far as that requires.

        So a reply that has waited in the socket, while this process stood still, does not pass for a fresh one.
        """
        self._clock_offset = min(max(self._clock_offset, stamp - self._host.now()), stamp - sent_at)
        return self._clock_offset

    def fail(self, error: HoldfastError) -> None:
        """End the connection. Each unanswered request ends with `Lost`."""
        if not self.open:
            return
        self.open = False
        self.wire.close()
        pending, self._pending = self._pending, {}
        self._on_end(self, error)
        for _, done, _ in pending.values():
            done(Lost(f"{self.address}: {error.message}"))
