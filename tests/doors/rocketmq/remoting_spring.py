#!/usr/bin/env python3
"""Applications with the Spring starter and with Spring Cloud Stream start on an empty cluster. They use two groups,
broadcasting, order, delays and transactions, while the leader is killed, one gateway restarts and the other is killed.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_spring.py
"""

import atexit
import collections
import contextlib
import os
import subprocess
import threading
import time
import unittest

from jobs import Jobs, java
from support import PATIENCE, Gateway, enter_temporary_folder, local_cluster, start_cluster, until

DELAY_SECONDS = 4.9  # level 2, less the time until this program reads of the send


class Application:
    def __init__(self, *command: str) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.groups = {name: Jobs(ordered=name == "ledger") for name in ("mail", "ledger", "cache")}
        self.sent: dict[str, float] = {}
        self.output: collections.deque[str] = collections.deque(maxlen=15)
        self.failures, self.finished = 0, False
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.process.stdout or ():
            match line.split()[:3]:
                case ["sending", "-", body]:
                    self.sent.setdefault(body, time.time())
                case ["begin" | "end" as event, name, body]:
                    self.groups[name].note(event, body)
                case ["finished", "-", _]:
                    self.finished = True
                case words:
                    self.failures += words[:2] == ["failed", "-"]
                    self.output.append(line)

    def has_consumed(self, count: int) -> bool:
        assert self.process.poll() is None, "".join(self.output)
        bodies = list(self.sent)[:count]
        return len(bodies) == count and not any(jobs.faults(bodies).lost for jobs in self.groups.values())

    def check(self) -> None:
        self.process.stdin.close()
        until(lambda: self.finished and self.has_consumed(len(self.sent)), "every message is consumed")
        for jobs in self.groups.values():
            assert not jobs.reordered and not jobs.overlapped
            assert all(jobs.began[body] > at + DELAY_SECONDS for body, at in self.sent.items() if "delayed" in body)

    def close(self) -> None:
        self.process.kill()
        print(f"{self.process.args[-2]}: {len(self.sent)} messages, {self.failures} failed sends")
        print(*(f"  {name}: {jobs.faults(list(self.sent))}" for name, jobs in self.groups.items()), sep="\n")
        print(*(() if self.finished else self.output), end="")


def main(stack: contextlib.ExitStack) -> None:
    def start_gateway(address: str) -> Gateway:
        gateway = Gateway("--remoting-listen", address, "--auto-create-topics")
        stack.callback(gateway.kill)
        return gateway

    def go_on(after: str) -> None:
        start, counts = time.time(), {app: len(app.sent) + 30 for app in applications}
        until(lambda: all(app.has_consumed(n) for app, n in counts.items()), f"work after {after}", 2 * PATIENCE)
        print(f"{after}: 30 further messages and all earlier ones took {time.time() - start:.0f} s", flush=True)

    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    programs = {"Starter": "remoting-spring", "Stream": "remoting-stream"}
    commands = [[*java(tool, "Load.java", f"{name}.java"), f"load.{name}"] for name, tool in programs.items()]
    start_cluster()
    subprocess.run(["holdfast", "cluster", "upgrade"], check=True)
    addresses = [f"127.0.0.1:{int(os.environ['GATEWAY'].rsplit(':', 1)[1]) + offset}" for offset in (4, 5)]
    first, second = map(start_gateway, addresses)
    applications = [stack.enter_context(contextlib.closing(Application(*c, ";".join(addresses)))) for c in commands]
    go_on("the start")
    assert not any(app.failures for app in applications)
    local_cluster("kill", local_cluster("leader"))
    go_on("a leader kill")
    first.stop()
    start_gateway(addresses[0])
    go_on("a gateway restart")
    second.kill()
    start_gateway(addresses[1])
    go_on("a gateway kill")
    for app in applications:
        app.check()


if __name__ == "__main__":
    with contextlib.ExitStack() as processes:
        main(processes)
