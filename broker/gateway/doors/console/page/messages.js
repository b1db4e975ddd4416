// The messages of a queue that are in one state, a page at a time, and what is done to many of them.
import { bulk, inSteps } from "./bulk.js";
import { call, may, queueNow } from "./call.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { count, some, time } from "./format.js";
import { actions, bodyButton, describe, errorName, keyColumns, lastMove } from "./message.js";
import { narrowingFilters, narrowingOf } from "./narrowing.js";
import { button, filter, link, notice, pager, table } from "./parts.js";
import { move, redrive } from "./redrives.js";
import { refresh } from "./route.js";
import { holdsResults } from "./survey.js";
import { noMatch, pageOf, taskFilter, taskOf } from "./tasks.js";
import { explain } from "./wording.js";

const KICK_MAX = 1024;
const NONE = {
  ready: "No messages are ready. Click Send to add one.",
  leased: "No messages are leased. A message appears here while a consumer processes it.",
  scheduled: "No messages are scheduled. Delayed messages and retries wait here.",
  retrying: "No messages wait for a retry. A message appears here after a failed attempt.",
  parked: "No messages are parked. If the queue has no dead-letter queue, its dead letters are parked here.",
  acked: "No acked messages are retained. To keep them for replay, set retain_acked under Settings.",
};
const TIMES = {
  ready: { Sent: "sent_at" },
  leased: { Since: "leased_since", Until: "next_visible_at" },
  scheduled: { Due: "next_visible_at" },
  retrying: { "Next attempt": "next_visible_at" },
  parked: { Sent: "sent_at" },
  acked: { Acked: "acked_at" },
};
const SETTLING = {
  release: "release them back to the queue",
  ack: "ack them: consumers will not get them",
  fail: "fail them: they will be retried",
  reject: "reject them: they become dead letters",
  park: "park them",
};

function receive(queue) {
  ask({
    title: `Receive from ${queue}`,
    text: "Receives the next messages like a consumer and shows them. To view a message without receiving it, click it in the list.",
    fields: [
      { name: "max", label: "Number of messages", type: "number", value: 1, required: true },
      { name: "kind", label: "Then", choices: SETTLING },
    ],
    action: "Receive",
    danger: true,
    act: async ({ max, kind }) => {
      const { messages: taken } = await call("receive", { queues: [queue], max, wait: 0 });
      if (!taken) {
        throw new Error("No message can be received right now.");
      }
      const reason = kind === "release" || kind === "ack" ? undefined : "settled manually in the console";
      const trouble = await call("settle", {
        queue,
        kind,
        entries: taken.map(({ receipt }) => ({ receipt, reason })),
      }).then(() => "", explain);
      refresh();
      show(
        `Received ${some(taken.length, "message")}`,
        trouble && notice("bad", `Some messages could not be settled. ${trouble}`),
        taken.map((message) => describe(message)),
      );
    },
  });
}

const readyAgain = ({ changed, skipped, otherCause = "" }) =>
  `${some(changed, "message")} ready again.${skipped ? ` ${count(skipped)} skipped because another message has the same dedup id${otherCause}.` : ""}`;

async function kick(queue) {
  const { parked = 0 } = await queueNow(queue);
  ask({
    title: `Retry parked messages in ${queue}`,
    text: `The queue has ${some(parked, "parked message")}. The oldest are retried first, and their failure counts are reset.`,
    fields: [{ name: "wanted", label: "Number of messages", type: "number", value: parked, required: true }],
    action: "Retry",
    act: ({ wanted }, progress) => {
      let last = { count: 1 };
      // Each step meets the skipped ones again, so only the last one's count is reported.
      const otherCause = ", or because the ttl has ended";
      const report = ({ changed }) => readyAgain({ changed, skipped: last.skipped, otherCause });
      return bulk({ verb: "Retried", total: wanted, progress, report }, async (step) => {
        for (let kicked = 0; last.count > 0 && kicked < wanted; kicked += last.count ?? 0) {
          last = await step(() => call("kick", { queue, count: Math.min(KICK_MAX, wanted - kicked) }));
        }
      });
    },
  });
}

