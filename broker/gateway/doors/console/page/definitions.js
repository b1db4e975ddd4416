// The dialogs that export and import a file of definitions. The gateway does the work.
import { may, request } from "./call.js";
import { ask } from "./dialog.js";
import { download } from "./dom.js";
import { count, some } from "./format.js";

const WAIT_MS = 30 * 60000; // a file may have many thousands of objects
const WARNINGS_SHOWN = 3;

/** The sections of a file, with their nouns for one object and for several. */
const NOUNS = {
  policies: ["policy", "policies"],
  queues: ["queue", "queues"],
  topics: ["topic", "topics"],
  subscriptions: ["subscription", "subscriptions"],
  recurring: ["recurring rule", "recurring rules"],
  push: ["push target", "push targets"],
  users: ["user", "users"],
  grants: ["grant", "grants"],
};

function summary(counts) {
  const parts = Object.entries(NOUNS)
    .filter(([section]) => counts[section] > 0)
    .map(([section, [one, many]]) => `${count(counts[section])} ${counts[section] === 1 ? one : many}`);
  return new Intl.ListFormat("en-GB").format(parts) || "nothing";
}

export function exportDefinitions() {
  ask({
    title: "Export definitions",
    text: "Downloads a file with queues, topics, subscriptions, policies, recurring rules and push targets, including their full URLs. It has no stored messages, passwords or tokens.",
    fields: [
      { name: "prefix", label: "Name prefix", hint: "Leave empty to export everything." },
      may("cluster") && { name: "users", label: "Include users and their permissions", type: "checkbox", value: true },
    ],
    action: "Export",
    act: async (choices) => {
      const { file } = await request("POST", "/console/export", choices, WAIT_MS);
      const counts = Object.entries(JSON.parse(file)).map(([section, entries]) => [section, entries.length]);
      download("holdfast-definitions.json", file);
      return `Exported ${summary(Object.fromEntries(counts))}.`;
    },
  });
}

export function importDefinitions() {
  ask({
    title: "Import definitions",
    text: "Creates the queues, policies, topics, recurring rules, push targets and users of a file. Existing ones are not changed, unless the file has a policy that overrides their settings. An import never deletes stored data. To update existing ones too, use holdfast apply.",
    fields: [{ name: "file", label: "File", type: "file", required: true }],
    action: "Import",
    act: async ({ file }) => {
      const { created, changed, warnings } = await request("POST", "/console/import", file, WAIT_MS);
      const shown = warnings.slice(0, WARNINGS_SHOWN).map((warning) => ` Warning: ${warning}.`);
      const byPolicy = changed ? ` A new policy changed ${some(changed, "queue")}.` : "";
      return `Created ${summary(created)}.${byPolicy}${shown.join("")}`;
    },
  });
}
