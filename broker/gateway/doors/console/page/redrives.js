// Messages on their way to another queue: dead letters that go back, or a queue that moves.
import { call, may, queueNow } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count, some, time } from "./format.js";
import { badge, button, link, section, table } from "./parts.js";

const STATES = [[], ["running", "good"], ["paused", "warn"], ["done"], ["cancelled"], ["failed", "bad"]];
const [RUNNING, PAUSED] = [1, 2];
const CONTROLS = {
  Pause: [1, "paused"],
  Resume: [2, "running"],
  Stop: [3, "stopped. Messages that were already moved stay in the target queue"],
};
const ENDED_SHOWN = 2;
const RATE = { name: "rate", label: "Messages per second", type: "number", hint: "Leave empty for no limit." };
const MORE = [
  { name: "filter", label: "Tag filter", hint: "For example, paid or paid || refunded." },
  { name: "limit", label: "Maximum number of messages", type: "number" },
  { name: "dry_run", label: "Dry run: count the messages without moving them", type: "checkbox" },
];

const start = (fields) => call("redrive-start", fields).then(() => "Started. It continues if you leave this page.");

/** `origin` is the queue from whose page the redrive of its dead-letter queue was asked for. */
export async function redrive(queue, origin) {
  const { ready, parked = 0 } = await queueNow(queue);
  const left = parked + (origin?.parked ?? 0);
  const staying = left ? ` It leaves ${some(left, "parked message")} behind: retry those under Dead letters.` : "";
  ask({
    title: `Redrive the dead letters in ${queue}?`,
    text: `Moves up to ${some(ready, "ready message")} in order, whichever queue they came from, and resets their failure counts.${staying}`,
    fields: [
      { name: "target", label: "Target queue", hint: "Leave empty to return each message to its source queue." },
      RATE,
    ],
    more: MORE,
    action: "Redrive",
    act: (given) => start({ ...given, queue }),
  });
}

export async function move(queue) {
  const { ready, scheduled } = await queueNow(queue);
  ask({
    title: `Move the messages of ${queue}?`,
    text: `Moves ${count(ready)} ready and ${some(scheduled, "scheduled message")}, and the recurring rules. Leased and parked messages stay.`,
    fields: [{ name: "target", label: "Target queue", required: true }, RATE],
    more: MORE,
    action: "Move",
    danger: true,
    act: (given) => start({ ...given, queue, whole: true }),
  });
}

/** The cluster does not know the end beforehand: at most what the queue still has will follow. */
function progress(queue, { state, moved = 0, failed, matched, limit = Infinity, whole, dry_run, last_error }) {
  if (dry_run) {
    return `${count(matched)} would be moved`;
  }
  const most = Math.min(limit, moved + (queue.ready ?? 0) + ((whole && queue.scheduled) || 0));
  return [
    state <= PAUSED
      ? [
          node("progress", { value: moved, max: most, "aria-label": "Moved" }),
          `${count(moved)} of at most ${count(most)} moved`,
        ]
      : `${count(moved)} moved`,
    failed && `, ${count(failed)} not moved`,
    last_error && `: ${last_error}`,
  ];
}

function controls(task) {
  return [task.state === RUNNING ? "Pause" : "Resume", "Stop"].map((name) => {
    const [kind, said] = CONTROLS[name];
    return button(name, () =>
      call("redrive-control", { redrive: task.redrive, kind }).then(() => `The redrive is ${said}.`),
    );
  });
}

/** {running} or {ended}: the section goes above the messages only while it needs attention. */
export async function redrives(queue) {
  const { redrives: all = [] } = await call("redrive-list", { queue: queue.name });
  const items = all.reverse().filter(({ state }, i) => state <= PAUSED || i < ENDED_SHOWN);
  const content =
    items.length > 0 &&
    section(
      "Redrives",
      [],
      table({
        label: "Redrives",
        items,
        key: "redrive",
        columns: [
          ["Redrive", (task) => [`#${task.redrive} `, badge(...STATES[task.state])]],
          ["To", ({ target }) => (target ? link("queue", target) : "source queues"), "half"],
          ["Started", ({ started_at }) => time(started_at), "half"],
          ["Progress", (task) => progress(queue, task), "long"],
          ["Actions", (task) => task.state <= PAUSED && may("manage", queue.name) && controls(task)],
        ],
      }),
    );
  return items.some(({ state }) => state <= PAUSED) ? { running: content } : { ended: content };
}
