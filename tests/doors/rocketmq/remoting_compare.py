#!/usr/bin/env python3
"""The same scenarios with the Java and Go clients, on Holdfast and on RocketMQ. Holdfast must not lose, repeat, reorder
or overlap more jobs. With HOLDFAST_TIMING=1, it must not take much longer either.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_compare.py [--short | PART_OF_A_NAME...]

--short runs two scenarios with the Java client on Holdfast alone. RocketMQ listens on every address, so otherwise
everything runs in a network namespace that has only loopback.

An agent reads lines that begin with an id, and answers `done ID ok`. jobs.py describes its other output.

    topic TOPIC                                        consume NAME TOPIC GROUP MODE TAG RETRIES
    send|batch TOPIC TAG DUE_MS BODY...                poll NAME TOPIC GROUP subscribe|assign
    produce GROUP commit|unknown   (starts it again)   disconnect NAME
    prepare GROUP TOPIC BODY                           stop|suspend|resume NAME   (only Java)
"""

import atexit
import contextlib
import itertools
import json
import os
import select
import socket
import socketserver
import subprocess
import sys
import threading
import time
import unittest
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import remoting
from jobs import PROGRAMS, Faults, Jobs, java, tool
from support import PATIENCE, TIMING, Gateway, api, enter_temporary_folder, free_address, start_cluster, until

ROCKETMQ = "127.0.0.1:9876"
ROCKETMQ_BROKER = "127.0.0.1:10911"
CASES_AT_ONCE = 6  # more would overload two cores, and some timeouts of the clients cannot be raised
NUMBERS = itertools.count()
consumers: dict[str, Jobs] = {}
have_worked: set[str] = set()


class Agent:
    def __init__(self, *command: str) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.results: dict[str, Future[str]] = {}
        self.lock = threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.process.stdout or ():
            match line.strip().split(" ", 2):
                case ["done", number, result]:
                    self.results[number].set_result(result)
                case ["begin" | "end" as event, name, body]:
                    consumers[name].note(event, body)
                    have_worked.add(name)
        for result in list(self.results.values()):
            if not result.done():
                result.set_result("the agent has ended")

    def ask(self, *words: object) -> str:
        number = str(next(NUMBERS))
        result = self.results[number] = Future()
        with self.lock:
            print(number, *words, file=self.process.stdin)
        return result.result(PATIENCE)

    def __call__(self, *words: object) -> None:
        result = self.ask(*words)
        assert result == "ok", (words[:3], result)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class PortMapping(socketserver.ThreadingTCPServer):
    """Forwards its connections to `target`."""

    daemon_threads = True

    def __init__(self, target: str) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.target, self.address = target, f"127.0.0.1:{self.server_address[1]}"
        self.clients: set[socket.socket] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, client: socket.socket, _: object) -> None:
        self.clients.add(client)
        with contextlib.suppress(ConnectionError), socket.create_connection(self.target.split(":")) as server:
            peers = {client: server, server: client}
            while data := (source := select.select(peers, [], [])[0][0]).recv(65536):
                peers[source].sendall(data)
        self.clients.remove(client)


def wait_for_route(topic: str) -> None:
    """RocketMQ's broker tells its name server later."""
    with contextlib.closing(remoting.Connection(ROCKETMQ)) as c:
        until(lambda: c.call(remoting.ROUTE, {"topic": topic}).code == 0, f"a route for {topic}", interval=0.2)


