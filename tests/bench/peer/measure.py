"""One load on one system, and what it cost."""

import json
import select
import signal
import subprocess
from typing import NamedTuple

from .host import PATIENCE_SECONDS, Failure, cpu_seconds, disk_bytes, wait_until
from .scenarios import Scenario
from .systems import System


class Sample(NamedTuple):
    """The last three figures are per message."""

    rate: float
    p50_ms: float
    p99_ms: float
    servers_cpu_us: float
    load_cpu_us: float
    disk_bytes: float


def costs(system: System) -> tuple[float, float]:
    """The servers stand still meanwhile, so that the removal of the queue is not counted."""
    system.send_signal(signal.SIGSTOP)
    try:
        return cpu_seconds(system.groups), disk_bytes(system.folder)
    finally:
        system.send_signal(signal.SIGCONT)


def measure(system: System, scenario: Scenario, seconds: int) -> Sample:
    command = system.load_command(scenario, seconds)
    wait_until("the servers to be idle", system.idle)
    bytes_before, cpu_before = disk_bytes(system.folder), cpu_seconds(system.groups)
    with subprocess.Popen(
        [str(word) for word in command],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as load:
        try:
            assert load.stdout is not None
            if not select.select([load.stdout], [], [], seconds + PATIENCE_SECONDS)[0]:
                raise Failure("the load gave no result")
            line = load.stdout.readline()
            cpu_after, bytes_after = costs(system)
            load_cpu = cpu_seconds([load.pid])
            load.communicate(timeout=PATIENCE_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise Failure("the load did not end") from error
        finally:
            load.kill()
    if load.returncode != 0:
        raise Failure(f"the load ended with status {load.returncode} {line}")
    result = json.loads(line)
    sent = result["sent"]
    if sent == 0 or (scenario.consumers and result["acked"] != sent):
        raise Failure(f"{sent} messages were sent and {result['acked']} acked")
    latency_us = result["end_to_end_us" if scenario.consumers else "latency_us"]
    return Sample(
        result["rate" if scenario.consumers else "send_rate"],
        latency_us["p50"] / 1000,
        latency_us["p99"] / 1000,
        (cpu_after - cpu_before) * 1e6 / sent,
        load_cpu * 1e6 / sent,
        (bytes_after - bytes_before) / sent,
    )
