// The history of a topic: list it, search it by key or id, and deliver one message to a group again.
import { call, may } from "./call.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { some, time } from "./format.js";
import { describe, excerpt, keyColumns, STATES } from "./message.js";
import { button, facts, filter, PAGE_ROWS, pager, row, soft, table } from "./parts.js";

const FOUND_SHOWN = 10;

/** The consumer groups that get every message. Only those may see the history. */
const groupsOf = ({ name, subscriptions = [] }) =>
  subscriptions
    .filter(({ filter: tags = "*", where, fallback }) => tags === "*" && !where && !fallback)
    .map(({ queue }) => queue)
    .filter((queue) => queue.startsWith(`${name}:`) && !queue.startsWith(`${name}:.`));

/** The fields with which this user may search the topic, or nothing. */
export function historyScope(info) {
  if (!info.keep || info.frozen_at) {
    return undefined;
  }
  if (may("receive", info.name) || may("view", `${info.name}:*`)) {
    return { topic: info.name };
  }
  const queue = groupsOf(info).find((group) => may("view", group));
  return queue && { topic: info.name, queue };
}

function resend(message, groups) {
  ask({
    title: `Deliver “${excerpt(message, 60)}” again?`,
    text: "The group gets a new copy behind its backlog, even if it has not consumed the first one yet.",
    fields: [{ name: "queue", label: "Group", choices: Object.fromEntries(groups.map((queue) => [queue, queue])) }],
    action: "Deliver again",
    act: ({ queue }) => call("replay", { queue, id: message.id }).then(() => `Delivering it again to ${queue}.`),
  });
}

const isTimer = ({ state }) => STATES[state - 1] === "scheduled";

function resendButton(message, groups) {
  const managed = groups.filter((queue) => may("manage", queue));
  return !isTimer(message) && managed.length > 0 && button("Deliver again", () => resend(message, managed));
}

/** A message of the history, or a timer. `groups` are the queues to which it can be delivered. */
export const describeKept = (message, groups) => [
  row(resendButton(message, groups)),
  facts({
    Published: time(message.sent_at),
    [isTimer(message) ? "Due" : "Routed"]: time(isTimer(message) ? message.next_visible_at : message.acked_at),
  }),
  describe(message),
];

/** Searches until it has enough messages, or until `progress` says that the reader has left. */
export async function searchHistory(fields, progress = () => true) {
  const found = { messages: [] };
  let searched = 0;
  do {
    const request = { ...fields, newest_first: true, cursor: found.cursor, limit: FOUND_SHOWN };
    const page = await call("topic-search", request);
    searched += page.searched;
    Object.assign(found, { cursor: page.cursor, since: page.since });
    found.messages.push(...(page.messages ?? []));
    found.isWanted = progress(searched, Math.max(searched, page.history_messages));
  } while (found.cursor && found.messages.length < FOUND_SHOWN && found.isWanted);
  return found;
}

function find(info) {
  ask({
    title: `Find a message of ${info.name}`,
    text: "This searches the whole history. Close the dialog to stop the search.",
    fields: [
      { name: "key", label: "Key" },
      { name: "id", label: "Or the id that the producer got" },
      { name: "from", label: "Routed at or after (optional)", type: "datetime-local" },
    ],
    action: "Find",
    act: async ({ key, id, from }, progress) => {
      const wanted = { key, producer_id: id };
      if (!wanted.key && !wanted.producer_id) {
        throw new Error("Enter a key or an id.");
      }
      const fields = { ...historyScope(info), ...wanted, from };
      const { messages, cursor, since, isWanted } = await searchHistory(fields, progress);
      if (!isWanted) {
        return;
      }
      if (messages.length === 0) {
        if (from > since) {
          throw new Error(
            `No such message was routed at or after ${new Date(from).toLocaleString()}. Clear that time to search the whole history.`,
          );
        }
        const reach = since ? `begins at ${new Date(since).toLocaleString()}` : "is empty";
        throw new Error(`There is no such message in the history, which ${reach}.`);
      }
      show(
        some(messages.length, "message"),
        cursor && soft("More messages may match. These are the newest."),
        messages.map((message) => describeKept(message, groupsOf(info))),
      );
    },
  });
}

/** The History tab of a topic. It begins with the newest message, or goes forwards from a given time. */
export async function history(info, { after, from }) {
  const groups = groupsOf(info);
  const fromMs = Date.parse(from) > 0 ? Date.parse(from) : undefined;
  const fields = { ...historyScope(info), from: fromMs, newest_first: !fromMs, cursor: after, limit: PAGE_ROWS };
  const { messages = [], cursor } = await call("topic-search", fields);
  const body = (message) => button(excerpt(message, 100), () => show("Message", describeKept(message, groups)), "text");
  return [
    node(
      "div",
      { class: "row filters", id: "tools" },
      filter("Routed at or after", "from", "datetime-local"),
      button("Find by key or id", () => find(info)),
    ),
    table({
      label: "History",
      items: messages,
      key: "id",
      none: after || from ? "No more messages." : "The history is empty. It keeps each message that the topic routes.",
      columns: [
        ["Body", body, "long"],
        ...keyColumns(messages),
        ["Routed", ({ acked_at }) => time(acked_at), "half"],
        ["Actions", (message) => resendButton(message, groups)],
      ],
    }),
    pager(cursor),
  ];
}
