// Policies: settings for the queues whose names fit a pattern, how many there may be, and their budget.
import { bulk, outcomeOf } from "./bulk.js";
import { call, may } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, exact, SIZES, some } from "./format.js";
import { isNearlyFull, policyKey, visiblePolicies } from "./full.js";
import { badge, button, empty, soft, table } from "./parts.js";
import { readSettings, settingLines, settingsTable, unlessItDeletes, withUnits } from "./settings.js";
import { survey } from "./survey.js";

function report(tally) {
  const { skipped } = tally;
  const rest = skipped ? ` Skipped ${some(skipped, "other")}: frozen, or the settings would not be valid there.` : "";
  return outcomeOf(tally) + rest;
}

/** Gives what became of the queues that exist. Closing the dialog does not stop it, because the policy is set by then. */
function setPolicy({ key, total_bytes, total_queues, expendable_bytes, backlog_bytes, ...policy }, force) {
  const fields = { ...policy, attributes: withUnits(policy.attributes), force };
  return bulk({ verb: "Changed", noun: "queue", report }, async (step) => {
    let after;
    do {
      ({ after } = await step(() => call("policy-set", { ...fields, after })));
    } while (after);
  });
}

/** A size such as "10GiB" in bytes, or undefined for an empty text. */
function readBudget(text = "") {
  if (!text) {
    return undefined;
  }
  const [, number, unit] = /^(\d+(?:\.\d+)?) ?([KMGT]iB|B)$/.exec(text.trim()) ?? [];
  if (!unit) {
    throw new Error("The budget needs a number and a unit, such as 500MiB or 10GiB.");
  }
  return Math.round(number * Object.fromEntries(SIZES)[unit]);
}

function budgetUse(policy) {
  const { max_total_bytes: most, total_bytes: used = 0, expendable_bytes } = policy;
  if (!most) {
    return "–";
  }
  const percent = `${Math.floor((100 * used) / most)}%`;
  return [
    `${bytes(used)} of ${bytes(most)} `,
    badge(percent, isNearlyFull(policy) ? "warn" : ""),
    expendable_bytes > 0 && ` (${bytes(expendable_bytes)} gives way)`,
  ];
}

function queueUse({ limit, max_total_bytes, total_queues }) {
  if (!limit) {
    return "–";
  }
  return max_total_bytes ? `${count(total_queues)} of ${count(limit)}` : count(limit);
}

function apply(policy) {
  ask({
    title: `Change every queue that matches ${policy.pattern}?`,
    text: `This sets ${settingLines(policy.attributes).join(", ")}, unless another policy takes precedence.`,
    confirm: policy.pattern,
    action: "Change the queues",
    act: () => unlessItDeletes(policy.pattern, (force) => setPolicy({ ...policy, existing: true }, force)),
  });
}

function edit(old) {
  const empty = old ? "Leave empty for none." : "If this is empty, an existing policy keeps its own.";
  ask({
    title: old ? `Edit the policy for ${old.pattern}` : "Add a policy",
    text: "A policy applies to new queues. An overriding policy also applies to existing ones. It replaces the settings of any policy of the same kind and pattern.",
    fields: [
      !old && {
        name: "pattern",
        label: "Queues",
        hint: "For example, mail/* or job-[0-9],sms/* or *,!*-dead",
        required: true,
      },
      {
        name: "settings",
        label: "Settings",
        type: "area",
        hint: "One per line, such as lease=2m or max_failures=5.",
        value: old && settingLines(old.attributes).join("\n"),
      },
      {
        name: "limit",
        label: "Maximum number of queues",
        type: "number",
        hint: `${empty} With a budget, topics count too.`,
        value: old?.limit,
      },
      {
        name: "budget",
        label: "Budget",
        hint: `The most that all matching queues and topics may store, such as 10GiB. ${empty}`,
        value: old?.max_total_bytes && exact(old.max_total_bytes, SIZES),
      },
      {
        name: "priority",
        label: "Priority",
        type: "number",
        hint: "0 to 255. The higher one wins.",
        value: old?.priority,
      },
      !old && {
        name: "override",
        label: "Override the settings of all matching queues, including existing ones",
        type: "checkbox",
      },
    ],
    action: "Set the policy",
    act: async ({ settings, budget, ...given }) => {
      const attributes = await readSettings(settings);
      const policy = { ...old, ...given, attributes, max_total_bytes: readBudget(budget) };
      for (const name of old ? ["limit", "max_total_bytes", "priority"] : []) {
        policy[name] ??= 0; // The dialog showed the value, so an empty field removes it.
      }
      const sets = Object.keys(policy.attributes).length > 0;
      if (!policy.limit && !policy.max_total_bytes && !sets) {
        throw new Error("Enter a setting or a limit.");
      }
      const set = (force) => setPolicy(policy, force).then(() => "The policy is set.");
      return policy.override && sets ? apply(policy) : unlessItDeletes(policy.pattern, set);
    },
  });
}

function remove({ pattern, override }) {
  ask({
    title: `Remove the policy for ${pattern}?`,
    text: "Existing queues keep their settings.",
    action: "Remove",
    danger: true,
    act: () => setPolicy({ pattern, override, attributes: {} }).then(() => "The policy is removed."),
  });
}

export async function policies() {
  if (!may("cluster") && !may("manage")) {
    return {
      title: "Policies",
      content: empty("To see the policies of a queue, you need the manage permission on it."),
    };
  }
  const queues = may("cluster") ? [] : ((await survey()) ?? []).map(({ name }) => name);
  const [items] = await Promise.all([visiblePolicies(queues), settingsTable()]);
  return {
    title: "Policies",
    actions: may("cluster") && button("Add a policy", () => edit(), "primary"),
    content: [
      table({
        label: "Policies",
        items: items.map((one) => ({ ...one, key: policyKey(one) })),
        key: "key",
        none: may("cluster")
          ? "There are no policies. Add one to configure the queues that applications create."
          : "No policy was found for your queues.",
        columns: [
          [
            "Queues",
            ({ pattern, override }) => [node("code", {}, pattern), override && [" ", badge("overrides", "warn")]],
            "long",
          ],
          ["Settings", ({ attributes }) => settingLines(attributes).join(", ") || "–", "long"],
          ["Priority", ({ priority }) => count(priority), "number"],
          ["Queue limit", queueUse, "number"],
          ["Budget", budgetUse, "number"],
          may("cluster") && [
            "Actions",
            (one) => [
              button("Edit", () => edit(one)),
              Object.keys(one.attributes).length > 0 && button("Apply to existing queues", () => apply(one)),
              button("Remove", () => remove(one), "danger"),
            ],
          ],
        ],
      }),
      !may("cluster") && soft("These are the policies of a sample of your queues. A queue's Settings tab has its own."),
      soft(
        "Later rows take precedence. Settings given when a queue is created take precedence over all policies except overriding ones.",
      ),
    ],
  };
}
