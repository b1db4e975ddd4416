#!/usr/bin/env python3
"""The steps of docs/moving.md from a real RocketMQ and back, while a producer keeps sending.

usage: HOLDFAST_BUILD=build tests/doors/moving/from_rocketmq.py

RocketMQ listens on every address, so everything runs in a network namespace that has only loopback.
"""

import atexit
import contextlib
import json
import os
import shlex
import time
import unittest
from pathlib import Path

from steps import Page, Producer

# isort: split
import remoting
from jobs import JAVA_OPTIONS, Jobs, java, tool
from remoting_compare import (
    ROCKETMQ,
    ROCKETMQ_BROKER,
    Agent,
    consumers,
    enter_namespace,
    java_agent_command,
    start_rocketmq,
    wait_for_route,
)
from remoting_rules import address
from support import cli, enter_temporary_folder, start_cluster, until

POISON = "3:0:0:fail"
AFTER_POISON = "3:0:0:ok"
ROCKETMQ_TIMER_STEP_SECONDS = 1  # RocketMQ rounds a due time down to this step.


class Move:
    def __init__(self, old: Agent, new: Agent) -> None:
        self.old, self.new = old, new
        self.jobs = consumers["old"] = consumers["new"] = consumers["back"] = Jobs(ordered=True)
        self.due: dict[str, float] = {}
        self.page = Page("From RocketMQ", ROCKETMQ, address())

    def schedule(self, broker: str, seconds: int) -> None:
        """Each scheduled message has a key of its own, because it has no order."""
        body = f"timer{len(self.due)}:0:0:ok"
        due_ms = int(time.time() + seconds) * 1000 + 999
        properties = {"TIMER_DELIVER_MS": due_ms, "KEYS": body, "UNIQ_KEY": f"{len(self.due):032X}", "colour": "red"}
        with contextlib.closing(remoting.Connection(broker)) as c:
            fields = {"c": "TBW102", "d": 4, "e": 0, "f": 0, "g": due_ms, "h": 0}
            assert c.produce("orders", body.encode(), properties, **fields).code == 0
        self.due[body] = due_ms / 1000 - ROCKETMQ_TIMER_STEP_SECONDS * (broker == ROCKETMQ_BROKER)

    def begin(self) -> None:
        """RocketMQ has a dead letter, scheduled messages, and a backlog that grows."""
        self.old("topic", "orders")
        wait_for_route("orders")
        self.old("consume", "old", "orders", "mail", "orderly-from-first", "*", 0)
        self.old("send", "orders", "t", 0, POISON, AFTER_POISON)
        wait_for_route("%DLQ%mail")
        # If the consumer stopped before it had moved on, RocketMQ would deliver the dead letter again.
        until(lambda: AFTER_POISON in self.jobs.began, "the message after the dead letter", interval=0.2)
        self.old("stop", "old")
        self.producer = Producer(lambda body: self.old("send", "orders", "t", 0, body))
        self.producer.wait_for(30)
        for seconds in 3, 20, 40:
            self.schedule(ROCKETMQ_BROKER, seconds)

    def wait_for_timers(self) -> None:
        until(lambda: set(self.due) <= set(self.jobs.began), "the scheduled messages", interval=0.2)

    def move_to_holdfast(self) -> contextlib.ExitStack:
        self.page.run("queue pause")
        self.new("consume", "new", "orders", "mail", "orderly", "*", 0)
        self.producer.move(lambda body: self.new("send", "orders", "t", 0, body))
        self.schedule(address(), 3)
        # The old consumer is this late, so that every new message would overtake its backlog without the pause.
        self.producer.wait_for(30)
        self.old("consume", "old", "orders", "mail", "orderly", "*", 0)
        self.page.run("consumerProgress")
        self.old("stop", "old")
        self.schedule(ROCKETMQ_BROKER, 10)  # However long the steps took, this one is left for the forwarder.
        self.page.run("queue resume")
        return self.page.start("Forward.java")

    def move_back(self) -> None:
        self.producer.move(lambda body: self.old("send", "orders", "t", 0, body))
        self.schedule(address(), 15)
        self.page.run("queue show")
        self.old("consume", "back", "orders", "mail", "orderly", "*", 0)

    def play(self) -> None:
        self.begin()
        with self.move_to_holdfast():
            self.wait_for_timers()
            dead = json.loads(until(lambda: cli("peek", "dlq:mail", "--json"), "the dead letter", interval=0.5))
            assert dead["body"] == POISON, dead
        self.move_back()
        self.wait_for_timers()
        self.producer.stop()
        until(lambda: not self.jobs.faults(self.producer.sent).lost, "every message", interval=0.2)
        faults = self.jobs.faults([*self.producer.sent, *self.due, POISON])
        early = [body for body, due in self.due.items() if self.jobs.began[body] < due]
        print(f"{len(self.producer.sent)} ordered and {len(self.due)} scheduled messages: {faults}, early: {early}")
        assert not any(faults) and not early and not self.page.blocks


def install_rocketmq_tools() -> None:
    os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = str(Path.cwd())
    Path("lib").symlink_to(tool("rocketmq-server") / "jars")
    command = shlex.join([*java("rocketmq-server"), "org.apache.rocketmq.tools.command.MQAdminStartup"])
    Path("mqadmin").write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    Path("mqadmin").chmod(0o755)
    os.environ["PATH"] += f":{Path.cwd()}"
    os.environ["JDK_JAVA_OPTIONS"] = shlex.join([*JAVA_OPTIONS, f"-Duser.home={Path.cwd()}"])


def main() -> None:
    enter_namespace()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    install_rocketmq_tools()
    program = java_agent_command()
    start_cluster("--nodes", "1")
    cli("cluster", "upgrade")
    with contextlib.ExitStack() as stack:
        start_rocketmq(stack)
        agents = [stack.enter_context(contextlib.closing(Agent(*program, at))) for at in (ROCKETMQ, address())]
        Move(*agents).play()


if __name__ == "__main__":
    main()
