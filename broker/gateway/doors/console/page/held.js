// The tabs of a topic for the messages that it has not routed yet, and for its settings.
import { call, may } from "./call.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { count, DURATIONS, exact, some, time } from "./format.js";
import { changes, describe, excerpt, keyColumns, STATES } from "./message.js";
import { badge, button, facts, PAGE_ROWS, pager, section, table } from "./parts.js";
import { labelSection, unlessItDeletes } from "./settings.js";

const CHECKS = {
  scheduled: ["waiting"],
  ready: ["check due"],
  leased: ["being checked"],
  parked: ["no checks left", "warn"],
};
const WHO = "Who may check, decide and cancel a message";
const ACCESS = { shared: "every user who may publish", publisher: "only its publisher" };
/** The numeric settings of TOPIC_SET. */
const TOPIC_SETTINGS = {
  check_after: { label: "Time from a prepare to its first check", usual: 6000, units: DURATIONS },
  check_interval: { label: "Time between checks", usual: 30000, units: DURATIONS },
  check_max: { label: "Checks before a message is parked", usual: 15 },
  max_held: { label: "Limit on timers and on undecided messages (0 = none)", usual: 0 },
  dedup_window: { label: "Time for which the deduplication id of a publish counts", usual: 300000, units: DURATIONS },
};

async function listing(topic, prepared, after, none, columns) {
  const { messages = [], cursor } = await call("topic-peek", { topic, prepared, cursor: after, limit: PAGE_ROWS });
  const body = (message) => button(excerpt(message, 100), () => show("Message", describe(message)), "text");
  return [
    table({
      label: prepared ? "Undecided messages" : "Timers",
      items: messages,
      key: "id",
      none: after ? "No more messages." : none,
      columns: [["Body", body, "long"], ...keyColumns(messages), ...columns],
    }),
    pager(cursor),
  ];
}

export function timers({ name: topic }, { after }) {
  const actions = (message) => {
    const { fire, move, cancel } = changes({ topic, id: message.id }, `the message “${excerpt(message, 60)}”`);
    return [fire, move, cancel()];
  };
  return listing(topic, false, after, "No timers. Messages that are routed when they are due wait here.", [
    ["Published", ({ sent_at }) => time(sent_at), "half"],
    ["Due", ({ next_visible_at }) => time(next_visible_at), "half"],
    ["Actions", actions],
  ]);
}

function decide(topic, message, kind) {
  const commits = kind === "commit";
  const action = commits ? "Commit" : "Roll back";
  ask({
    title: `${action} “${excerpt(message, 60)}”?`,
    text: commits
      ? "The subscribed queues get the message. Do this only if the producer's transaction was committed."
      : "The message is deleted, and no queue gets it. Do this only if the producer's transaction was rolled back.",
    action,
    danger: true,
    act: async () => {
      const { count: queues = 0, already } = await call("topic-decide", { topic, id: message.id, kind });
      if (already) {
        return `It was already ${commits ? "committed" : "rolled back"}.`;
      }
      return commits ? `Committed to ${some(queues, "queue")}.` : "Rolled back.";
    },
  });
}

export const undecided = ({ name: topic }, { after }) =>
  listing(topic, true, after, "No undecided messages. Prepared messages wait here for a commit or a rollback.", [
    ["Prepared", ({ sent_at }) => time(sent_at), "half"],
    ["State", ({ state }) => badge(...CHECKS[STATES[state - 1]]), "half"],
    ["Checks", ({ deliveries }) => count(deliveries), "number"],
    [
      "Actions",
      (message) => [
        button("Commit", () => decide(topic, message, "commit")),
        button("Roll back", () => decide(topic, message, "rollback"), "danger"),
      ],
    ],
  ]);

export function topicSettings(info) {
  const topic = { dedup_window: TOPIC_SETTINGS.dedup_window.usual, ...info };
  const manages = may("manage", topic.name);
  const fields = Object.entries(TOPIC_SETTINGS).map(([name, { label, units }]) => ({
    name,
    label,
    required: true,
    type: units ? "text" : "number",
    value: units ? exact(topic[name] ?? 0, units) : String(topic[name] ?? 0),
  }));
  const access = topic.access ? "publisher" : "shared";
  const shown = { ...Object.fromEntries(fields.map(({ label, value }) => [label, value])), [WHO]: ACCESS[access] };
  const edit = () =>
    ask({
      title: `Settings of ${topic.name}`,
      fields: [...fields, { name: "access", label: WHO, choices: ACCESS, value: access }],
      action: "Change",
      act: (given) =>
        unlessItDeletes(topic.name, async (force) => {
          await call("topic-set", { ...given, topic: topic.name, force });
          return "The settings are changed.";
        }),
    });
  return [
    section(
      "Timers and prepared messages",
      manages && button("Change", edit),
      node("div", { class: "panel" }, facts(shown)),
    ),
    labelSection(topic.labels, manages && ((labels) => call("topic-label", { topic: topic.name, labels }))),
  ];
}
