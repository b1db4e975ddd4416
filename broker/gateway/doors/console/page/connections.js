// Who is connected to the leader or comes through this gateway, and what each does: all, or those of one queue.
import { call, may, request, when } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, some, time } from "./format.js";
import { ratesOf, withRates } from "./history.js";
import { badge, button, empty, facts, filter, link, notice, PAGE_ROWS, pager, section, soft, table } from "./parts.js";
import { AS_BYTES, plot } from "./plot.js";
import { address } from "./route.js";

const SCAN_ROWS = 500;
const WATCHED_POINTS = 1800;

const cursor = ({ door, connection }) => `${door ? "g" : ""}${connection}`;
const total = (uses, figure) => (uses ?? []).reduce((sum, use) => sum + (use[figure] ?? 0), 0);

/** As it is now, or nothing. Each node numbers its own: under another leader this number is another program's. */
async function lookAgain({ door, connection, client_address }) {
  const { connections: [now] = [] } = await (door
    ? request("POST", `/console/clients?connection=${connection - 1}`, {})
    : call("connection-list", { connection: connection - 1, limit: 1 }));
  return now?.connection === connection && now.client_address === client_address && now;
}

function close(one) {
  const { connection, actor, client_address, door } = one;
  const held = total(one.uses, "held");
  ask({
    title: `Disconnect ${actor || client_address}?`,
    text: `${held ? `It holds ${some(held, "message")}. ` : ""}Its messages return to the queue when their leases expire, or sooner. Most clients reconnect immediately. To block one, disable its user.`,
    action: "Disconnect",
    danger: true,
    act: async () => {
      const now = await lookAgain(one);
      if (!now || now.actor !== actor) {
        return "That connection is already closed.";
      }
      await (door
        ? request("POST", `/console/clients?close=${connection}`, {})
        : call("connection-close", { connection }));
      return "Disconnected.";
    },
  });
}

/** Those that pass `wanted`, until a page is full. `ask(number)` gives some that follow this number. */
async function gather(ask, after, wanted) {
  const found = [];
  let connection = Number(after) || 0;
  for (let more = true; more && found.length <= PAGE_ROWS;) {
    const page = await ask(connection);
    found.push(...(page.connections ?? []).filter(wanted || Boolean));
    connection = page.connections?.at(-1)?.connection;
    more = page.more;
  }
  return found;
}

/** A gateway receives on one connection and settles on another: the leader cannot tell what it holds. */
const usesOf = ({ actor, door, uses }) =>
  actor === "gateway" && !door ? uses?.map((use) => ({ ...use, held: null })) : uses;

/** One page: the leader's connections, then this gateway's clients, whose cursors begin with "g". */
async function pageOf(after, wanted) {
  const limit = wanted ? SCAN_ROWS : PAGE_ROWS + 1;
  const [ofLeader, ofGateway] = (after ?? "").split("g");
  const found = ofGateway
    ? []
    : await gather((connection) => call("connection-list", { connection, limit }), ofLeader, wanted);
  if (found.length <= PAGE_ROWS) {
    found.push(
      ...(await gather((number) => request("POST", `/console/clients?connection=${number}`, {}), ofGateway, wanted)),
    );
  }
  return {
    items: found
      .slice(0, PAGE_ROWS)
      .map((one) => ({ ...one, uses: usesOf(one), key: `${cursor(one)} ${one.client_address}` })),
    next: found.length > PAGE_ROWS && cursor(found[PAGE_ROWS - 1]),
  };
}

const traffic =
  (field, text = count) =>
  (one) => [text(one[field]), one.rates?.[field] && node("div", { class: "soft" }, `${text(one.rates[field])}/s`)];

const connectionTable = (items, none, columns) =>
  table({
    label: "Connections",
    items,
    key: "key",
    none,
    columns: [
      [
        "Client",
        ({ actor, client_address, door, connection }) => [
          node(
            "b",
            {},
            node(
              "a",
              { href: address("connection", cursor({ door, connection }), { from: client_address }) },
              actor || "unnamed",
            ),
          ),
          node("div", { class: "soft" }, client_address, door && `, ${door} through this gateway`),
        ],
        "long",
      ],
      [
        "User",
        ({ user, mechanism }) => [
          user || "–",
          mechanism && node("div", { class: "soft" }, mechanism === "TOKEN" ? "by token" : "by password"),
        ],
      ],
      ["Since", ({ created_at }) => time(created_at)],
      ["Last request", ({ used_at }) => time(used_at)],
      ...columns,
      ["Actions", (one) => one.sockets !== 0 && button("Disconnect", () => close(one), "danger")],
    ],
  });

