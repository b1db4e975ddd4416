"""Steady sends through the gateways and through a native client, while a test causes a fault."""

import contextlib
import json
import socket
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from itertools import pairwise

import holdfast_client as holdfast
from support import TIMING, until

NODES = [f"holdfast-{i}.holdfast.default.svc" for i in range(3)]


class Repeater(threading.Thread):
    def __init__(self, action: Callable[[], object], interval: float, stop: threading.Event) -> None:
        super().__init__(daemon=True)
        self.action, self.interval, self.stop = action, interval, stop
        self.done: list[float] = []
        self.errors: list[str] = []
        self.start()

    def run(self) -> None:
        while not self.stop.wait(self.interval):
            try:
                self.action()
                self.done.append(time.time())
            except Exception as error:
                self.errors.append(f"{time.strftime('%T')} {error!r}")

    def goes_on(self) -> None:
        count = len(self.done) + 10
        until(lambda: len(self.done) >= count or self.errors, "ten more sends")


@contextlib.contextmanager
def steady_load(name: str, gateway: str, client: holdfast.Client, token: str) -> Iterator[None]:
    """No send may fail, and each must be stored once."""
    queue = client.queue(name)
    queue.create()
    body = json.dumps({"queue": name, "entries": [{"body": "x"}]}).encode()

    tls = ssl._create_unverified_context()  # The gateways' certificate does not name the Service's address.
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))

    def post() -> None:  # Each send has a new connection, and is not retried.
        request = urllib.request.Request(f"{gateway}/v1/send", body, {"Authorization": f"Bearer {token}"})
        opener.open(request, timeout=30).read()

    stop = threading.Event()
    # Other clients keep the names in the DNS cache, so a new address appears only after up to 30 s.
    Repeater(lambda: [socket.getaddrinfo(node, None) for node in NODES], 2, stop)
    senders = {"gateway": Repeater(post, 0.1, stop), "native": Repeater(lambda: queue.send("x"), 0.1, stop)}
    longest = 0.0
    try:
        for sender in senders.values():
            sender.goes_on()
        yield
        for sender in senders.values():
            sender.goes_on()
    finally:
        stop.set()
        for way, sender in senders.items():
            sender.join()
            pause, at = max((after - before, before) for before, after in pairwise([*sender.done, time.time()]))
            longest = max(longest, pause)
            print(
                f"{name}, {way}: {len(sender.done)} confirmed, {len(sender.errors)} failed,",
                f"longest pause {pause:.2f} s from {time.strftime('%T', time.localtime(at))}",
                *sender.errors[:5],
            )
    assert not any(sender.errors for sender in senders.values()), "sends failed"
    assert queue.stats().ready == sum(len(sender.done) for sender in senders.values())
    assert not TIMING or longest <= 2, f"sends paused for {longest:.2f} s"
