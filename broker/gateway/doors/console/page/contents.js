// The tab of a queue that counts its messages and bytes by state and priority. The leader reads them in steps.
import { call } from "./call.js";
import { bytes, count, sentence, some } from "./format.js";
import { button, notice, row, soft, table } from "./parts.js";
import { refresh } from "./route.js";

const COUNTED = ["ready", "leased", "scheduled", "parked"];
const STEPS_MAX = 250; // some four million messages of a state

function sumOf(parts) {
  const sum = (field) => parts.reduce((total, part) => total + (part[field] ?? 0), 0);
  return { count: sum("count"), bytes: sum("bytes"), received: sum("received") };
}

async function countState(queue, state) {
  const parts = [];
  let step = {};
  for (let steps = 0; steps === 0 || (step.cursor && steps < STEPS_MAX); steps++) {
    step = await call("queue-contents", { queue, state, cursor: step.cursor });
    parts.push(...(step.priorities ?? []));
  }
  const priorities = [...new Set(parts.map(({ priority }) => priority))].sort((a, b) => a - b);
  const rows = priorities.map((priority) => ({
    priority,
    ...sumOf(parts.filter((part) => part.priority === priority)),
  }));
  const all = { priority: "all", ...sumOf(parts) };
  return {
    rows: (rows.length > 1 ? [all, ...rows] : rows).map((one) => ({ ...one, state, key: `${state} ${one.priority}` })),
    warning: step.cursor && notice("warn", `Only the first ${some(all.count, `${state} message`)} were counted.`),
  };
}

export async function contents({ name }) {
  const states = await Promise.all(COUNTED.map((state) => countState(name, state)));
  return [
    states.map(({ warning }) => warning),
    table({
      label: "Contents",
      items: states.flatMap(({ rows }) => rows),
      key: "key",
      none: "The queue is empty.",
      columns: [
        ["State", ({ state }) => sentence(state)],
        ["Priority", ({ priority }) => String(priority), "number"],
        ["Messages", (one) => count(one.count), "number"],
        ["Size", (one) => bytes(one.bytes), "number"],
        ["Delivered at least once", ({ received }) => count(received), "number"],
      ],
    }),
    soft("Priority 1 is delivered first. Messages that move during the count may be missed or counted twice."),
    row(button("Count again", refresh)),
  ];
}
