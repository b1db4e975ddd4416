// One node: what its process uses, and how connections and queues come and go.
import { request } from "./call.js";
import { node } from "./dom.js";
import { bytes, count, time } from "./format.js";
import { inRange, rangeChoice } from "./history.js";
import { card, cards, empty, notice, section, soft } from "./parts.js";
import { AS_BYTES, plot } from "./plot.js";

const MEMORY = {
  memory: "used",
  memory_log: "log cache",
  memory_queues: "queues",
  memory_buffers: "connections",
  other: "other",
};

const withOther = (one) => ({
  ...one,
  other: Math.max(0, one.memory - (one.memory_log ?? 0) - (one.memory_queues ?? 0) - (one.memory_buffers ?? 0)),
});
const withSyncTime = (one) => ({ ...one, mean: one.syncs && (one.sync_us ?? 0) / one.syncs });

const processPlots = ({ points, rates }) =>
  node(
    "div",
    { class: "plots" },
    plot("Memory", points.map(withOther), MEMORY, AS_BYTES),
    plot("Mapped files", points, { memory_mapped: "reclaimable memory" }, AS_BYTES),
    plot("CPU", rates, { cpu_ms: "of one core" }, { text: (ms) => `${count(ms / 10)} %` }),
    plot("Disk space", points, { disk_free: "free" }, AS_BYTES),
    plot("Disk traffic per second", rates, { disk_written: "written", disk_read: "read" }, AS_BYTES),
    plot("Syncs per second", rates, { syncs: "log syncs" }),
    plot(
      "Disk latency",
      rates.map(withSyncTime),
      { mean: "mean write and sync" },
      { text: (us = 0) => `${count(us / 1000)} ms`, units: [1000] },
    ),
    plot("Node traffic per second", rates, { peer_in: "from other nodes", peer_out: "to other nodes" }, AS_BYTES),
    plot("Client traffic per second", rates, { bytes_in: "from clients", bytes_out: "to clients" }, AS_BYTES),
    plot("Connections", points, { count: "open" }),
    plot("Connections per second", rates, { total: "opened", closed: "closed" }),
    plot("Queues per second", rates, { queues_made: "created", queues_deleted: "deleted" }),
    plot("Unrouted per second", rates, { unrouted: "matched no subscription" }),
  );

export async function nodeProcess(name) {
  const number = Number(name);
  const own = await inRange(async (range) => {
    const found = (await request("POST", `/console/nodes?${range}=${number}`, {})).find((one) => one.node === number);
    return { ...found, samples: found?.samples.map((one) => ({ ...one, closed: one.total - one.count })) };
  });
  return {
    title: `Node ${name}`,
    content: own.node
      ? [
          cards(
            card("State", own.node_state),
            card("Memory", bytes(own.memory)),
            card("Free disk", bytes(own.disk_free)),
            card("Clients", count(own.count)),
            own.limit > 0 &&
              card(`Open files (limit ${count(own.limit)})`, count(own.files), own.files > own.limit * 0.9 && "warn"),
          ),
          section(
            "History",
            rangeChoice(),
            own.rates.length > 0 ? processPlots(own) : empty("Collecting data. Charts appear within 20 seconds."),
          ),
          soft(`Version ${own.program}`, own.started_at && [", up since ", time(own.started_at)], "."),
        ]
      : notice("bad", "This node is not responding. See the Cluster page for its status."),
  };
}
