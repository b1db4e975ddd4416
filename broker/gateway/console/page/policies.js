// Policies: the settings that new queues begin with, and how many there may be.
import { call, when } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count } from "./format.js";
import { button, soft, table } from "./parts.js";
import { changeAll, readSettings, settingLines, settingsTable } from "./settings.js";

/** Nodes of an earlier version have none. */
export const allPolicies = async () => (await call("policy-list").catch(when(["Unsupported"], {}))).policies ?? [];

function edit(old) {
  ask({
    title: old ? `The policy for ${old.prefix}*` : "Add a policy",
    text: "It is for queues that are made from now on, and replaces a policy of the same prefix.",
    fields: [
      !old && { name: "prefix", label: "Queues whose names begin with", hint: "Empty: all." },
      {
        name: "settings",
        label: "Settings",
        type: "area",
        hint: "One a line, as lease=2m or max_failures=5.",
        value: old && settingLines(old.attributes).join("\n"),
      },
      { name: "limit", label: "At most so many queues", type: "number", hint: "Empty: no limit.", value: old?.limit },
    ],
    action: "Set the policy",
    act: async ({ prefix = old?.prefix, settings, limit }) => {
      const attributes = await readSettings(settings);
      if (!limit && Object.keys(attributes).length === 0) {
        throw new Error("Give a setting or a limit.");
      }
      await call("policy-set", { prefix: prefix || undefined, attributes, limit });
      return "The policy is set.";
    },
  });
}

function remove({ prefix }) {
  ask({
    title: `Remove the policy for ${prefix}*?`,
    text: "Queues that exist keep their settings.",
    action: "Remove",
    danger: true,
    act: () => call("policy-set", { prefix: prefix || undefined, attributes: {} }).then(() => "The policy is removed."),
  });
}

/** A queue is spared the settings that a longer prefix decides, and is not made its own dead-letter queue. */
function apply({ prefix, attributes }, all) {
  const spared = (queue, [setting, value]) =>
    (setting === "dead_letter" && value === queue) ||
    all.some((one) => one.prefix.length > prefix.length && queue.startsWith(one.prefix) && setting in one.attributes);
  return changeAll(prefix, attributes, (queue) =>
    Object.fromEntries(Object.entries(attributes).filter((pair) => !spared(queue, pair))),
  );
}

export async function policies() {
  const [items] = await Promise.all([allPolicies(), settingsTable()]);
  return {
    title: "Policies",
    actions: button("Add a policy", () => edit(), "primary"),
    content: [
      table({
        label: "Policies",
        items,
        key: "prefix",
        none: "There is no policy. Add one to give settings to queues that programs make by themselves.",
        columns: [
          ["Queues", ({ prefix }) => node("code", {}, `${prefix}*`), "long"],
          ["Settings", ({ attributes }) => settingLines(attributes).join(", ") || "–", "long"],
          ["Queues at most", ({ limit }) => (limit ? count(limit) : "–"), "number"],
          [
            "Actions",
            (one) => [
              button("Edit", () => edit(one)),
              Object.keys(one.attributes).length > 0 && button("Apply to existing queues", () => apply(one, items)),
              button("Remove", () => remove(one), "danger"),
            ],
          ],
        ],
      }),
      soft("A longer prefix wins over a shorter one. Settings that the maker of a queue names win over both."),
    ],
  };
}
