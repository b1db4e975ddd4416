// Who is connected to the leader, and what each connection does: all of them, or those of one queue.
import { call, may, when } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, some, time } from "./format.js";
import { withRates } from "./history.js";
import { badge, button, filter, link, PAGE_ROWS, pager, soft, table } from "./parts.js";

const SCAN_ROWS = 500;

function close({ connection, actor, client_address, uses = [] }) {
  const held = uses.reduce((sum, use) => sum + (use.held ?? 0), 0);
  ask({
    title: `Disconnect ${actor || client_address}?`,
    text: `It holds ${some(held, "message")}; such messages come back when their leases end, or sooner. Most programs connect again at once: to keep one out, disable its user.`,
    action: "Disconnect",
    danger: true,
    act: async () => {
      // Each node numbers its own: under another leader this number is another program's.
      const { connections: [now] = [] } = await call("connection-list", { connection: connection - 1, limit: 1 });
      if (now?.connection !== connection || now.client_address !== client_address) {
        return "That connection has ended already.";
      }
      await call("connection-close", { connection });
      return "Disconnected.";
    },
  });
}

/** One page of the connections that pass `wanted`; of all without it. */
async function pageOf(after, wanted) {
  const found = [];
  let connection = Number(after) || 0;
  for (let more = true; more && found.length <= PAGE_ROWS; ) {
    const page = await call("connection-list", { connection, limit: wanted ? SCAN_ROWS : PAGE_ROWS + 1 });
    found.push(...(page.connections ?? []).filter(wanted || Boolean));
    connection = page.connections?.at(-1).connection;
    more = page.more;
  }
  return { items: found.slice(0, PAGE_ROWS), next: found.length > PAGE_ROWS && found[PAGE_ROWS - 1].connection };
}

const traffic =
  (field, text = count) =>
  (one) => [text(one[field]), one.rates?.[field] && node("div", { class: "soft" }, `${text(one.rates[field])}/s`)];

const connectionTable = (items, none, columns) =>
  table({
    label: "Connections",
    items,
    key: "client_address",
    none,
    columns: [
      [
        "Program",
        ({ actor, client_address }) => [
          node("b", {}, actor || "no name"),
          node("div", { class: "soft" }, client_address),
        ],
        "long",
      ],
      [
        "User",
        ({ user, mechanism }) => [
          user ?? "–",
          mechanism && node("div", { class: "soft" }, mechanism === "TOKEN" ? "by token" : "by password"),
        ],
      ],
      ["Since", ({ created_at }) => time(created_at)],
      ["Last request", ({ used_at }) => time(used_at)],
      ...columns,
      ["Actions", (one) => button("Disconnect", () => close(one), "danger")],
    ],
  });

/** Queue -> connections that used it lately. Nothing when the user may not know, or they are too many to ask often. */
export async function clientCounts() {
  const page =
    may("cluster") &&
    (await call("connection-list", { limit: SCAN_ROWS }).catch(when(["AccessDenied", "Unsupported"])));
  if (!page || page.more) {
    return undefined;
  }
  const counts = new Map();
  for (const { queue } of page.connections.flatMap(({ uses = [] }) => uses)) {
    counts.set(queue, (counts.get(queue) ?? 0) + 1);
  }
  return counts;
}

/** The tab of a queue: its senders and consumers. */
export async function clients({ name, attributes }, { after }) {
  const useOf = ({ uses }) => uses?.find(({ queue }) => queue === name);
  const { items, next } = await pageOf(after, useOf);
  const turn = ({ active, credit, received }) =>
    active ? badge("active", "good") : credit || received ? badge("stands by") : "–";
  return [
    connectionTable(
      withRates(
        "client",
        items.map((one) => ({ ...one, ...useOf(one), use: `${name} ${one.client_address}` })),
        "use",
      ),
      [
        "No connected program uses this queue. Start a consumer, such as ",
        node("code", {}, `holdfast worker ${name} -- COMMAND`),
      ],
      [
        attributes.single_active_consumer && ["Turn", turn],
        ["Sent", traffic("sent"), "number"],
        ["Received", traffic("received"), "number"],
        ["Holds", ({ held }) => count(held), "number"],
        ["Has room for", ({ credit }) => (credit ? count(credit) : "–"), "number"],
      ],
    ),
    pager(next),
  ];
}

export async function connections(_, { find, after }) {
  const texts = ({ actor, user, client_address, uses = [] }) => [
    actor,
    user,
    client_address,
    ...uses.map(({ queue, topic }) => queue ?? topic),
  ];
  const { items, next } = await pageOf(after, find && ((one) => texts(one).some((text) => text?.includes(find))));
  const use = ({ queue, topic, sent, received, held }) => {
    const figures = Object.entries({ sent, received, held })
      .filter(([, number]) => number)
      .map(([what, number]) => `${count(number)} ${what}`);
    return node(
      "div",
      {},
      queue ? link("queue", queue) : link("topic", topic),
      `: ${figures.join(", ") || "nothing yet"}`,
    );
  };
  return {
    title: "Connections",
    content: [
      node("div", { class: "row filters", id: "filters" }, filter("Program, user, address or queue", "find")),
      connectionTable(withRates("connection", items, "client_address"), "No connection matches.", [
        ["TLS", ({ tls }) => tls ?? "none", "long"],
        ["From it", traffic("bytes_in", bytes), "number"],
        ["To it", traffic("bytes_out", bytes), "number"],
        ["Uses", ({ uses }) => uses?.map(use), "long"],
      ]),
      pager(next),
      soft("These are the leader's, which serves all messages. A gateway connects for all of its clients."),
    ],
  };
}
