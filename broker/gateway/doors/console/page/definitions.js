// The dialogs that export and import a file of definitions. The gateway does the work.
import { may, request } from "./call.js";
import { ask } from "./dialog.js";
import { download } from "./dom.js";
import { some } from "./format.js";

const WAIT_MS = 30 * 60000; // a file may have many thousands of objects
const WARNINGS_SHOWN = 3;

function summary({ queues = 0, topics = 0, users = 0, recurring = 0 }) {
  const rules = recurring > 0 ? `, with ${some(recurring, "recurring rule")}` : "";
  return `${some(queues, "queue")}, ${some(topics, "topic")} and ${some(users, "user")}${rules}`;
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
    text: "Creates the queues, policies, topics, recurring rules, push targets and users of a file. Existing ones are not changed, unless the file has a policy that overrides their settings. To update them too, use holdfast apply.",
    fields: [{ name: "file", label: "File", type: "file", required: true }],
    action: "Import",
    act: async ({ file }) => {
      const { created, warnings } = await request("POST", "/console/import", file, WAIT_MS);
      const shown = warnings.slice(0, WARNINGS_SHOWN).map((warning) => ` Warning: ${warning}.`);
      return `Created ${summary(created)}.${shown.join("")}`;
    },
  });
}