class Run:
    """One scenario with one client on one server. With `stream`, the consumers start before the sends."""

    def __init__(self, topic: str, server: str, admin: Agent, sender: Agent, receiver: Agent, stream: bool) -> None:
        self.topic, self.on_holdfast, self.stream = topic, server != ROCKETMQ, stream
        self.server = server
        self.admin, self.sender, self.receiver = admin, sender, receiver
        self.groups: dict[str, Jobs] = {}
        self.expected: dict[str, list[str]] = {}
        self.consumers: list[str] = []
        self.finishes = True  # every job succeeds within the test
        self.start = time.time()

    def create(self) -> None:
        self.admin("topic", self.topic)
        if not self.on_holdfast:
            wait_for_route(self.topic)

    def connect(self) -> contextlib.closing[remoting.Connection]:
        """For the requests that go to the broker."""
        return contextlib.closing(remoting.Connection(self.server if self.on_holdfast else ROCKETMQ_BROKER))

    def label(self) -> None:
        if self.on_holdfast:
            assert "error" not in api("topic-label", topic=self.topic, labels={"rocketmq.ordered": "yes"})

    def consume(self, mode: str, group: str = "g", tag: str = "*", retries: int = -1) -> None:
        name = f"c{next(NUMBERS)}"
        jobs = Jobs(ordered=mode not in ("concurrent", "from-first", "broadcast"))
        consumers[name] = self.groups.setdefault(name if "broadcast" in mode else group, jobs)
        verb = "poll" if mode in ("subscribe", "assign") else "consume"
        self.receiver(verb, name, self.topic, f"{self.topic}-{group}", mode, tag, retries)
        self.consumers.append(name)

    def send(self, bodies: list[str], tag: str = "t", due: float = 0) -> None:
        """A stream has up to 20 bursts. Larger ones are sent as one batch for each key."""
        size = len(bodies) // 20 + 1 if self.stream else 600
        for burst in (bodies[at : at + size] for at in range(0, len(bodies), size)):
            if len(burst) <= 20:
                self.sender("send", self.topic, tag, int(due * 1000), *burst)
            else:
                for key in sorted({body[0] for body in burst}):
                    self.sender("batch", self.topic, tag, 0, *(body for body in burst if body[0] == key))
            time.sleep(0.3 * self.stream)

    def work(self, bodies: list[str], *modes: str, retries: int = -1) -> None:
        if not self.stream:
            self.send(bodies)
        self.start = time.time()
        for mode in modes:
            self.consume(mode, retries=retries)
        if self.stream:
            self.send(bodies)
        self.expect(bodies)

    def expect(self, bodies: list[str], *groups: str) -> None:
        self.finishes &= not any(body.endswith("fail") for body in bodies)
        for group in groups or self.groups:
            self.expected.setdefault(group, []).extend(body for body in bodies if not body.endswith("fail"))

    def wait_for_jobs(self, count: int) -> None:
        until(lambda: all(len(jobs.began) >= count for jobs in self.groups.values()), f"{self.topic} has begun")

    def is_all_acked(self) -> bool:
        """Otherwise Holdfast repeats a job when its lease expires."""
        names = [f"{self.topic}:{self.topic}-{group}" for group in self.groups if group not in self.consumers]
        queues = [api("queue-show", queue=name)["queue_infos"][0] for name in names]
        return not any(queue[state] for queue in queues for state in ("ready", "leased", "scheduled"))

    def faults(self) -> Faults:
        each = [self.groups[group].faults(bodies) for group, bodies in self.expected.items()]
        return Faults(*map(sum, zip(*each, strict=True)))


def jobs(count: int, keys: Iterable[int] = range(8), ms: int = 0, first: int = 1) -> list[str]:
    return [f"{key}:{first + n}:{ms}:ok" for n, key in zip(range(count), itertools.cycle(keys))]


# ---- scenarios; one whose name begins with "new" gets no topic, and with "mapped" a port mapping ----


def failing_key(r: Run) -> None:
    r.work(["0:0:0:fail", *jobs(700, range(1, 8))], "orderly", "orderly")


def parallel_keys(r: Run) -> None:
    r.work(jobs(160, ms=500), "orderly")


def slow_jobs(r: Run) -> None:
    bodies = jobs(3000)
    bodies[::300] = jobs(10, ms=300_000, first=5000)
    r.finishes = False
    r.work(bodies, "concurrent")


def start_time(r: Run) -> None:
    r.work(jobs(1), "concurrent")
    due, [late] = time.time() + 10, jobs(1, first=2)
    r.send([late], due=due)
    r.wait_for_jobs(2)
    assert not r.on_holdfast or r.groups["g"].began[late] > due - 0.01  # RocketMQ ignores the time
    r.start += 10 * r.on_holdfast  # the delay is no stall


