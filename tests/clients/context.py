"""What a case is given: a queue of its own, the cluster, and drivers."""

import collections
import copy
import re

from cluster import Cluster
from support import PATIENCE, ROOT, TIMING, until
from driver import Driver

# For cases that wait for a renewal or an expiry. A worker has half of it to renew, also on a busy machine.
LEASE_MS = 3000 if TIMING else 8000
CASES = {}  # name: (function, the features that it needs)


def first_queue_settings(source=ROOT):
    """The attributes of the first example in the README of a source tree."""
    arguments = re.search(r"\.(?:ensure|kind)\((.*?)\)", (source / "README.md").read_text())[1]
    return {name: int(value) for name, value in re.findall(r"(\w+)=(\d+)", arguments)}


def case(*needs):
    def register(function):
        assert function.__name__ not in CASES
        CASES[function.__name__] = function, set(needs)
        return function

    return register


class Context:
    def __init__(self, name, driver_name, cluster, lacks):
        self.driver_name = driver_name
        self.lacks = lacks  # the features that the driver does not have
        self.queue, self.cluster, self.network = name, cluster, cluster.network
        self.folder = cluster.folder / name
        self.folder.mkdir()
        self.drivers, self.own_clusters = [], []

    def use_own_cluster(self, **options):
        """Replace the shared cluster by one with these options of `Cluster`."""
        self.cluster = Cluster(self.folder / "cluster", **options)
        self.network = self.cluster.network
        self.own_clusters.append(self.cluster)

    def driver(self, nodes=None, timeout_ms=PATIENCE * 250, **variables):
        """Start a driver. The names of `variables` get the prefix HOLDFAST_."""
        addresses = ",".join(self.cluster.addresses[node] for node in nodes or self.cluster.nodes)
        variables = {"HOLDFAST_" + name: str(value) for name, value in ({"CLUSTER": addresses} | variables).items()}
        self.drivers.append(Driver(variables, timeout_ms))
        return self.drivers[-1]

    def worker(self, concurrency=1, **options):
        """Start a driver with a worker. Its `work` is the id of that command."""
        client = self.driver()
        client.work = client.start("work", queue=self.queue, concurrency=concurrency, **options)
        return client

    def sibling(self, suffix):
        """The same context with another queue, so that several scenarios can share one long wait."""
        other = copy.copy(self)
        other.queue += suffix
        return other

    def create(self, suffix="", **attributes):
        """Leases are long by default, so that a lost delivery cannot hide behind an expiry."""
        self.cluster.call("QUEUE_CREATE", queue=self.queue + suffix, attributes={"lease": 600_000} | attributes)
        return self.queue + suffix

    def put(self, *bodies, **fields):
        """Returns the ids."""
        entries = [{"body": body.encode() if isinstance(body, str) else body, **fields} for body in bodies]
        return [result["id"] for result in self.cluster.call("SEND", queue=self.queue, entries=entries)["results"]]

    def peek(self, state="ready", suffix=""):
        number = ["ready", "leased", "scheduled", "parked"].index(state) + 1
        messages, page = [], {"cursor": None}
        while "cursor" in page:
            page = self.cluster.call("PEEK", queue=self.queue + suffix, state=number, limit=250, cursor=page["cursor"])
            messages += page.get("messages", [])
        return messages

    def bodies(self, state="ready", suffix=""):
        return [stored.get("body", b"").decode() for stored in self.peek(state, suffix)]

    def stats(self):
        info = self.cluster.call("STATS", queue=self.queue)["queue_infos"][0]
        return collections.defaultdict(int, info)

    def requests(self, op):
        """The fields of the drivers' requests that name this queue."""
        return [frame.fields for frame in self.network.requests(op) if frame.fields.get("queue") == self.queue]

    def await_stats(self, **expected):
        until(lambda: expected.items() <= {name: self.stats()[name] for name in expected}.items(), str(expected))

    def expect_stats(self, **expected):
        stats = self.stats()
        assert {name: stats[name] for name in expected} == expected, (expected, dict(stats))

    def end(self):
        for driver in self.drivers:
            driver.kill()
        for cluster in self.own_clusters:
            cluster.stop()
