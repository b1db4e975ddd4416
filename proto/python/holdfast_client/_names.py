"""From a host name to a connected socket. If the name server fails or is slow, the host's last addresses are used."""

import asyncio
import ipaddress
import os
import socket
from concurrent.futures import Future
from contextlib import suppress

from ._threads import original, start_thread

LOOKUP_PATIENCE = 0.1
ADDRESS_PATIENCE = 0.25

_last: dict[str, list[str]] = {}
_running: set[tuple[int, str]] = set()  # with the process id, because a fork ends the threads


async def resolve(name: str) -> list[str]:
    """The IP addresses of a host. asyncio would use its default executor, which ends with the main thread."""
    with suppress(ValueError):
        ipaddress.ip_address(name)
        return [name]
    key = os.getpid(), name
    if key in _running and name in _last:
        return _last[name]
    lookup: Future[Exception | None] = Future()
    lookup.set_running_or_notify_cancel()  # It outlasts the caller, so that a slow answer serves the next one.
    waiter = asyncio.wrap_future(lookup)
    getaddrinfo = original("socket", "getaddrinfo")

    def look_up() -> None:
        failure = None
        try:
            _last[name] = [info[4][0] for info in getaddrinfo(name, None, type=socket.SOCK_STREAM)]
        except Exception as error:
            failure = error
        _running.discard(key)
        lookup.set_result(failure)

    _running.add(key)
    try:
        start_thread(look_up, "resolver-of-holdfast")
    except RuntimeError:
        look_up()
    try:
        await asyncio.wait([waiter], timeout=LOOKUP_PATIENCE if name in _last else None)
    finally:
        waiter.cancel()
    if name not in _last and (failure := waiter.result()):
        raise failure
    return _last[name]


async def connect(name: str, port: int) -> socket.socket:
    """Try every address briefly, and then patiently."""
    addresses = await resolve(name)
    rounds = [ADDRESS_PATIENCE, None] if len(addresses) > 1 else [None]
    *first, (last, _) = ((address, patience) for patience in rounds for address in addresses)
    for address, patience in first:
        with suppress(OSError):
            return await asyncio.wait_for(_connect(address, port), patience)
    return await _connect(last, port)


async def _connect(address: str, port: int) -> socket.socket:
    # asyncio sets TCP_NODELAY only if the protocol is given.
    stream = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, proto=socket.IPPROTO_TCP)
    try:
        stream.setblocking(False)
        await asyncio.get_running_loop().sock_connect(stream, (address, port))
    except BaseException:
        stream.close()
        raise
    return stream