def restarted_producer(r: Run) -> None:
    mine, other = f"{r.topic}-mine", f"{r.topic}-other"
    r.consume("concurrent")
    for number, group in enumerate((mine, other)):
        r.sender("produce", group, "unknown")
        r.sender("prepare", group, r.topic, f"0:{number}:0:transaction")
    r.sender("produce", mine, "commit")
    if r.sender is not r.admin:  # the Go client knows no broker before its first send
        r.sender("prepare", mine, f"{r.topic}-2", "0:0:0:ok")
    r.expect(["0:0:0:transaction"])


def reconnect(r: Run, mode: str, bodies: list[str]) -> None:
    half = len(bodies) // 2 if r.stream else len(bodies)
    r.work(bodies[:half], mode)
    r.wait_for_jobs(3)
    r.receiver("disconnect", r.consumers[0])
    if r.stream:
        r.send(bodies[half:])
        r.expect(bodies[half:])


def reconnect_orderly(r: Run) -> None:
    reconnect(r, "orderly", jobs(30, [0], ms=100 if r.stream else 2500))


def reconnect_concurrent(r: Run) -> None:
    reconnect(r, "concurrent", jobs(400, ms=1000))


def late_commits(r: Run) -> None:
    r.work([f"0:{n}:0:{'uncommitted' if n % 10 else 'ok'}" for n in range(1, 31)], "orderly")


def new_topic(r: Run) -> None:
    """Groups that start after the sends."""
    for key, tag in enumerate("ab"):
        r.send(jobs(10, [key]), tag)
    for key, tag in enumerate("ab"):
        r.consume("concurrent", tag, tag)
        r.expect(jobs(10, [key]), tag)


def new_application(r: Run) -> None:
    """Groups that start before them. On RocketMQ, a Go consumer does not start without its topic."""
    if not r.on_holdfast and r.sender is not r.admin:
        r.create()
    r.consume("orderly", "other")
    r.work(jobs(20, range(4)), "concurrent")


def broadcast(r: Run) -> None:
    r.consume("broadcast")
    r.consume("orderly-broadcast")
    time.sleep(5)  # RocketMQ skips what is sent before a consumer has asked for its offsets
    r.send(jobs(400, ms=10))
    r.expect(jobs(400, ms=10))


def poison(r: Run) -> None:
    r.work(["0:0:0:fail", *jobs(10, [0])], "orderly", retries=2)
    r.expected["g"].append("0:0:0:fail")  # its retries count as repeats


def mapped_poison(r: Run) -> None:
    poison(r)


def added_consumer(r: Run) -> None:
    r.work(jobs(400, ms=4000), "concurrent")
    r.wait_for_jobs(21)
    r.consume("concurrent")
    until(lambda: r.consumers[1] in have_worked, "the added consumer gets work")


def many_retries(r: Run) -> None:
    r.work(["0:0:0:fail", *jobs(1)], "concurrent", retries=25)
    until(lambda: r.groups["g"].runs["0:0:0:fail"] == 26, "26 attempts")


def labelled_concurrent(r: Run) -> None:
    r.label()
    r.work(["0:0:0:fail", *jobs(160)], "concurrent")


def labelled_late(r: Run) -> None:
    r.send(jobs(200, [3], ms=10))
    r.label()
    r.work(jobs(100, [3], ms=10, first=201), "orderly")
    r.expect(jobs(200, [3], ms=10))


def lite_subscribe(r: Run) -> None:
    r.work(jobs(800), "subscribe")


def lite_assign(r: Run) -> None:
    r.work(jobs(800), "assign")


def lite_seek(r: Run) -> None:
    """One job asks for its message again."""
    r.work([*jobs(19, [0]), "0:20:0:seek", *jobs(20, [0], first=21)], "subscribe")


def operators_groups(r: Run) -> None:
    """The groups are created as by mqadmin, and start after the sends. Then one of them is renamed."""
    with r.connect() as c:
        for group in "mail", "stock":
            assert c.call(remoting.UPDATE_GROUP, {}, json.dumps({"groupName": f"{r.topic}-{group}"}).encode()).code == 0
    r.send(jobs(30))
    r.consume("concurrent", "mail")
    r.consume("concurrent", "stock")
    r.wait_for_jobs(30)
    r.consume("from-first", "renamed")
    r.expect(jobs(30))


