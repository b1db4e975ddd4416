#!/usr/bin/env python3
"""For scenario.sh: the fields of level 6 that only RocketMQ's remoting protocol uses.

usage: tests/upgrade/partitions.py HOST:PORT
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "doors/rocketmq"))
import remoting


def consume(c: remoting.Connection, group: str, orderly: bool) -> list[bytes]:
    """Pull two messages, one at a time. Ack the first, and release the second."""
    lane = {"consumerGroup": group, "topic": "shop", "queueId": 0}
    c.heartbeat({group: {"shop": "*"}})
    assert not orderly or c.lock(group, "shop", [0])
    start = int(c.call(remoting.QUERY_OFFSET, lane).fields["offset"])
    got: list[remoting.Record] = []
    while len(got) < 2:
        response = c.response(c.begin_pull(group, "shop", 0, start + len(got), start, 1, 20))
        assert response.code in (0, remoting.NO_MESSAGE), response
        got += remoting.records(response.body)
    c.call(remoting.UPDATE_OFFSET, lane | {"commitOffset": start + 1})
    c.call(remoting.UNREGISTER, {"consumerGroup": group})
    return [record.body for record in got]


def main(address: str) -> None:
    c = remoting.Connection(address)
    for body, queue, properties in (b"a1", 1, {}), (b"keyed", 2, {"__SHARDINGKEY": "k"}), (b"a2", 1, {}):
        assert c.produce("shop", body, properties, e=queue).code == 0  # partition
    assert consume(c, "ledger", orderly=True) == [b"a1", b"a2"]  # replaces, partitioned, receipt
    assert consume(c, "mail", orderly=False) == [b"a1", b"keyed"]  # copy_from, unordered
    assert c.produce("shop", b"undecided", {"TRAN_MSG": "true"}).code == 0  # checker, unassigned
    while remoting.CHECK not in (request.code for request in c.requests):
        c.read_frame()


if __name__ == "__main__":
    main(sys.argv[1])
