// A message that the reader writes: for a queue, a topic or a recurring rule.
import { call } from "./call.js";
import { ask, readPairs } from "./dialog.js";
import { some } from "./format.js";

export const BODY = { name: "body", label: "Body", type: "area" };
export const DELAY = { name: "delay", label: "Deliver in", hint: "For example, 30s, 2h or 3d." };
export const DELIVER_AT = { name: "deliver_at", label: "Or deliver at", type: "datetime-local" };
export const PRIORITY = {
  name: "priority",
  label: "Priority",
  type: "number",
  hint: "From 1 (delivered first) to 16.",
};
export const DETAILS = [
  { name: "base64", label: "The body is base64-encoded", type: "checkbox" },
  { name: "keys", label: "Keys", hint: "Comma-separated. Use a key to find the message later." },
  { name: "tag", label: "Tag" },
  { name: "group", label: "Group", hint: "Messages in the same group are delivered in order." },
  PRIORITY,
  { name: "ttl", label: "Expires after", hint: "Measured from the time it becomes ready." },
  {
    name: "pairs",
    label: "Attributes",
    type: "area",
    hint: 'One name=value per line. 7 is a number, true is a boolean, and "7" is a string.',
  },
];

const scalar = (text) =>
  /^(-?(0|[1-9]\d{0,14})(\.\d+)?|true|false)$/.test(text) ? JSON.parse(text) : text.replace(/^"(.*)"$/, "$1");

/** The values of the fields above as an entry of a send. */
export const entryOf = ({ body = "", base64, keys, pairs, ...rest }) => ({
  ...rest,
  [base64 ? "body_base64" : "body"]: body,
  keys: keys
    ?.split(",")
    .map((key) => key.trim())
    .filter(Boolean),
  attributes: pairs && readPairs(pairs, scalar),
});

/** To {queue} or to {topic}. */
export function send(to, body) {
  const action = to.queue ? "Send" : "Publish";
  ask({
    title: `${action} to ${to.queue ?? to.topic}`,
    fields: [
      { ...BODY, value: body },
      DELAY,
      to.topic && { name: "timer", label: "Timer: choose the subscribers when it is due", type: "checkbox" },
    ],
    more: [
      DELIVER_AT,
      ...DETAILS,
      { name: "dedup_id", label: "Deduplication id", hint: "Duplicates with the same id are dropped." },
    ],
    action,
    act: async ({ timer, ...given }) => {
      const fields = { ...to, route_when_due: timer || undefined, entries: [entryOf(given)] };
      const [result] = (await call(action.toLowerCase(), fields)).results;
      if (result.duplicate) {
        return result.replaced
          ? "Replaced the message with this deduplication id."
          : "Dropped as a duplicate: this deduplication id was already used.";
      }
      if (timer && result.due) {
        return "The timer is set.";
      }
      if (to.topic) {
        return result.count
          ? `Published to ${some(result.count, "queue")}.`
          : "Published, but no subscription matched.";
      }
      return `Sent as ${result.id}.`;
    },
  });
}
