// The last hour of a queue or of all queues, as the nodes keep it; and rates, of counters that were seen twice.
import { call, when } from "./call.js";
import { node } from "./dom.js";
import { span } from "./format.js";
import { choice, empty, section } from "./parts.js";
import { plot } from "./plot.js";
import { here } from "./route.js";

const COUNTERS = { sent: "sent", received: "delivered", acked_total: "acked", failed: "failed" };
const DEPTHS = { ready: "ready", leased: "leased", scheduled: "scheduled", parked: "parked" };
const RANGES = { "": "last hour", "10m": "last 10 minutes", "1m": "last minute" };

function ratesBetween(old, now) {
  const rate = (field) => Math.max(0, (((now[field] ?? 0) - (old[field] ?? 0)) * 1000) / (now.at - old.at));
  return Object.fromEntries([...Object.keys(COUNTERS), "published"].map((field) => [field, rate(field)]));
}

const seen = new Map(); // kind -> key -> counters, their time and rates

/** Give each item `rates` a second since it was last shown; none when it is new on the page. */
export function withRates(kind, items, key = "name") {
  const at = performance.now();
  const measured = items.map((item) => {
    const old = seen.get(kind)?.get(item[key]);
    const now = { ...item, at };
    if (!old || at - old.at > 60000) {
      return now;
    }
    return at - old.at < 1000 ? old : { ...now, rates: ratesBetween(old, now) };
  });
  seen.set(kind, new Map(measured.map((item) => [item[key], item])));
  return items.map((item, i) => ({ ...item, rates: measured[i].rates }));
}

/** Without a name: of all queues. Nodes of an earlier version keep none. */
export async function historyOf(queue) {
  const {
    samples = [],
    total,
    old,
  } = await call("queue-history", { queue }).catch(when(["Unsupported"], { old: true }));
  const points = [];
  for (const sample of samples.reverse()) {
    if (points.length === 0 || sample.cluster_ms < points[0].at) {
      points.unshift({ ...sample, at: sample.cluster_ms }); // but not from before a clock was set back
    }
  }
  const rates = points.slice(1).map((point, i) => ({ at: point.at, ...ratesBetween(points[i], point) }));
  return { points, rates, total, old };
}

export function plots({ points, rates, old }) {
  if (rates.length === 0) {
    return section(
      "History",
      [],
      empty(
        old
          ? "The leader's version keeps no history. Upgrade the nodes to see plots."
          : "Plots begin with the second sample, within 20 seconds.",
      ),
    );
  }
  const minutes = Math.max(1, Number.parseInt(here().view.range, 10) || 60);
  const recent = (list) => list.filter(({ at }) => at >= points.at(-1).at - minutes * 60000);
  return section(
    "History",
    choice(node("span", { class: "unseen" }, "Range"), "range", RANGES),
    node(
      "div",
      { class: "plots" },
      plot("Depth", recent(points), DEPTHS),
      plot("Messages a second", recent(rates), COUNTERS),
      plot(
        "Lateness",
        recent(points),
        { oldest_ready: "wait of the oldest ready message" },
        { text: span, units: [86400000, 3600000, 60000, 1000] },
      ),
    ),
  );
}
