// Recurring messages of a queue.
import { call, may } from "./call.js";
import { BODY, DETAILS, entryOf } from "./compose.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count, DURATIONS, exact, time } from "./format.js";
import { excerpt } from "./message.js";
import { button, filter, PAGE_ROWS, pager, table } from "./parts.js";

function add(queue) {
  ask({
    title: `Add a recurring message to ${queue}`,
    fields: [
      { name: "key", label: "Rule name", hint: "Replaces an existing rule with the same name.", required: true },
      BODY,
      { name: "every", label: "Every", hint: "For example, 10m or 1d." },
      {
        name: "cron",
        label: "Or a cron expression",
        hint: "Second, minute, hour, day, month and weekday, such as 0 30 8 * * mon.",
      },
      {
        name: "zone",
        label: "Time zone of the cron expression",
        value: Intl.DateTimeFormat().resolvedOptions().timeZone,
      },
    ],
    more: [
      { name: "deliver_at", label: "Not before", type: "datetime-local" },
      { name: "until", label: "Not after", type: "datetime-local" },
      { name: "times", label: "Maximum number of runs", type: "number" },
      {
        name: "catch_up",
        label: "Runs that are missed during an outage",
        choices: { one: "send one message", skip: "skip them", all: "send a message for each" },
      },
      {
        name: "overlap",
        label: "If the previous message is still in the queue",
        choices: { allow: "send another", skip: "skip this run" },
      },
      ...DETAILS,
    ],
    action: "Set the rule",
    act: async ({ key, every, cron, zone, until, times, catch_up, overlap, ...message }) => {
      const { existed } = await call("recur-set", {
        queue,
        key,
        every,
        cron,
        zone: cron && zone,
        until,
        count: times,
        catch_up,
        overlap,
        template: entryOf(message),
      });
      return `The rule is ${existed ? "replaced" : "set"}.`;
    },
  });
}

function remove(queue, key) {
  ask({
    title: `Remove the rule ${key}?`,
    text: "The rule stops sending messages. Messages that it already sent are kept.",
    action: "Remove the rule",
    danger: true,
    act: () => call("recur-remove", { queue, key }).then(() => "The rule is removed."),
  });
}

const KEY_BYTES_MAX = 128;

export async function rules({ name: queue }, { after, rule }) {
  const { recurs, more } =
    new TextEncoder().encode(rule).length > KEY_BYTES_MAX
      ? {}
      : await call("recur-list", { queue, after, key: rule || undefined, limit: PAGE_ROWS });
  const manages = may("manage", queue);
  const actions = ({ key }) => [
    button("Run now", () => call("recur-run", { queue, key }).then(() => `Sent the message of ${key}.`)),
    button("Remove", () => remove(queue, key), "danger"),
  ];
  return [
    node(
      "div",
      { class: "row filters" },
      filter("Find a rule by its name", "rule"),
      manages && button("Add a rule", () => add(queue)),
    ),
    table({
      label: "Recurring messages",
      items: recurs,
      key: "key",
      none: rule
        ? "No rule has exactly this name."
        : "No rules. Add one to send a message at an interval or on a cron schedule.",
      columns: [
        ["Rule", ({ key }) => key, "long"],
        ["Body", ({ template = {} }) => excerpt(template, 60), "long"],
        [
          "When",
          ({ every, cron, zone = "UTC" }) => (every ? `every ${exact(every, DURATIONS)}` : `${cron} (${zone})`),
          "long",
        ],
        ["Next", ({ due }) => time(due) || "never again", "half"],
        ["Last sent", ({ last_fired_at }) => time(last_fired_at) || "not yet", "half"],
        ["Sent on schedule", ({ fired }) => count(fired), "number"],
        ["Skipped", ({ skipped }) => count(skipped), "number"],
        manages && ["Actions", actions],
      ],
    }),
    pager(more && recurs.at(-1).key),
  ];
}
