"""TLS in memory, so that either the event loop or a caller can move a connection's bytes."""

import ssl
from contextlib import suppress

RECORD_BYTES = 16 << 10


class Tls:
    """The client's side of one session. Its methods raise `ssl.SSLError`, and `output` then has the alert."""

    def __init__(self, context: ssl.SSLContext, server_name: str) -> None:
        self.established = False
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_name)

    def feed(self, data: bytes) -> None:
        """Take bytes from the node, and go on with the handshake. The first call, without bytes, begins it."""
        self._incoming.write(data)
        if not self.established:
            with suppress(ssl.SSLWantReadError):
                self._session.do_handshake()
                self.established = True

    def read(self) -> bytes:
        """The plain text of the next record, or nothing if that is incomplete."""
        try:
            if data := self._session.read(RECORD_BYTES):
                return data
        except ssl.SSLWantReadError:
            return b""
        raise ssl.SSLZeroReturnError(ssl.SSL_ERROR_ZERO_RETURN, "the connection was closed")

    def write(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._session.write(rest) :]

    def output(self) -> bytes:
        """Take the bytes for the node."""
        return self._outgoing.read()
