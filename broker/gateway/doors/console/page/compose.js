// A message that the reader writes: for a queue, a topic or a recurring rule.
import { call } from "./call.js";
import { ask, readPairs } from "./dialog.js";

export const BODY = { name: "body", label: "Body", type: "area" };
export const DELAY = { name: "delay", label: "Deliver in", hint: "As 30s, 2h or 3d." };
export const DELIVER_AT = { name: "deliver_at", label: "Or deliver at", type: "datetime-local" };
export const PRIORITY = { name: "priority", label: "Priority", type: "number", hint: "1 goes first, 16 last." };
export const DETAILS = [
  { name: "base64", label: "The body is written in base64", type: "checkbox" },
  { name: "keys", label: "Keys", hint: "To find it by; with commas between." },
  { name: "tag", label: "Tag" },
  { name: "group", label: "Group", hint: "Messages of a group are received in order." },
  PRIORITY,
  { name: "ttl", label: "Expires after", hint: "Counted from when it is ready." },
  {
    name: "pairs",
    label: "Attributes",
    type: "area",
    hint: 'One a line, as name=value. 7 and true are no texts; "7" is one.',
  },
];

const scalar = (text) =>
  /^(-?(0|[1-9]\d{0,14})(\.\d+)?|true|false)$/.test(text) ? JSON.parse(text) : text.replace(/^"(.*)"$/, "$1");

/** The values of the fields above as an entry of a send. */
export const entryOf = ({ body = "", base64, keys, pairs, ...rest }) => ({
  ...rest,
  [base64 ? "body_base64" : "body"]: body,
  keys: keys?.split(",").map((key) => key.trim()),
  attributes: pairs && readPairs(pairs, scalar),
});

/** To {queue} or to {topic}. */
export function send(to) {
  const action = to.queue ? "Send" : "Publish";
  ask({
    title: `${action} to ${to.queue ?? to.topic}`,
    fields: [BODY, DELAY],
    more: [
      DELIVER_AT,
      ...DETAILS,
      { name: "dedup_id", label: "Dedup id", hint: "A repeat of it is not stored again." },
    ],
    action,
    act: async (given) => {
      const [result] = (await call(action.toLowerCase(), { ...to, entries: [entryOf(given)] })).results;
      if (result.duplicate) {
        return result.replaced
          ? "It replaced the message of this dedup id."
          : "Not stored again: this dedup id is known.";
      }
      if (to.topic) {
        return result.count
          ? `Published. Queues that got a copy: ${result.count}.`
          : "Published, but no queue took it.";
      }
      return `Sent as ${result.id}.`;
    },
  });
}
