// The messages of a queue that are in one state, a page at a time, and what is done to many of them.
import { call, inSteps, may, queueNow } from "./call.js";
import { ask, explain, show } from "./dialog.js";
import { node } from "./dom.js";
import { count, some, time } from "./format.js";
import { actions, describe, excerpt, whyDead } from "./message.js";
import { button, filter, link, notice, PAGE_ROWS, pager, table } from "./parts.js";
import { move, redrive } from "./redrives.js";
import { refresh } from "./route.js";

const KICK_MAX = 1024;
const NONE = {
  ready: "No message is ready. “Send” puts one here.",
  leased: "No message is leased. If messages wait, see under Clients whether a consumer is connected.",
  scheduled: "No message is scheduled. Messages with a delay and retries wait here.",
  parked: "No message is parked. Messages that fail too often stay here, unless the queue has a dead_letter queue.",
  acked: "No message is acked and kept. Set retain_acked under Settings to keep them for a replay.",
};
const TIMES = {
  ready: { Sent: "sent_at" },
  leased: { Since: "leased_since", Until: "next_visible_at" },
  scheduled: { Due: "next_visible_at" },
  parked: { Sent: "sent_at" },
  acked: { Acked: "acked_at" },
};
const SETTLING = {
  release: "give them back",
  ack: "ack them: they are gone for consumers",
  fail: "fail them: they are tried again",
  reject: "reject them: they become dead letters",
  park: "park them",
};

function receive(queue) {
  ask({
    title: `Receive from ${queue}`,
    text: "Takes the first messages as a consumer does, and shows them. To only look at one, click it in the list.",
    fields: [
      { name: "max", label: "How many", type: "number", value: 1, required: true },
      { name: "kind", label: "Then", choices: SETTLING },
    ],
    action: "Receive",
    danger: true,
    act: async ({ max, kind }) => {
      const { messages: taken } = await call("receive", { queues: [queue], max, wait: 0 });
      if (!taken) {
        throw new Error("The queue hands out no message now.");
      }
      const reason = kind === "release" || kind === "ack" ? undefined : "by hand, in the console";
      const trouble = await call("settle", {
        queue,
        kind,
        entries: taken.map(({ receipt }) => ({ receipt, reason })),
      }).then(() => "", explain);
      refresh();
      show(
        `Received ${some(taken.length, "message")}`,
        trouble && notice("bad", `Not all were settled. ${trouble}`),
        taken.map((message) => describe(message)),
      );
    },
  });
}

async function kick(queue) {
  const { parked = 0 } = await queueNow(queue);
  ask({
    title: `Kick parked messages of ${queue}`,
    text: `The queue has ${some(parked, "parked message")}. The oldest become ready again, with their failures forgotten.`,
    fields: [{ name: "wanted", label: "How many", type: "number", value: parked, required: true }],
    action: "Kick",
    act: async ({ wanted }, progress) => {
      let kicked = 0;
      for (let step = 1; step > 0 && kicked < wanted; kicked += step) {
        progress(kicked, wanted);
        step = (await call("kick", { queue, count: Math.min(KICK_MAX, wanted - kicked) })).count ?? 0;
      }
      return `${some(kicked, "message")} ready again.`;
    },
  });
}

function replay({ name, acked }) {
  ask({
    title: `Replay acked messages of ${name}?`,
    text: `Consumers get up to ${some(acked, "message")} again, and do their work a second time.`,
    fields: [{ name: "from", label: "Only those acked since", type: "datetime-local", hint: "Empty: all." }],
    action: "Replay",
    danger: true,
    act: async ({ from = 0 }) => {
      const to = (await call("node-status")).cluster_ms + 1; // or what is acked meanwhile would come back without end
      return `${some(await inSteps("replay", { queue: name, from, to }), "message")} ready again.`;
    },
  });
}

function trouble({ failures, last_error, dead_letters }) {
  const last = dead_letters?.at(-1);
  return last && !failures ? ["From ", link("queue", last.queue), `, ${whyDead(last)}`] : last_error;
}

function tools(queue, state) {
  const { name } = queue;
  const manages = may("manage", name);
  return {
    ready: [
      button("Receive", () => receive(name)),
      manages && [
        button("Redrive dead letters", () => redrive(name)),
        button("Move to another queue", () => move(name)),
      ],
    ],
    scheduled: [
      filter("Due from", "from", "datetime-local"),
      manages && button("Move to another queue", () => move(name)),
    ],
    parked: manages && button("Kick many", () => kick(name)),
    acked: manages && button("Replay many", () => replay(queue)),
  }[state];
}

export async function messages(queue, { tab: state, after, from }) {
  const due = state === "scheduled" && Date.parse(from) > 0 ? Date.parse(from) : undefined;
  const { messages: items = [], cursor } = queue[state]
    ? await call("peek", { queue: queue.name, state, cursor: after, from: due, limit: PAGE_ROWS })
    : {};
  return [
    queue[state] && node("div", { class: "row filters", id: "tools" }, tools(queue, state)),
    table({
      label: `Messages that are ${state}`,
      items,
      key: "id",
      none: after || due ? "No further message." : NONE[state],
      columns: [
        [
          "Body",
          (message) => button(excerpt(message, 100), () => show("Message", describe(message, queue.name)), "text"),
          "long",
        ],
        state === "leased" && ["Held by", ({ consumer }) => consumer || "no name", "long"],
        ...Object.entries(TIMES[state]).map(([head, field]) => [head, (message) => time(message[field]), "half"]),
        ["Deliveries", ({ deliveries }) => count(deliveries), "number"],
        items.some(trouble) && ["Last failure", trouble, "long"],
        ["Actions", (message) => actions(queue.name, message)],
      ],
    }),
    pager(cursor),
  ];
}