/** Queue -> connections that used it lately. Nothing when the user may not know, or they are too many to ask often. */
export async function clientCounts() {
  const page = may("cluster") && (await call("connection-list", { limit: SCAN_ROWS }).catch(when(["AccessDenied"])));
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
  const turn = ({ active, credit, received, door }) =>
    active ? badge("active", "good") : !door && (credit || received) ? badge("standby") : "–";
  return [
    connectionTable(
      withRates(
        "client",
        items.map((one) => ({ ...one, ...useOf(one), use: `${name} ${one.key}` })),
        "use",
      ),
      [
        "No connected client uses this queue. To start a consumer, run ",
        node("code", {}, `holdfast worker ${name} -- COMMAND`),
      ],
      [
        attributes.single_active_consumer && ["Status", turn],
        ["Sent", traffic("sent"), "number"],
        ["Received", traffic("received"), "number"],
        ["Leased", ({ held }) => (held === null ? "–" : count(held)), "number"],
        ["Free capacity", ({ credit }) => (credit ? count(credit) : "–"), "number"],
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
      node("div", { class: "row filters", id: "filters" }, filter("Client, user, address or queue", "find")),
      connectionTable(withRates("connection", items, "key"), "No connections match.", [
        ["TLS", ({ tls }) => tls ?? "none", "long"],
        ["Bytes in", traffic("bytes_in", bytes), "number"],
        ["Bytes out", traffic("bytes_out", bytes), "number"],
        ["Uses", ({ uses }) => uses?.map(use), "long"],
      ]),
      pager(next),
      soft(
        "The leader's connections are listed first, followed by recent clients of this gateway. Their traffic is also included in the gateway's own rows.",
      ),
    ],
  };
}

let watched = {}; // {key, points} of the connection whose page was shown last

/** The nodes keep no samples of connections: the page takes them while it is open. */
function watch(key, one) {
  const points = watched.key === key ? watched.points.slice(-WATCHED_POINTS) : [];
  const figures = Object.fromEntries(["sent", "received", "held"].map((figure) => [figure, total(one.uses, figure)]));
  if (Date.now() - (points.at(-1)?.at ?? 0) >= 1000) {
    points.push({ ...figures, bytes_in: one.bytes_in, bytes_out: one.bytes_out, at: Date.now(), gap: 90000 });
  }
  watched = { key, points };
  const rates = ratesOf(points);
  return rates.length === 0
    ? empty("Charts appear after the next refresh.")
    : node(
        "div",
        { class: "plots" },
        plot("Traffic per second", rates, { bytes_in: "from client", bytes_out: "to client" }, AS_BYTES),
        plot("Messages per second", rates, { sent: "sent", received: "received" }),
        plot("Messages", points, { held: "held" }),
      );
}

export async function connectionPage(name, { from }) {
  const one = await lookAgain({
    door: name.startsWith("g"),
    connection: Number(name.replace("g", "")),
    client_address: from,
  });
  if (!one) {
    return { title: "Connection", content: notice("warn", "This connection is closed, or the leader has changed.") };
  }
  return {
    title: `Connection of ${one.actor || from}`,
    actions: one.sockets !== 0 && button("Disconnect", () => close(one), "danger"),
    content: [
      node(
        "div",
        { class: "panel" },
        facts({
          Address: from,
          Through: one.door && `${one.door} of this gateway, ${some(one.sockets, "open socket")}`,
          User: one.user,
          TLS: one.tls ?? "none",
          Since: time(one.created_at),
          "Last request": time(one.used_at),
          Traffic: `${bytes(one.bytes_in)} in, ${bytes(one.bytes_out)} out`,
        }),
      ),
      section("Since you opened this page", [], watch(`${name} ${from}`, one)),
    ],
  };
}
