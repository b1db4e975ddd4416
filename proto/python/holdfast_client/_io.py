"""The core's host on an asyncio event loop: sockets, TLS and timers."""

import asyncio
import ipaddress
import os
import socket
import ssl
import weakref
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import cast

from ._core.link import Link
from ._error import HoldfastError
from ._names import connect
from ._settings import Settings, split_address
from ._tls import Tls
from .errors import AuthFailed, IoError, ProtocolError

READ_BYTES = 128 << 10


def _translate(error: BaseException | None) -> HoldfastError:
    if not isinstance(error, ssl.SSLError) or isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
        return IoError(str(error or "") or "the connection was closed")
    if isinstance(error, ssl.SSLCertVerificationError):
        return AuthFailed(f"the node's certificate was rejected: {error.verify_message}")
    if "ALERT" in (error.reason or ""):
        return AuthFailed(f"the node rejected the TLS handshake or this client's certificate: {error.reason}")
    return ProtocolError(f"the TLS handshake failed; does the node use TLS? {error.reason}")


def _is_from_python_code(error: BaseException) -> bool:
    """Whether an error that was caught around a system call comes from a signal handler."""
    return bool(error.__traceback__ and error.__traceback__.tb_next)


class Connection(asyncio.BufferedProtocol):
    stream: socket.socket

    def __init__(self, host: LoopHost, link: Link) -> None:
        self.private = False
        self.transport: asyncio.Transport | None = None
        self.unsent: bytes | None = None
        """The output, while it is held back from the transport."""
        self.link = link
        self._host = host
        self._tls: Tls | None = None
        self._buffer = memoryview(bytearray(READ_BYTES))  # asyncio would allocate 256 KiB for each read
        self.dialing = host.loop.create_task(self._dial())
        self.dialing.add_done_callback(self._dialed)

    async def _dial(self) -> None:
        settings = self._host.settings
        try:
            name, port = split_address(self.link.address)
            if settings.tls:
                self._tls = Tls(settings.tls(), settings.tls_server_name or name)
            self.stream = await connect(name, port)
            await self._host.loop.create_connection(lambda: self, sock=self.stream)
        except (OSError, ValueError, RuntimeError) as error:
            self.link.fail(_translate(error))

    def _dialed(self, _: object) -> None:
        if self.transport is None:
            self._host.connections.discard(self)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        peer = transport.get_extra_info("peername")
        self.private = bool(self._tls or peer and ipaddress.ip_address(peer[0]).is_loopback)
        if self._tls:
            self._decrypt(self._tls, b"")
        else:
            self.link.connected()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        if self._tls:
            self._decrypt(self._tls, bytes(self._buffer[:nbytes]))
        else:
            self.link.received(bytes(self._buffer[:nbytes]))

    def _decrypt(self, tls: Tls, data: bytes) -> None:
        was_established, failure, records = tls.established, None, []
        try:
            tls.feed(data)
            while tls.established and (record := tls.read()):
                records.append(record)
        except ssl.SSLError as error:
            failure = error
        self._send(tls.output())
        if tls.established and not was_established:
            self.link.connected()
        if records:
            self.link.received(b"".join(records))
        if failure:
            self.link.fail(_translate(failure))

    def connection_lost(self, error: Exception | None) -> None:
        self._host.connections.discard(self)
        self.link.fail(_translate(error))

    def write(self, data: bytes) -> None:
        if self._tls:
            try:
                self._tls.write(data)
            except ssl.SSLError as error:
                return self.link.fail(_translate(error))
            data = self._tls.output()
        self._send(data)

    def _send(self, data: bytes) -> None:
        if self.unsent is not None:
            self.unsent += data
        elif data and self.transport and not self.transport.is_closing():
            self.transport.write(data)

    def close(self) -> None:
        self.dialing.cancel()
        if self.transport:
            self.transport.abort()

    # The remaining methods serve a `Loan`. They avoid the transport, which would swallow a signal handler's exception.

    def hold_output(self) -> bool:
        """Collect the output in `unsent`. Returns False if the transport still has some, or is closing."""
        if self.transport is None or self.transport.is_closing() or self.transport.get_write_buffer_size():
            return False
        self.unsent = b""
        return True

    def release_output(self) -> None:
        data, self.unsent = self.unsent, None
        self._send(data or b"")

    def send_unsent(self) -> None:
        """Write what the socket takes at once. After an error, the transport meets it again."""
        if self.unsent and self.link.open:
            try:
                self.unsent = self.unsent[self.stream.send(self.unsent) :]
            except OSError as error:
                if _is_from_python_code(error):
                    raise

    def receive(self) -> None:
        """Read once, without waiting."""
        try:
            count = self.stream.recv_into(self._buffer)
        except OSError as error:
            if _is_from_python_code(error):
                raise
            if not isinstance(error, BlockingIOError):
                self.link.fail(_translate(error))
            return
        if count:
            self.buffer_updated(count)
        else:
            self.link.fail(_translate(None))


