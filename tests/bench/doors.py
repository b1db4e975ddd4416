"""Measure each door of a gateway with three synced nodes beside its original, turn about; print medians and ratios.

usage, in the root of the tree:
    cmake --build build --target programs bench_sqs bench_mns bench_native bench_beanstalk
    tests/bench/originals.sh build/originals
    python3 tests/bench/doors.py [sqs] [beanstalk] [rocketmq] [lateness]

RocketMQ's sends need h2load, and a RocketMQ that is given by its address needs the topic "bench". All data is kept
below TMPDIR, which must be on a real disk.
"""

import argparse
import functools
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from servers import TOPIC, Servers

sys.path.append("tests/doors/rocketmq")
from frames import Connection  # noqa: E402

OK = 20000
JAVA = ("elasticmq", "rocketmq")


def output(*command):
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE, text=True).stdout


def lives(program, address, connections, seconds):
    return json.loads(output(program, address, connections, seconds))["lives_per_second"]


def sends(address, connections, under_way, seconds):
    line = output("tests/bench/rocketmq.sh", address, TOPIC, seconds, under_way, connections)
    assert line.endswith(" 0 failed\n"), line
    return float(re.search(r"(\S+) sends a second", line)[1])


def busy_seconds():
    """Of all processors."""
    user, nice, system = Path("/proc/stat").read_text().split()[1:4]
    return (int(user) + int(nice) + int(system)) / os.sysconf("SC_CLK_TCK")


def come_to_rest():
    """A server goes on after its turn: it compiles, builds indexes, and writes what it has not synced. The next one
    shall not pay for that. Waits until less than a fifth of a core is in use, 5 s at most."""
    for _ in range(25):
        os.sync()
        before = busy_seconds()
        time.sleep(0.2)
        if busy_seconds() - before < 0.04:
            return


def compare(options, title, loads, warm=True):
    """loads: {name: function of seconds that gives a rate}, the door first."""
    for name in JAVA:
        if warm and name in loads:
            loads[name](options.warm)
    rates = {name: [] for name in loads}
    for _ in range(options.rounds):
        for name, load in loads.items():
            come_to_rest()
            rates[name].append(load(options.seconds))
    print(f"{title}; median of {options.rounds} rounds of {options.seconds} s, lowest to highest, the first by this")
    door = median(next(iter(rates.values())))
    for name, found in rates.items():
        ratio = door / max(median(found), 1)
        print(f"  {name:<12}{median(found):>9,.0f}{min(found):>11,.0f} to {max(found):<9,.0f}{ratio:>7.2f}", flush=True)


def processor_seconds(servers):
    """{who: (in the program, in the kernel)}; the load is the children that have ended."""
    used = {"load": os.times()[2:4]}
    for file in sorted(servers.folder.glob("cluster/*/pid")):
        fields = Path(f"/proc/{file.read_text().strip()}/stat").read_text().rsplit(")")[-1].split()
        used[file.parent.name] = [int(ticks) / os.sysconf("SC_CLK_TCK") for ticks in fields[11:13]]
    return used


def profile(options, servers, program, address):
    before = processor_seconds(servers)
    count = json.loads(output(options.build / program, address, 8, options.seconds))["lives"]
    parts = []
    for who, after in processor_seconds(servers).items():
        parts.append(who + " " + " + ".join(f"{(b - a) * 1e6 / count:.1f}" for a, b in zip(before[who], after)))
    print(f"  {program}: microseconds of processor for a life, program + kernel: {', '.join(parts)}")


def sqs(options, servers, nodes):
    targets = {"SQS door": ("bench_sqs", servers.address(3)), "native": ("bench_native", nodes)}
    targets["MNS door"] = ("bench_mns", servers.address(3))
    targets |= {name: ("bench_sqs", at) for name, at in servers.originals("goaws", "elasticmq", "moto").items()}
    for n in (8, 64):
        loads = {name: functools.partial(lives, options.build / load, at, n) for name, (load, at) in targets.items()}
        compare(options, f"lives a second, {n} connections, batches of 10", loads, warm=n == 8)
    for name in ("SQS door", "native"):
        profile(options, servers, *targets[name])


