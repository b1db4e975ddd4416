"""One load on one system, and what it cost."""

import contextlib
import json
import select
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import IO, Any, NamedTuple

from .host import (
    PATIENCE_SECONDS,
    Failure,
    cpu_seconds,
    disk_bytes,
    group_pids,
    own_memory_mib,
    steal_meter,
    wait_until,
)
from .scenarios import Scenario
from .systems import NODES, Holdfast, System

MEMORY_LOOK_SECONDS = 0.05


class Sample(NamedTuple):
    """CPU time and disk_bytes are per message, for all nodes together."""

    rate: float
    megabytes_per_second: float
    p50_ms: float
    p99_ms: float
    servers_cpu_us: float
    load_cpu_us: float
    disk_bytes: float
    written_per_body_byte: float  # by one node
    memory_mib: float  # the highest of node_memory_mib
    node_memory_mib: list[float]
    load: dict[str, Any]  # the line that the load printed
    steal_percent: float


class Meter:
    """What the servers and a load use from now, or from `skip_setup`, until `stop`."""

    def __init__(self, system: System) -> None:
        self.system = system
        self.peaks = dict.fromkeys(group_pids(system.groups), 0.0)
        self.load_pid = 0
        self.used = self.counters(sync=True)
        self.steal_percent = steal_meter()

    def counters(self, sync: bool) -> list[float]:
        load_cpu = cpu_seconds([self.load_pid]) if self.load_pid else 0
        return [cpu_seconds(self.system.groups), load_cpu, sum(disk_bytes(disk, sync) for disk in self.system.disks())]

    def skip_setup(self) -> None:
        self.used = self.counters(sync=False)  # the load is running, and a sync would hold it up

    def read_line(self, stream: IO[str], seconds: int) -> str:
        """Watches the servers' memory while it waits."""
        end = time.monotonic() + seconds + PATIENCE_SECONDS
        while not select.select([stream], [], [], MEMORY_LOOK_SECONDS)[0]:
            self.peaks = {pid: max(peak, own_memory_mib(pid)) for pid, peak in self.peaks.items()}
            if time.monotonic() > end:
                raise Failure("the load gave no result")
        return stream.readline()

    def stop(self) -> None:
        """The servers are paused meanwhile, so that the removal of the queues is not counted."""
        self.system.send_signal(signal.SIGSTOP)
        try:
            self.used = [after - before for after, before in zip(self.counters(sync=True), self.used)]
        finally:
            self.system.send_signal(signal.SIGCONT)

    def sample(self, size: int, count: int, rate: float, latency_us: dict[str, int], load: dict[str, Any]) -> Sample:
        servers_cpu, load_cpu, written = (amount / count for amount in self.used)
        peaks = sorted(self.peaks.values(), reverse=True)[: len(NODES)]  # the rest are helper processes
        return Sample(
            rate,
            rate * size / 1e6,
            latency_us["p50"] / 1000,
            latency_us["p99"] / 1000,
            servers_cpu * 1e6,
            load_cpu * 1e6,
            written,
            written / size / len(NODES),
            peaks[0],
            peaks,
            load,
            self.steal_percent(),
        )


@contextlib.contextmanager
def running(command: list[object]) -> Iterator[subprocess.Popen[str]]:
    pipe = subprocess.PIPE
    words = [str(word) for word in command]
    with subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=pipe, text=True, start_new_session=True) as load:
        try:
            yield load
        finally:
            load.kill()


def finish(load: subprocess.Popen[str], said: str) -> None:
    try:
        errors = load.communicate(timeout=PATIENCE_SECONDS)[1]
    except subprocess.TimeoutExpired as error:
        raise Failure("the load did not end") from error
    if load.returncode != 0:
        raise Failure(f"the load ended with status {load.returncode}: {errors}{said}")


def checked(line: str, acks: bool) -> dict[str, Any]:
    result: dict[str, Any] = json.loads(line)
    if result.get("errors"):
        raise Failure(f"{result['errors']} errors, the first: {result.get('first_error')}")
    if result["sent"] == 0 or (acks and result["acked"] != result["sent"]):
        raise Failure(f"{result['sent']} messages were sent and {result['acked']} acked")
    return result


def measure_neighbour(system: Holdfast, scenario: Scenario, seconds: int) -> Sample:
    """The busy load outlasts the probe, and ends with its cluster."""
    meter = Meter(system)
    with running(system.load_command(scenario, 86400)) as busy:
        meter.load_pid = busy.pid
        wait_until("the busy load", lambda: busy.poll() is not None or system.acked() > 0)
        with running(system.probe_command(seconds)) as probe:
            assert probe.stdout is not None and probe.stderr is not None
            said = meter.read_line(probe.stderr, 0)
            acked, began = system.acked(), time.monotonic()
            meter.skip_setup()
            line = meter.read_line(probe.stdout, seconds)
            acked, took = system.acked() - acked, time.monotonic() - began
            meter.stop()
            if not line:
                finish(probe, said)
        if busy.poll() is not None or acked <= 0:
            raise Failure("the busy load stopped")
    result = checked(line, acks=True)
    return meter.sample(scenario.size, acked, acked / took, result["round_trip_us"], result)


def measure(system: System, scenario: Scenario, seconds: int) -> Sample:
    seconds *= scenario.stretch
    wait_until("the servers to be idle", system.idle)
    if scenario.neighbour:
        assert isinstance(system, Holdfast)
        return measure_neighbour(system, scenario, seconds)
    meter = Meter(system)
    with running(system.load_command(scenario, seconds)) as load:
        assert load.stdout is not None and load.stderr is not None
        meter.load_pid = load.pid
        said = ""
        if system.reports_setup(scenario):
            said = meter.read_line(load.stderr, 0)
            meter.skip_setup()
        line = meter.read_line(load.stdout, seconds)
        if line and scenario.stretch > 1:
            wait_until("the followers to catch up", system.idle)  # with large bodies, one may be far behind
        meter.stop()
        if not line or not system.spent_by(scenario):
            finish(load, said + line)
    result = checked(line, acks=scenario.consumers > 0)
    if not scenario.consumers:
        return meter.sample(scenario.size, result["sent"], result["send_rate"], result["latency_us"], result)
    # All messages over the time until the last ack: the rate at the deadline would leave out a full window.
    rate = result["acked"] * 1000 / (result["ms"] + result["drain_ms"]) if "drain_ms" in result else result["rate"]
    return meter.sample(scenario.size, result["sent"], rate, result["end_to_end_us"], result)
