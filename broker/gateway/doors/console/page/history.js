// The last hour or day of a queue or of all queues, as the nodes keep it; and rates, of counters that were seen twice.
import { call } from "./call.js";
import { node } from "./dom.js";
import { span } from "./format.js";
import { choice, empty, section } from "./parts.js";
import { plot } from "./plot.js";
import { here } from "./route.js";

const COUNTERS = {
  sent: "sent",
  received: "delivered",
  acked_total: "acked",
  failed: "failed",
  redelivered: "redelivered",
};
const DEPTHS = { ready: "ready", leased: "leased", scheduled: "scheduled", parked: "parked" };
const RANGES = {
  "1440m": "last day",
  "480m": "last 8 hours",
  "": "last hour",
  "10m": "last 10 minutes",
  "1m": "last minute",
};
const PROMPT_MS = 1000;
const DURATION_UNITS = [86400000, 3600000, 60000, 1000];
const PACE_RUNS = 5;

const minutes = () => Math.max(1, Number.parseInt(here().view.range, 10) || 60);
export const rangeChoice = () => choice(node("span", { class: "unseen" }, "Range"), "range", RANGES);

/** Of every number; a counter that fell has begun anew. */
function ratesBetween(old, now) {
  const rate = (field) => Math.max(0, ((now[field] - (old[field] ?? 0)) * 1000) / (now.at - old.at));
  const fields = Object.keys(now).filter((field) => typeof now[field] === "number");
  return { ...Object.fromEntries(fields.map((field) => [field, rate(field)])), at: now.at };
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

function pointsOf(samples, gap) {
  const points = [];
  for (const sample of samples.reverse()) {
    if (points.length === 0 || sample.cluster_ms < points[0].at) {
      points.unshift({ ...sample, at: sample.cluster_ms, gap }); // but not from before a clock was set back
    }
  }
  return points;
}

export const ratesOf = (points) =>
  points.slice(1).map((point, i) => ({ ...ratesBetween(points[i], point), gap: point.gap }));

/** The answer of `ask("hour")` with {points, rates} of the chosen range. Older ones come from `ask("day")`. */
export async function inRange(ask) {
  const [hour, day] = await Promise.all([ask("hour"), minutes() > 60 ? ask("day") : {}]);
  const fine = pointsOf(hour.samples ?? [], 45000);
  const coarse = pointsOf(day.samples ?? [], 600000).filter(({ at }) => at < fine[0]?.at);
  const recent = (...lists) => lists.flat().filter(({ at }) => at >= fine.at(-1).at - minutes() * 60000);
  return { ...hour, points: recent(coarse, fine), rates: recent(ratesOf(coarse), ratesOf(fine)) };
}

/** Without a name: of all queues. */
export const historyOf = (queue) => inRange((range) => call("queue-history", { queue, range }));

/** The share of the time in which no ready message had waited for a second. */
function promptShare(points) {
  const prompt = points
    .slice(1)
    .map(({ at, oldest_ready = 0 }, i) => (oldest_ready < PROMPT_MS ? at - points[i].at : 0));
  return prompt.reduce((a, b) => a + b, 0) / (points.at(-1).at - points[0].at);
}

/** The mean run time between each two samples. A time without a finished run has no point. */
const runTimes = (rates) =>
  rates.filter(({ runs }) => runs > 0).map(({ at, gap, runs, run_ms = 0 }) => ({ at, gap, run_time: run_ms / runs }));

/** {now, earlier}: the mean run times of the latest and of the oldest few jobs in the range, as far as there are any. */
export function paceOf({ points = [] }, createdAt) {
  const mean = ([edge, ...others]) => {
    const other = others.find(({ runs }) => Math.abs(runs - edge.runs) >= PACE_RUNS) ?? others.at(-1);
    return other && other.runs !== edge.runs ? (other.run_ms - edge.run_ms) / (other.runs - edge.runs) : undefined;
  };
  const restart = points.findLastIndex(({ runs }, i) => runs < points[i - 1]?.runs);
  const counted = points.slice(Math.max(0, restart)).filter(({ runs }) => runs !== undefined);
  if (restart < 0 && counted[0]?.at - createdAt < counted[0]?.gap) {
    counted.unshift({ runs: 0, run_ms: 0 }); // The queue is new, so the runs before its first sample are recent too.
  }
  return { now: mean(counted.toReversed()), earlier: mean(counted) };
}

/** The samples count dead letters as ready, but the wait of all queues together leaves their queues out. */
export function plots({ points, rates, total }, withDeadLetters, withResults) {
  if (rates.length === 0) {
    return section("History", [], empty("Collecting data. Charts appear within 20 seconds."));
  }
  return section(
    "History",
    [
      total === 1 &&
        !withDeadLetters &&
        points.length > 1 &&
        node("span", { class: "soft" }, `Wait below 1 s: ${Math.round(promptShare(points) * 100)}% of the time`),
      rangeChoice(),
    ],
    node(
      "div",
      { class: "plots" },
      plot("Depth", points, {
        ...DEPTHS,
        ...(withDeadLetters && { ready: "ready or dead-lettered" }),
        ...(withResults && { scheduled: "scheduled or stored results" }),
      }),
      plot("Messages per second", rates, COUNTERS),
      plot("Wait time", points, { oldest_ready: "oldest ready message" }, { text: span, units: DURATION_UNITS }),
      runTimes(rates).length > 0 &&
        plot(
          "Run time",
          runTimes(rates),
          { run_time: "mean, from delivery to ack or failure" },
          { text: span, units: [...DURATION_UNITS, 2] },
        ),
      rates.some((one) => one.empty_receives || one.displaced) &&
        plot("Empty receives and displaced messages per second", rates, {
          empty_receives: "empty receives",
          displaced: "displaced",
        }),
    ),
  );
}