def beanstalk(options, servers, _):
    targets = {"door": servers.address(5), **servers.originals("beanstalkd")}
    program = options.build / "bench_beanstalk"
    for count in (1, 8, 64):
        loads = {name: functools.partial(lives, program, at, count) for name, at in targets.items()}
        compare(options, f"lives a second by beanstalkd's protocol, connections: {count}", loads)


def send_one(connection, topic, **properties):
    properties = {"message_id": f"01{time.time_ns():032X}", "encoding": 1, "type": 1, **properties}
    [answer] = connection.call(
        "Send", {"messages": [{"topic": {"name": topic}, "body": b"x", "properties": properties}]}
    )
    assert answer["status"]["code"] == OK, answer


def rocketmq(options, servers, _):
    targets = {"door": servers.address(4), **servers.originals("rocketmq")}
    for address in targets.values():
        send_one(Connection(address), TOPIC)  # h2load does not see a refusal inside an answer
    for connections, count in ((4, 256), (1, 128), (64, 1), (1, 1)):
        loads = {name: functools.partial(sends, at, connections, count) for name, at in targets.items()}
        title = f"sends a second by RocketMQ's protocol, connections: {connections}, under way on each: {count}"
        compare(options, title, loads, warm=count == 256)


def lateness(_options, servers, _):
    """Of scheduled messages at a consumer that does nothing but receive."""
    count, connection, late = 200, Connection(servers.address(4)), []
    receive = {"group": {"name": "g"}, "queue": {"topic": {"name": "later"}}, "max": 32, "invisible": {"seconds": 600}}
    connection.call("Receive", {**receive, "wait": {"seconds": 0}})
    first_ms = time.time_ns() // 10**6 + 2000
    for due_ms in range(first_ms, first_ms + 13 * count, 13):
        send_one(connection, "later", type=3, deliver_at={"seconds": due_ms // 1000, "nanos": due_ms % 1000 * 10**6})
    while len(late) < count:
        status, *messages, _ = connection.call("Receive", receive)
        now = time.time()
        assert status["status"]["code"] == OK, status
        dues = [m["message"]["properties"]["deliver_at"] for m in messages]
        late += [(now - due["seconds"]) * 1000 - due["nanos"] / 1e6 for due in dues]
    print(f"lateness of {count} scheduled RocketMQ messages in ms: ", end="")
    print(f"least {min(late):.1f}, median {median(late):.1f}, most {max(late):.1f}")


def main():
    scenarios = {function.__name__: function for function in (sqs, beanstalk, rocketmq, lateness)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenario", nargs="*", default=list(scenarios))
    parser.add_argument("--build", type=Path, default=os.environ.get("HOLDFAST_BUILD", "build"))
    parser.add_argument("--originals", type=Path, default="build/originals", help="the folder of originals.sh")
    parser.add_argument("--base-port", type=int, default=7800, help="the first of 100 free ports")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--warm", type=int, default=60, help="seconds of load before a server in Java is measured")
    parser.add_argument("--rocketmq-syncs", action="store_true", help="RocketMQ syncs its one copy before it answers")
    for name in ("goaws", "elasticmq", "moto", "beanstalkd", "rocketmq"):
        parser.add_argument("--" + name, metavar="HOST:PORT", help="it runs there already")
    options = parser.parse_args()
    options.build, options.originals = options.build.resolve(), options.originals.resolve()
    if not set(options.scenario) <= set(scenarios):
        parser.error("the scenarios are " + ", ".join(scenarios))
    for name in options.scenario:
        with tempfile.TemporaryDirectory() as folder, Servers(options, folder) as servers:
            scenarios[name](options, servers, servers.holdfast())


if __name__ == "__main__":
    main()
