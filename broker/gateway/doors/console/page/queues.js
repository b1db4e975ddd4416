// All queues that the user may see, a page at a time: by name, or those with the most of something.
import { call, may, seesAll } from "./call.js";
import { clientCounts } from "./connections.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, some, span } from "./format.js";
import { frozenBadge } from "./frozen.js";
import { withRates } from "./history.js";
import { badge, button, choice, filter, link, pager, soft, table } from "./parts.js";
import { address, go } from "./route.js";
import { findQueues } from "./search.js";
import { changeMany, readSettings } from "./settings.js";
import { backlogOf, deadOf, delayedOf, holdsResults } from "./survey.js";

const ORDERS = {
  "": "name",
  dead: "most dead letters",
  oldest_ready: "longest wait",
  ready: "most ready",
  leased: "most leased",
  scheduled: "most scheduled",
  bytes: "largest",
  sent: "most sends per second",
  acked: "most acks per second",
  failed: "most failures per second",
};
const RATE_OF_ORDER = { sent: "sent", acked: "acked_total", failed: "failed" };

/** The figures by which a row is sorted, as the row shows them. */
const shown = (queue) => ({
  ...queue,
  dead: deadOf(queue),
  ready: backlogOf(queue),
  scheduled: delayedOf(queue),
  oldest_ready: backlogOf(queue) && queue.oldest_ready,
});

function create() {
  ask({
    title: "Create queue",
    fields: [{ name: "queue", label: "Name", hint: "Letters, digits and . _ - : /", required: true }],
    more: [
      {
        name: "settings",
        label: "Settings",
        type: "area",
        hint: "One per line, such as lease=2m or max_failures=5. You can change them later.",
      },
    ],
    action: "Create queue",
    act: async ({ queue, settings }) => {
      const { existed } = await call("queue-create", { queue, attributes: await readSettings(settings) });
      go("queue", queue);
      return existed ? `${queue} already exists.` : `Created ${queue}.`;
    },
  });
}

const nameOf = ({ name, paused, dead_held, scheduled, frozen_at }) => [
  link("queue", name),
  frozenBadge({ frozen_at }),
  paused && [" ", badge("paused", "warn")],
  holdsResults({ name }) && [" ", badge(`holds ${some(scheduled, "result")}`)],
  dead_held && [" ", badge(`holds ${some(dead_held, "dead letter")}`)],
];

export const retryingLink = ({ name }, text) => node("a", { href: address("queue", name, { tab: "retrying" }) }, text);

/** Retries are among the scheduled messages. */
export const scheduledOf = (queue) => [
  count(queue.scheduled),
  queue.retrying && [" ", node("small", {}, "(", retryingLink(queue, `${count(queue.retrying)} retrying`), ")")],
];

export const deadLink = ({ name }, text, kind = "bad") =>
  node("a", { href: address("queue", name, { tab: "dead" }), class: kind }, text);

export function queueTable(items, none, clients) {
  const figure = (value, text = count) => node("span", { class: !value && "zero" }, value ? text(value) : "0");
  const rate =
    (field) =>
    ({ rates }) =>
      rates ? figure(rates[field]) : node("span", { class: "zero" }, "…");
  return table({
    label: "Queues",
    items,
    key: "name",
    none,
    columns: [
      ["Queue", nameOf, "long"],
      ["Ready", (queue) => count(backlogOf(queue)), "number"],
      ["Leased", ({ leased }) => figure(leased), "number"],
      ["Scheduled", (queue) => (delayedOf(queue) ? scheduledOf(queue) : figure(0)), "number"],
      ["Dead letters", (queue) => (deadOf(queue) ? deadLink(queue, count(deadOf(queue))) : figure(0)), "number"],
      ["Oldest wait", (queue) => figure(backlogOf(queue) && queue.oldest_ready, span), "number"],
      ["Size", (queue) => figure(queue.bytes, bytes), "number"],
      clients && ["Clients", ({ name }) => figure(clients.get(name)), "number"],
      ["Sent/s", rate("sent"), "number"],
      ["Acked/s", rate("acked_total"), "number"],
      ["Failed/s", rate("failed"), "number"],
    ],
  });
}

export async function queues(_, view) {
  const { find, order, after } = view;
  const { page, next, fault } = await findQueues(view);
  const score = (queue) => (RATE_OF_ORDER[order] ? queue.rates?.[RATE_OF_ORDER[order]] : shown(queue)[order]) ?? 0;
  const found = withRates("queue", page).sort((a, b) => score(b) - score(a));
  const none = seesAll()
    ? "There are no queues yet. Click Create queue to add one."
    : "You do not have permission to see any queue. Ask an administrator for access.";
  return {
    title: "Queues",
    actions: [
      (may("cluster") || may("manage")) && node("a", { class: "button", href: address("policies") }, "Policies"),
      may("manage") && [button("Change many", changeMany), button("Create queue", create, "primary")],
    ],
    content: [
      node(
        "div",
        { class: "row filters", id: "filters" },
        filter("Name or regex", "find"),
        choice("Sort by", "order", ORDERS),
      ),
      queueTable(
        found,
        fault ??
          (find || order || after
            ? "No queues match. The search is case-sensitive, and a new queue can take 10 seconds to appear."
            : none),
        await clientCounts(),
      ),
      pager(next),
      order && next && soft("The ranking is updated every 10 seconds."),
    ],
  };
}
