// Recurring messages of a queue.
import { call, may } from "./call.js";
import { BODY, DETAILS, entryOf } from "./compose.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count, DURATIONS, exact, time } from "./format.js";
import { excerpt } from "./message.js";
import { button, PAGE_ROWS, pager, table } from "./parts.js";

function add(queue) {
  ask({
    title: `A recurring message for ${queue}`,
    fields: [
      { name: "key", label: "Name of the rule", hint: "A rule of this name is replaced.", required: true },
      BODY,
      { name: "every", label: "Every", hint: "As 10m or 1d." },
      { name: "cron", label: "Or by the calendar", hint: "Second minute hour day month weekday, as 0 30 8 * * mon." },
      { name: "zone", label: "Time zone of the calendar", value: Intl.DateTimeFormat().resolvedOptions().timeZone },
    ],
    more: [
      { name: "deliver_at", label: "Not before", type: "datetime-local" },
      { name: "until", label: "Not after", type: "datetime-local" },
      { name: "times", label: "At most so many times", type: "number" },
      {
        name: "catch_up",
        label: "Times missed without a leader",
        choices: { skip: "are skipped", one: "give one message", all: "give a message each" },
      },
      {
        name: "overlap",
        label: "While the last message is still there",
        choices: { allow: "send another", skip: "send none" },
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
    text: "It sends no more messages. Those that it has sent stay.",
    action: "Remove the rule",
    danger: true,
    act: () => call("recur-remove", { queue, key }).then(() => "The rule is removed."),
  });
}

export async function rules({ name: queue }, { after }) {
  const { recurs, more } = await call("recur-list", { queue, after, limit: PAGE_ROWS });
  const manages = may("manage", queue);
  return [
    manages &&
      node(
        "div",
        { class: "row filters" },
        button("Add a rule", () => add(queue)),
      ),
    table({
      label: "Recurring messages",
      items: recurs,
      key: "key",
      none: "No rule. Add one to send a message every hour, or each Monday at eight.",
      columns: [
        ["Rule", ({ key }) => key, "long"],
        ["Body", ({ template = {} }) => excerpt(template, 60), "long"],
        [
          "When",
          ({ every, cron, zone = "UTC" }) => (every ? `every ${exact(every, DURATIONS)}` : `${cron} (${zone})`),
          "long",
        ],
        ["Next", ({ due }) => time(due) || "never again", "half"],
        ["Last", ({ last_fired_at }) => time(last_fired_at) || "not yet", "half"],
        ["Sent", ({ fired }) => count(fired), "number"],
        ["Skipped", ({ skipped }) => count(skipped), "number"],
        manages && ["Actions", ({ key }) => button("Remove", () => remove(queue, key), "danger")],
      ],
    }),
    pager(more && recurs.at(-1).key),
  ];
}
