#!/usr/bin/env python3
"""Compare the rates through a relay with those of a direct connection, on a quiet machine.

Fails if a relay reaches less than 70 % of the direct rate, or the direct rate less than 95 % of that of --before.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import BUILD, free_address, until

SHAPES = "--scenario lifecycle", "--connections 32 --inflight 1", "--size 65536 --window 64"


def cli(build, address, line):
    command = [build / "holdfast", *line.split(), "--json", "--cluster", address]
    return [json.loads(row) for row in subprocess.run(command, capture_output=True).stdout.splitlines()]


def measure(build, role, flags):
    """The rate at the node with this role, in a new cluster whose advertised addresses lead nowhere."""
    addresses, peers = ({node: free_address() for node in (1, 2, 3)} for _ in range(2))

    def leader():
        rows = cli(build, ",".join(addresses.values()), "cluster status")
        return rows and rows[0].get("leader") and (rows[0]["leader"], rows[0]["term"])

    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        for node, address in addresses.items():
            line = f"--node-id {node} --data {folder}/{node} --bootstrap --listen {address} --http-listen off"
            line += f" --advertise {free_address()} --election-ms 1000 --peer-listen {peers[node]} --peers "
            line += ",".join(f"{other}@{peer}" for other, peer in peers.items())
            process = subprocess.Popen([build / "holdfastd", *line.split()], stderr=subprocess.DEVNULL)
            cleanup.callback(cleanup.enter_context(process).kill)
        before = until(leader, "a leader")
        (result,) = cli(build, addresses[before[0] if role == "leader" else before[0] % 3 + 1], "bench " + flags)
        assert leader() == before and not result["errors"], result
        return result["acked"] * 1000 / result["ms"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--before", type=Path, metavar="BUILD", help="an earlier build with the same options")
    parser.add_argument("--duration", default="10s")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    paths = [(BUILD, "leader"), (BUILD, "follower")] + ([(options.before, "leader")] if options.before else [])
    passed = True
    for shape in SHAPES:
        flags = f"{shape} --duration {options.duration}"
        rounds = [[measure(build, role, flags) for build, role in paths] for _ in range(options.rounds)]
        direct, relayed, *before = map(statistics.median, zip(*rounds, strict=True))
        earlier = "".join(f", before {rate:,.0f}/s (now {direct / rate:.0%})" for rate in before)
        print(f"{shape}: direct {direct:,.0f}/s, relayed {relayed:,.0f}/s ({relayed / direct:.0%}){earlier}")
        passed &= relayed >= 0.7 * direct and all(direct >= 0.95 * rate for rate in before)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
