// The settings of queues, and the labels of queues and topics.
import { call, everything, gradually, may, request, when } from "./call.js";
import { ask, readPairs } from "./dialog.js";
import { node } from "./dom.js";
import { DURATIONS, exact, SIZES, sentence, some } from "./format.js";
import { badge, button, section, table } from "./parts.js";

/** Settings that delete: what they delete, and which messages of a queue are at stake. */
const DELETING = {
  retention: ["Messages older than this are deleted immediately", ["ready", "scheduled", "parked"]],
  retain_acked: ["Acked messages older than this are deleted immediately", ["acked"]],
  retain_acked_bytes: ["Acked messages beyond this size are deleted immediately", ["acked"]],
  keep_finished: ["The status and results of older jobs are deleted immediately", ["finished"]],
  on_full: ["With delete_oldest, sends to a full queue delete its oldest messages", ["ready"]],
  delete_unused_after: [
    "An unused queue is deleted, and with delete_unused=with_messages its messages too",
    ["ready", "scheduled", "parked"],
  ],
  delete_unused: [
    "The value with_messages deletes an unused queue together with its messages",
    ["ready", "scheduled", "parked"],
  ],
};
let known;

/** [{name, type, choices, help, usual}], from the table that the gateway was built with. */
export async function settingsTable() {
  known ??= (await request("GET", "/console/settings")).map((setting) => {
    const words = { ENUM: setting.choices.split("|"), BOOL: [false, true] }[setting.type];
    const usual = setting.type === "TEXT" ? "" : (words?.[setting.usual] ?? setting.usual);
    return { ...setting, usual, choices: words && Object.fromEntries(words.map((word) => [word, String(word)])) };
  });
  return known;
}

function written({ type }, value) {
  const units = { MS: DURATIONS, BYTES: SIZES }[type];
  return units && typeof value === "number" ? exact(value, units) : String(value);
}

function typed(name, text) {
  const type = known.find((setting) => setting.name === name)?.type;
  if (!text) {
    return null;
  }
  if (type === "MS" && /^0*[1-9]\d*$/.test(text)) {
    throw new Error(`${name} needs a unit: ${text}s, ${text}m, ${text}h or ${text}d.`);
  }
  return type !== "TEXT" && /^(0|[1-9]\d*|true|false)$/.test(text) ? JSON.parse(text) : text;
}

/** Lines of name=value as the attributes of a request. */
export async function readSettings(text) {
  await settingsTable();
  return Object.fromEntries(Object.entries(readPairs(text)).map(([name, value]) => [name, typed(name, value)]));
}

/** The reverse, once the table is known. */
export const settingLines = (attributes) =>
  Object.entries(attributes).map(
    ([name, value]) => `${name}=${written(known.find((one) => one.name === name) ?? {}, value ?? "")}`,
  );

/** What these settings can delete. */
export const losses = (attributes) => Object.keys(attributes).map((name) => DELETING[name] && `${DELETING[name][0]}. `);

function warning(name, queues) {
  const [effect, states = []] = DELETING[name] ?? [];
  const total = queues.flatMap((queue) => states.map((state) => queue[state] ?? 0)).reduce((a, b) => a + b, 0);
  return total > 0 ? `${effect}: up to ${some(total, "message")}. ` : "";
}

function change(queue, setting) {
  const { name, help, choices, usual } = setting;
  const loss = warning(name, [queue]);
  ask({
    title: `Change ${name} of ${queue.name}`,
    text: [`${sentence(help)}. `, node("b", {}, loss)],
    fields: [
      {
        name: "value",
        label: "Value",
        choices,
        value: written(setting, queue.attributes[name]),
        hint: `Default: ${written(setting, usual) || "empty"}`,
      },
    ],
    confirm: loss ? queue.name : undefined,
    action: "Change",
    act: ({ value }) =>
      call("queue-set", { queue: queue.name, attributes: { [name]: typed(name, value) } }).then(
        () => `Changed ${name}.`,
      ),
  });
}