function replay({ name, acked }) {
  ask({
    title: `Replay acked messages of ${name}?`,
    text: `Up to ${some(acked, "message")} will be delivered and processed again.`,
    fields: [
      { name: "from", label: "Only messages acked since", type: "datetime-local", hint: "Leave empty to replay all." },
    ],
    action: "Replay",
    danger: true,
    act: async ({ from = 0 }, progress) => {
      const to = (await call("node-status")).cluster_ms + 1; // or what is acked meanwhile would come back without end
      // With due_from, the steps have a cursor that leads past skipped messages.
      const work = inSteps("replay", { queue: name, from, to, due_from: 0 });
      return bulk({ verb: "Replayed", total: from ? undefined : acked, progress, report: readyAgain }, work);
    },
  });
}

const noneOfGroup = (cursor) =>
  cursor ? "None was found so far. The next page continues the search." : "The group has no messages in this state.";

function trouble(message) {
  const source = lastMove(message, message.queue)?.queue;
  const line = errorName(message);
  return source && !message.failures ? ["From ", link("queue", source, { tab: "dead" }), `: ${line}`] : line;
}

function tools(queue, state, items) {
  const { name } = queue;
  const manages = may("manage", name);
  return {
    ready: [
      may("receive", name) && button("Receive", () => receive(name)),
      manages && [
        (queue.dead_held || items.some((message) => lastMove(message, name))) &&
          button("Redrive dead letters", () => redrive(name)),
        button("Move to another queue", () => move(name)),
      ],
    ],
    scheduled: [
      filter("Due from", "from", "datetime-local"),
      manages && button("Move to another queue", () => move(name)),
    ],
    parked: manages && button("Retry many", () => kick(name)),
    acked: manages && button("Replay many", () => replay(queue)),
  }[state];
}

/** With `group`, it lists only that group, and has no controls because those act on the whole queue. */
export async function messages(queue, view, group) {
  const { tab: state, after, from, task, error } = view;
  const narrowing = state === "retrying" && narrowingOf(view);
  const due = state === "scheduled" && Date.parse(from) > 0 ? Date.parse(from) : undefined;
  const which = state === "retrying" ? { state: "scheduled", retry: true } : { state };
  const withDueRetries = state === "retrying" && !group; // Those count as ready.
  const [operation, fields] = withDueRetries
    ? ["retrying-list", { error_id: error, ...narrowing }]
    : ["peek", { ...which, from: due, group }];
  const mayHaveAny = queue[state] || (withDueRetries && queue.ready);
  const { messages: items = [], cursor } = mayHaveAny
    ? await pageOf(operation, { queue: queue.name, ...fields, cursor: after }, task)
    : {};
  const results = holdsResults(queue);
  const times = results ? { Expires: "expires_at" } : TIMES[state];
  const none = narrowing ? "No message matches." : NONE[state];
  const controls = [
    taskFilter(items, task),
    state === "retrying" && narrowingFilters(),
    !task && !results && tools(queue, state, items),
  ];
  return [
    !group && (mayHaveAny || task) && node("div", { class: "row filters", id: "tools" }, controls),
    table({
      label: `Messages that are ${state}`,
      items,
      key: "id",
      none: task ? noMatch(cursor) : after || due ? "No more messages." : group ? noneOfGroup(cursor) : none,
      columns: [
        [items.every(taskOf) ? "Task" : "Body", (message) => bodyButton(message, queue.name), "long"],
        ...keyColumns(items),
        state === "leased" && ["Held by", ({ consumer }) => consumer || "unnamed", "long"],
        ...Object.entries(times).map(([head, field]) => [head, (message) => time(message[field]), "half"]),
        !results && ["Deliveries", ({ deliveries }) => count(deliveries), "number"],
        items.some(trouble) && ["Last error", trouble, "long"],
        !results && ["Actions", (message) => actions(queue.name, message)],
      ],
    }),
    pager(cursor),
  ];
}
