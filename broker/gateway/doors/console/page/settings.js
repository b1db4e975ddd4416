// The settings of queues, and the labels of queues and topics.
import { bulk } from "./bulk.js";
import { call, everything, gradually, may, request, when } from "./call.js";
import { ask, readPairs } from "./dialog.js";
import { node } from "./dom.js";
import { DURATIONS, exact, SIZES, sentence, some } from "./format.js";
import { badge, button, section, table } from "./parts.js";

const LOSSES_SHOWN = 3;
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

/** The attributes of a response as those of a request, in which some durations need a unit. */
export const withUnits = (attributes) =>
  Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => {
      const setting = known.find((one) => one.name === name);
      return [name, setting?.type === "MS" && value ? written(setting, value) : value];
    }),
  );

/** What the cluster says that a change would delete, without its advice for programs. */
const lossOf = ({ message }) => `${message.split(": ")[0]}. `;

/** Run change(force). If the cluster says that it would delete data, ask for the name `confirm` and repeat it. */
export async function unlessItDeletes(confirm, change) {
  try {
    return await change(undefined);
  } catch (error) {
    if (error.status !== "ForceRequired") {
      throw error;
    }
    ask({
      title: "Delete stored data?",
      text: [node("b", {}, lossOf(error)), "You cannot undo this."],
      confirm,
      action: "Change and delete",
      act: () => change(true),
    });
  }
}

function change(queue, setting) {
  const { name, help, choices, usual } = setting;
  ask({
    title: `Change ${name} of ${queue.name}`,
    text: `${sentence(help)}.`,
    fields: [
      {
        name: "value",
        label: "Value",
        choices,
        value: written(setting, queue.attributes[name]),
        hint: `Default: ${written(setting, usual) || "empty"}`,
      },
    ],
    action: "Change",
    act: ({ value }) =>
      unlessItDeletes(queue.name, async (force) => {
        await call("queue-set", { queue: queue.name, attributes: { [name]: typed(name, value) }, force });
        return `Changed ${name}.`;
      }),
  });
}

/** For each queue that the change would make lose data, its name and what it would lose. */
async function lossesOf(queues, attributes, progress) {
  const lossIn = ({ name }) =>
    call("queue-set", { queue: name, attributes, dry_run: true }).then(
      () => [],
      (error) => (error.status === "ForceRequired" ? [[name, lossOf(error)]] : []),
    );
  return new Map((await gradually(queues, lossIn, progress)).flat());
}

/** Ask, then change the queues with this prefix. */
async function changeAll(prefix, attributes, previewed) {
  const queues = await everything("queue-list", { prefix }, "queue_infos", "name");
  if (queues.length === 0) {
    throw new Error(`No queue has the prefix ${prefix}.`);
  }
  const losses = await lossesOf(queues, attributes, previewed);
  const set = async ({ name }) => {
    await call("queue-set", { queue: name, attributes, force: losses.has(name) });
    return { count: 1 };
  };
  const work = (step) => gradually(queues, (queue) => step(() => set(queue)));
  ask({
    title: `Change ${some(queues.length, "queue")}?`,
    text: [
      `This sets ${settingLines(attributes).join(", ")} on the queues from ${queues[0].name} to ${queues.at(-1).name}. `,
      losses.size > 0 &&
        node("b", {}, `${some(losses.size, "queue")} would lose data. `, [...losses.values()].slice(0, LOSSES_SHOWN)),
    ],
    confirm: prefix || "*",
    action: "Change the queues",
    act: (_, progress) => bulk({ verb: "Changed", noun: "queue", total: queues.length, progress }, work),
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
    act: async ({ prefix, settings }, progress) => changeAll(prefix, await readSettings(settings), progress),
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
  const { policies = [] } =
    manages || may("cluster") ? await call("policy-list", { queue: queue.name }).catch(when(["AccessDenied"], {})) : {};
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