/** Ask, then change the queues with this prefix. */
async function changeAll(prefix, attributes) {
  const queues = await everything("queue-list", { prefix }, "queue_infos", "name");
  if (queues.length === 0) {
    throw new Error(`No queue has the prefix ${prefix}.`);
  }
  ask({
    title: `Change ${some(queues.length, "queue")}?`,
    text: [
      `This sets ${settingLines(attributes).join(", ")} on the queues from ${queues[0].name} to ${queues.at(-1).name}. `,
      node(
        "b",
        {},
        Object.keys(attributes).map((name) => warning(name, queues)),
      ),
    ],
    confirm: prefix || "*",
    action: "Change the queues",
    act: (_, progress) =>
      gradually(queues, ({ name }) => call("queue-set", { queue: name, attributes }), progress).then(
        () => `Changed ${some(queues.length, "queue")}.`,
      ),
  });
}

export function changeMany() {
  ask({
    title: "Change settings of many queues",
    text: "This changes existing queues. To configure future queues, add a policy.",
    fields: [
      { name: "prefix", label: "Queue name prefix", required: true },
      {
        name: "settings",
        label: "Settings",
        type: "area",
        hint: "One per line, such as lease=2m. An empty value restores the default.",
        required: true,
      },
    ],
    action: "Preview",
    act: async ({ prefix, settings }) => changeAll(prefix, await readSettings(settings)),
  });
}

/** `store({name: text or null})` changes them; without it they are only shown. */
export function labelSection(labels = {}, store) {
  const edit = (label = {}) =>
    ask({
      title: "Set a label",
      fields: [
        { name: "label", label: "Name", value: label.name, required: true },
        { name: "text", label: "Value", value: label.text, hint: "Leave empty to remove the label." },
      ],
      action: "Set",
      act: (given) =>
        store({ [given.label]: given.text ?? null }).then(() => `The label is ${given.text ? "set" : "removed"}.`),
    });
  return section(
    "Labels",
    store && button("Add a label", () => edit()),
    table({
      label: "Labels",
      items: Object.entries(labels).map(([name, text]) => ({ name, text: text?.base64 ?? text })),
      key: "name",
      none: "No labels. Add one to note an owner or a runbook.",
      columns: [
        ["Name", ({ name }) => name, "long"],
        ["Value", ({ text }) => text, "long"],
        store && ["Actions", (label) => button("Edit", () => edit(label))],
      ],
    }),
  );
}

export async function settings(queue) {
  const manages = may("manage", queue.name);
  const { policies = [] } = may("cluster")
    ? await call("policy-list", { queue: queue.name }).catch(when(["AccessDenied"], {}))
    : {};
  const policyOf = ({ name }) => policies.findLast(({ attributes }) => name in attributes);
  const policy = (setting, one = policyOf(setting)) =>
    one
      ? `${one.pattern} ${one.override ? "overrides with" : "sets new queues to"} ${written(setting, one.attributes[setting.name] ?? setting.usual)}`
      : "–";
  const changed = ({ name, usual }) => queue.attributes[name] !== usual;
  const items = (await settingsTable())
    .filter(({ name }) => name in queue.attributes)
    .sort((a, b) => changed(b) - changed(a));
  return [
    table({
      label: "Settings",
      items,
      key: "name",
      columns: [
        ["Setting", ({ name }) => node("code", {}, name)],
        [
          "Value",
          (setting) => [
            written(setting, queue.attributes[setting.name]) || "–",
            changed(setting) && [" ", badge("changed")],
          ],
          "long",
        ],
        policies.length > 0 && ["Policy", policy, "long"],
        ["Description", ({ help }) => sentence(help), "long soft"],
        manages && [
          "Actions",
          (setting) => !policyOf(setting)?.override && button("Change", () => change(queue, setting)),
        ],
      ],
    }),
    labelSection(
      queue.labels,
      manages && ((labels) => call("queue-set", { queue: queue.name, attributes: {}, labels })),
    ),
  ];
}
