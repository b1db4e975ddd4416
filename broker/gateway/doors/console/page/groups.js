// The message groups of a queue: those with the largest backlogs, and one group with its messages.
import { bulk, inSteps } from "./bulk.js";
import { call, may } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count, some, span, time } from "./format.js";
import { messages } from "./messages.js";
import { badge, button, choice, filter, notice, PAGE_ROWS, soft, table } from "./parts.js";
import { refresh, varied } from "./route.js";

const STEPS_MAX = 64; // about a million groups
const NAME_BYTES_MAX = 128;
const STATES = { ready: "ready", leased: "leased", retrying: "retrying", scheduled: "scheduled", parked: "parked" };
const backlogOf = ({ ready = 0, retrying = 0 }) => ready + retrying;

/** Each response has the largest groups of one part of the queue. */
async function largest(queue, group) {
  let [items, step] = [[], {}];
  for (let steps = 0; steps === 0 || (step.cursor && steps < STEPS_MAX); steps++) {
    step = await call("queue-groups", { queue, group, limit: PAGE_ROWS, cursor: step.cursor });
    items = [...items, ...(step.groups ?? [])].sort((a, b) => backlogOf(b) - backlogOf(a)).slice(0, PAGE_ROWS);
  }
  return { items, total: step.total, isPartial: Boolean(step.cursor) };
}

/** The counts are read again, because the page does not refresh them. */
async function purge(queue, group) {
  const [{ ready = 0, leased = 0, retrying = 0, parked = 0 } = {}] = (await largest(queue, group)).items;
  const total = ready + leased + retrying + parked;
  ask({
    title: `Purge the group ${group}?`,
    text: `This permanently deletes the group's ${some(total, "message")} in ${queue}, and any delayed ones that it has. Other groups are not affected, and messages in a dead-letter queue are kept.`,
    confirm: group,
    action: "Delete the messages",
    act: (_, progress) => bulk({ verb: "Deleted", total, progress }, inSteps("queue-purge-group", { queue, group })),
  });
}

/** A name that is not UTF-8 comes as `group_base64`, and cannot be typed or put into an address. */
const nameOf = ({ group, group_base64 }) =>
  group === undefined ? `${group_base64} (base64)` : node("a", { href: varied({ group }) }, group);

const waitOf = ({ paused_until, rate_limited_until }) => [
  paused_until && [" ", badge("paused", "warn"), " until ", time(paused_until)],
  rate_limited_until && [" ", badge("at its rate limit")],
];

const groupTable = (items, none) =>
  table({
    label: "Groups",
    items: items.map((one) => ({ ...one, key: one.group ?? one.group_base64 })),
    key: "key",
    none,
    columns: [
      ["Group", (one) => [nameOf(one), waitOf(one)], "long"],
      ["Ready", ({ ready }) => count(ready), "number"],
      ["Leased", ({ leased }) => count(leased), "number"],
      ["Retrying", ({ retrying }) => count(retrying), "number"],
      ["Parked", ({ parked }) => count(parked), "number"],
      ["Oldest wait", ({ ready, oldest_ready = 0 }) => (ready ? span(oldest_ready) : "–"), "number"],
    ],
  });

const controls = (...more) => node("div", { class: "row filters" }, filter("Group name", "group"), more);

async function oneGroup(queue, { group, state, after }) {
  const { items } = await largest(queue.name, group);
  const resume = () => call("queue-resume-group", { queue: queue.name, group }).then(() => `Resumed ${group}.`);
  return [
    controls(
      choice("Messages", "state", STATES),
      may("manage", queue.name) && items[0]?.paused_until && button("Resume the group", resume),
      may("manage", queue.name) && button("Purge the group", () => purge(queue.name, group), "danger"),
    ),
    groupTable(items, "This group has no messages, apart from any delayed ones."),
    await messages(queue, { tab: Object.hasOwn(STATES, state) ? state : "ready", after }, group),
  ];
}

export async function groups(queue, view) {
  if (new TextEncoder().encode(view.group).length > NAME_BYTES_MAX) {
    return [controls(), notice("warn", `The name of a group has at most ${NAME_BYTES_MAX} bytes.`)];
  }
  if (view.group) {
    return oneGroup(queue, view);
  }
  const { items, total, isPartial } = await largest(queue.name);
  return [
    controls(button("Count again", refresh)),
    isPartial && notice("warn", "The queue has so many groups that only a part of them was compared."),
    groupTable(items, "No messages wait in groups. Send with a group, such as the customer, to see its backlog here."),
    total > items.length && soft(`These are the largest backlogs among ${some(total, "group")}.`),
  ];
}