def ended_groups(r: Run) -> None:
    """A service has named a new group at each of its starts."""
    for number in range(260):
        with r.connect() as c:
            group = f"{r.topic}-{number}"
            assert c.heartbeat({group: {r.topic: "*"}}).code == 0
            assert c.call(remoting.UNREGISTER, {"clientID": c.client_id, "consumerGroup": group}).code == 0
    r.start = time.time()
    r.consume("concurrent", "billing")
    r.send(jobs(10))
    r.expect(jobs(10))


Scenario = Callable[[Run], None]
BOTH_WAYS = [reconnect_orderly, added_consumer, reconnect_concurrent, parallel_keys, failing_key, slow_jobs]
BOTH_WAYS += [late_commits, new_topic, new_application, broadcast, poison, labelled_concurrent, labelled_late]
CASES = [(s, client, False) for s in (restarted_producer, many_retries, start_time) for client in ("java", "go")]
CASES += itertools.product(BOTH_WAYS, ("java", "go"), (False, True))
CASES += itertools.product((lite_subscribe, lite_assign, lite_seek), ("java",), (False, True))
CASES += itertools.product((operators_groups,), ("java",), (False,))
CASES += itertools.product((ended_groups,), ("java",), (True,))
CASES += itertools.product((mapped_poison,), ("go",), (False, True))


def name_of(scenario: Scenario, client: str, stream: bool) -> str:
    return f"{scenario.__name__}-{client}-{'stream' if stream else 'backlog'}"


def play(server: str, admin: Agent, scenario: Scenario, client: str, stream: bool) -> tuple[Faults, float]:
    with contextlib.ExitStack() as stack:
        if mapped := scenario.__name__.startswith("mapped") and server != ROCKETMQ:
            mapping = PortMapping(free_address())
            server = mapping.address
            gateway = stack.enter_context(Gateway("--remoting-listen", mapping.target, "--remoting-advertise", server))
        sender, receiver = (
            admin if client == "java" else stack.enter_context(contextlib.closing(Agent("./agent", server)))
            for _ in range(2)
        )
        r = Run(name_of(scenario, client, stream), server, admin, sender, receiver, stream)
        if client == "java":
            stack.callback(lambda: [admin("stop", name) for name in r.consumers])
        if not r.topic.startswith("new"):
            r.create()
        scenario(r)
        deadline = time.time() + PATIENCE
        while r.faults().lost and time.time() < deadline:
            time.sleep(0.3)
        seconds = time.time() - r.start
        if "--short" not in sys.argv:
            time.sleep(12)  # for repeats
            if r.on_holdfast and r.finishes and not r.faults().lost:
                until(r.is_all_acked, "every job is acked", interval=1)
        if mapped:
            assert gateway.metric("remoting_connections") == len(mapping.clients), "a client has bypassed the mapping"
        return r.faults(), seconds


def start_rocketmq(stack: contextlib.ExitStack, broker: str = "broker.BrokerStartup -c broker.conf") -> None:
    """`broker` is the program that runs the broker, with its arguments."""
    settings = f"brokerName=only brokerIP1=127.0.0.1 brokerIP2=127.0.0.1 namesrvAddr={ROCKETMQ}"
    settings += " mappedFileSizeCommitLog=67108864 mappedFileSizeConsumeQueue=60000 diskMaxUsedSpaceRatio=95"
    settings += " brokerFastFailureEnable=false osPageCacheBusyTimeOutMills=60000"  # the machine may be busy
    Path("broker.conf").write_text(settings.replace(" ", "\n"))
    opens = [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in ("java.nio", "sun.nio.ch", "jdk.internal.ref")]
    for program in "namesrv.NamesrvStartup", broker:
        log = Path(program.split(".")[0] + ".log")
        command = [*java("rocketmq-server"), *opens, *f"org.apache.rocketmq.{program}".split()]
        stack.callback(subprocess.Popen(command, stdout=stack.enter_context(log.open("w"))).kill)
        until(lambda log=log: "success" in log.read_text(), program)
    wait_for_route("TBW102")


