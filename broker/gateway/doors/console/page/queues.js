// All queues that the user may see, a page at a time: by name, or those with the most of something.
import { call, may, seesAll } from "./call.js";
import { clientCounts } from "./connections.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, span } from "./format.js";
import { withRates } from "./history.js";
import { badge, button, choice, filter, link, pager, soft, table } from "./parts.js";
import { address, go } from "./route.js";
import { findQueues } from "./search.js";
import { changeMany, readSettings } from "./settings.js";

const ORDERS = {
  "": "name",
  oldest_ready: "longest wait",
  ready: "most ready",
  leased: "most leased",
  scheduled: "most scheduled",
  parked: "most parked",
  bytes: "largest",
  sent: "most sends a second",
  acked: "most acks a second",
  failed: "most failures a second",
};
const RATE_OF_ORDER = { sent: "sent", acked: "acked_total", failed: "failed" };

function create() {
  ask({
    title: "Make a queue",
    fields: [{ name: "queue", label: "Name", hint: "Letters, digits and . _ - : /", required: true }],
    more: [
      {
        name: "settings",
        label: "Settings",
        type: "area",
        hint: "One a line, as lease=2m or max_failures=5. All can be changed later.",
      },
    ],
    action: "Make the queue",
    act: async ({ queue, settings }) => {
      const { existed } = await call("queue-create", { queue, attributes: await readSettings(settings) });
      go("queue", queue);
      return existed ? `${queue} was there already.` : `Made ${queue}.`;
    },
  });
}

export function queueTable(items, none, clients) {
  const figure = (value, text = count, kind = "") =>
    node("span", { class: value ? kind : "zero" }, value ? text(value) : "0");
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
      ["Queue", ({ name, paused }) => [link("queue", name), paused && [" ", badge("paused", "warn")]], "long"],
      ["Ready", ({ ready }) => count(ready), "number"],
      ["Leased", ({ leased }) => figure(leased), "number"],
      ["Scheduled", ({ scheduled }) => figure(scheduled), "number"],
      ["Parked", ({ parked }) => figure(parked, count, "warn"), "number"],
      ["Oldest waits", ({ oldest_ready }) => figure(oldest_ready, span), "number"],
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
  const score = (queue) => (RATE_OF_ORDER[order] ? queue.rates?.[RATE_OF_ORDER[order]] : queue[order]) ?? 0;
  const found = withRates("queue", page).sort((a, b) => score(b) - score(a));
  const none = seesAll()
    ? "There is no queue yet. Begin with “Make a queue”."
    : "You have rights on no queue that exists. Ask an administrator for some.";
  return {
    title: "Queues",
    actions: [
      may("cluster") && node("a", { class: "button", href: address("policies") }, "Policies"),
      may("manage") && [button("Change many", changeMany), button("Make a queue", create, "primary")],
    ],
    content: [
      node(
        "div",
        { class: "row filters", id: "filters" },
        filter("Name or regex", "find"),
        choice("Order", "order", ORDERS),
      ),
      queueTable(
        found,
        fault ??
          (find || order || after
            ? "No queue matches. Upper and lower case differ, and a new queue may take 10 seconds to be found."
            : none),
        await clientCounts(),
      ),
      pager(next),
      order && next && soft("The queues are ranked anew every 10 seconds."),
    ],
  };
}