class LoopHost:
    def __init__(self, loop: asyncio.AbstractEventLoop, settings: Settings) -> None:
        self.loop, self.settings = loop, settings
        self.connections: set[Connection] = set()
        self.mailbox = Mailbox(loop)
        self.now, self.soon = loop.time, self.mailbox.soon  # Each request calls these several times.
        self._pid = os.getpid()
        _hosts.add(self)

    @property
    def inherited(self) -> bool:
        """It belongs to the parent of this forked process, and must not be used."""
        if self._pid != os.getpid():  # A server that forks in C, such as uWSGI, runs none of Python's hooks.
            _inherited.add(self)
        return self in _inherited

    def after(self, seconds: float, function: Callable[[], None]) -> asyncio.TimerHandle:
        return self.loop.call_later(seconds, function)

    def dial(self, link: Link) -> Connection:
        connection = Connection(self, link)
        self.connections.add(connection)
        return connection

    def discard(self) -> None:
        """Close the connections and stop the loop, without a word to the core."""
        self.mailbox.clear()
        for connection in self.connections:
            connection.link.open = False
            connection.close()
        self.loop.stop()

    async def wait_closed(self) -> None:
        """Let the loop release the sockets of the connections that were closed."""
        await asyncio.gather(*(connection.dialing for connection in self.connections), return_exceptions=True)
        await asyncio.sleep(0)


class Mailbox:
    """Runs functions on a loop for other threads. Unlike `call_soon_threadsafe`, a burst wakes the loop once."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._functions: deque[Callable[[], object]] = deque()
        self._awake = False
        self._batch: deque[Callable[[], object]] = deque()  # its first function is running

    def post(self, function: Callable[[], object]) -> None:
        """Takes no lock, so a signal handler may call it. Does nothing once the loop is closed."""
        self._functions.append(function)
        self.wake()

    def put(self, function: Callable[[], object]) -> None:
        """Like `post`, but the function waits for the next `post` or `wake`."""
        self._functions.append(function)

    def put_first(self, function: Callable[[], object]) -> None:
        self._functions.appendleft(function)

    @property
    def is_empty(self) -> bool:
        return not self._functions

    def has_only(self, function: Callable[[], object]) -> bool:
        return list(self._functions) == [function]

    def clear(self) -> None:
        self._functions.clear()
        self._batch.clear()

    def wake(self) -> None:
        if self._functions and not self._awake:
            try:
                self._awake = True
                self._loop.call_soon_threadsafe(self.drain)
            except RuntimeError:
                pass
            except BaseException:  # KeyboardInterrupt
                self._awake = False
                raise

    def wake_again(self) -> None:
        """Also wakes the loop if a signal handler has interrupted a `wake` that was about to do so."""
        self._awake = False
        self.wake()

    def soon(self, function: Callable[[], object]) -> None:
        """On the loop's thread. What a posted function defers runs after the others, without a turn of the loop."""
        if self._batch:
            self._batch.append(function)
        else:
            self._loop.call_soon(function)

    def run(self, function: Callable[[], object]) -> None:
        """In place of the loop's thread: run a function and what it defers. Exceptions pass."""
        self._batch.append(function)
        while self._batch:
            self._batch[0]()
            self._batch.popleft()

    def run_first(self) -> None:
        self.run(self._functions.popleft())

    def drain(self) -> None:
        self._awake = False
        for _ in range(len(self._functions)):
            self._batch.append(self._functions.popleft())
        while self._batch:
            try:
                self._batch[0]()
            except Exception as error:
                self._loop.call_exception_handler({"message": "error in the Holdfast client", "exception": error})
            finally:
                self._batch.popleft()


_hosts: weakref.WeakSet[LoopHost] = weakref.WeakSet()
_inherited: set[LoopHost] = set()  # never collected, because their finalizers would act on the parent's connections


def _forget_after_fork() -> None:
    """Let go of the parent's sockets, or its connections would outlive it. The descriptors stay taken."""
    hosts = list(_hosts)
    _hosts.clear()
    _inherited.update(hosts)
    for host in hosts:
        for transport in filter(None, (connection.transport for connection in host.connections)):
            with suppress(OSError, AttributeError), open(os.devnull, "rb") as null:
                os.dup2(null.fileno(), transport.get_extra_info("socket").fileno(), inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_after_fork)
