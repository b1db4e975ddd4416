#!/usr/bin/env python3
"""500 producers send bodies of 4 MB at once, first compressed and then plain. The gateway stays within the memory that
docs/gateway.md states, and no small send fails.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_memory.py
"""

import atexit
import collections
import contextlib
import sys
import time
import unittest
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
import remoting
from support import TIMING, Gateway, api, enter_temporary_folder, free_address, start_cluster

PRODUCERS, BODY, STATED_MIB = 500, bytes(4_000_000), 768


def send(address: str, frame: bytes) -> int:
    with contextlib.closing(remoting.Connection(address, timeout=600)) as connection:
        connection.socket.sendall(frame)
        return connection.response(0).code


def main() -> None:
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    start_cluster("--nodes", "1")
    api("topic-create", topic="t")
    api(
        "queue-create",
        queue="t:g",
        attributes={"max_message_bytes": 4 << 20, "max_messages": 9, "on_full": "delete_oldest"},
    )
    api("topic-subscribe", topic="t", queue="t:g")
    address = free_address()
    with Gateway("--remoting-listen", address) as gateway, ThreadPoolExecutor(PRODUCERS) as pool:
        small = remoting.Connection(address)
        for flag, body in (1, zlib.compress(BODY)), (0, BODY):
            frame = remoting.frame({"code": remoting.SEND, "extFields": {"a": "g", "b": "t", "f": flag}}, body)
            sends, slowest = [pool.submit(send, address, frame) for _ in range(PRODUCERS)], 0.0
            while not all(one.done() for one in sends):
                start = time.monotonic()
                assert small.produce("t", zlib.compress(bytes(5000)), f=1).code == 0
                slowest = max(slowest, time.monotonic() - start)
            codes = collections.Counter(one.result() for one in sends)
            peak = int(Path(f"/proc/{gateway.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10
            print(f"compressed={flag}: responses {dict(codes)}, {peak} MiB, slowest small send {slowest:.2f} s")
            assert codes[0] > 0 and set(codes) <= ({0} if flag else {0, remoting.BUSY}) and peak < STATED_MIB
            assert slowest < 3 or not TIMING  # the timeout of clients


if __name__ == "__main__":
    main()