def check_mqadmin(server: str) -> None:
    for command, expected in (
        ("clusterList", server),
        ("updateTopic -c DefaultCluster -t by-mqadmin -o true", "set cluster orderConf"),
        ("updateSubGroup -c DefaultCluster -g by-mqadmin", "success"),
        ("topicList", "by-mqadmin"),
        ("topicStatus -t by-mqadmin", "holdfast-"),
    ):
        words = f"org.apache.rocketmq.tools.command.MQAdminStartup {command} -n {server}".split()
        output = subprocess.check_output([*java("rocketmq-server"), *words], stderr=subprocess.STDOUT, text=True)
        assert expected in output and "Exception" not in output, output
    assert api("topic-show", topic="by-mqadmin")["topics"]


def judge(agents: dict[str, Agent], case: tuple[Scenario, str, bool]) -> bool:
    """Both servers run the case at the same time, and so under the same load."""
    with ThreadPoolExecutor() as pool:
        pair = [pool.submit(play, *server, *case) for server in agents.items()]
    if any(errors := [run.exception() for run in pair]):
        good, text = False, str([error or run.result() for error, run in zip(errors, pair, strict=True)])
    else:
        (ours, our_time), (theirs, their_time) = (run.result() for run in pair)
        good = ours.lost == 0 and all(a <= b for a, b in zip(ours, theirs, strict=True))
        good &= not TIMING or our_time <= 1.25 * their_time + 10
        text = f"{tuple(ours)} {our_time:5.1f}   {tuple(theirs)} {their_time:5.1f}"
    print(f"{'ok' if good else 'FAILED':7}{name_of(*case):35}{text}", flush=True)
    return good


def is_selected(name: str) -> bool:
    return any(part in name for part in sys.argv[1:] or [""])


def build_go_agent() -> None:
    folder = tool("remoting-go")
    go = os.environ | {"GOTOOLCHAIN": "local", "GOWORK": "off", "GOPROXY": "off", "GOMODCACHE": f"{folder}/modules"}
    subprocess.run(
        ["go", "build", "-o", Path("agent").resolve(), PROGRAMS / "agent.go"], cwd=folder, env=go, check=True
    )


def compare(stack: contextlib.ExitStack, holdfast: str, agent: list[str]) -> bool:
    if any(case[1] == "go" and is_selected(name_of(*case)) for case in CASES):
        build_go_agent()
    os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = str(Path.cwd())
    if is_selected("mqadmin"):
        check_mqadmin(holdfast)
    start_rocketmq(stack)
    agents = {server: stack.enter_context(contextlib.closing(Agent(*agent, server))) for server in (holdfast, ROCKETMQ)}
    for admin in agents.values():  # the first send of a JVM is slow, also in the broker
        admin("topic", "warm-up")
        admin("send", "warm-up", "t", 0, *jobs(8))
    print(f"{', '.join(Faults._fields)} and seconds: Holdfast, then RocketMQ", flush=True)
    with ThreadPoolExecutor(CASES_AT_ONCE) as pool:
        results = [pool.submit(judge, agents, case) for case in CASES if is_selected(name_of(*case))]
    return all(result.result() for result in results) and (bool(results) or is_selected("mqadmin"))


def enter_namespace() -> None:
    if "IN_NAMESPACE" not in os.environ:
        script = 'ip link set lo up && IN_NAMESPACE=1 exec "$@"'
        os.execvp(
            "unshare", ["unshare", "--map-root-user", "--net", "sh", "-c", script, "sh", sys.executable, *sys.argv]
        )


def java_agent_command() -> list[str]:
    return [*java("remoting-java4", "Agent.java"), "-Dcom.rocketmq.remoting.client.connect.timeout=120000", "Agent"]


def main() -> bool:
    if "--short" not in sys.argv:
        enter_namespace()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    agent = java_agent_command()
    start_cluster("--nodes", "1")
    subprocess.run(["holdfast", "cluster", "upgrade"], check=True)
    holdfast = f"127.0.0.1:{int(os.environ['GATEWAY'].rsplit(':', 1)[1]) + 3}"
    with contextlib.ExitStack() as stack:
        if "--short" not in sys.argv:
            return compare(stack, holdfast, agent)
        admin = stack.enter_context(contextlib.closing(Agent(*agent, holdfast)))
        results = [play(holdfast, admin, scenario, "java", False)[0] for scenario in (new_topic, late_commits)]
        print(results)
        return not any(map(any, results))


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
