// Failed messages, counted by error. The dead letters and the waiting retries of a queue are both shown like this.
import { call } from "./call.js";
import { node } from "./dom.js";
import { count, some, time } from "./format.js";
import { PAGE_ROWS, soft, table } from "./parts.js";
import { varied } from "./route.js";

const COUNT_STEPS = 8; // a step visits 16,384 messages
const NO_ERROR = "(no error message)";
let counted = {}; // {key, groups, partial} of the queue that was shown last

/** `operation` lists the messages. They are counted again only when `figures`, some counters of the queue, change. */
export async function groupsOf(operation, queue, figures) {
  const key = `${operation} ${queue} ${figures}`;
  if (counted.key !== key) {
    const groups = new Map();
    let step = {};
    for (let steps = 0; steps === 0 || (step.cursor && steps < COUNT_STEPS); steps++) {
      step = await call(operation, { queue, by_error: true, limit: 1000, cursor: step.cursor });
      for (const group of step.errors ?? []) {
        const old = groups.get(group.error_id) ?? { count: 0, failed_at: 0 };
        const failed_at = Math.max(old.failed_at, group.failed_at);
        groups.set(group.error_id, { ...group, count: old.count + group.count, failed_at });
      }
    }
    counted = { key, groups: [...groups.values()].sort((a, b) => b.count - a.count), partial: Boolean(step.cursor) };
  }
  return counted;
}

/** `buttons(which, what)` gives the actions of a group: `which` selects its messages, and `what` names them. */
export function groupTable({ groups, partial }, chosen, noun, buttons) {
  const name = ({ error_id, summary }) =>
    node(
      "a",
      { href: varied({ error: error_id }), "aria-current": error_id === chosen && "true" },
      summary || NO_ERROR,
    );
  const actions = ({ error_id, summary, count: number }) =>
    buttons({ error_id }, `${partial ? "at least " : ""}${some(number, noun)} with the error “${summary || NO_ERROR}”`);
  const example = groups.find(({ error_id }) => error_id === chosen)?.last_error;
  return [
    groups.length > 0 &&
      table({
        label: "Errors",
        items: groups.slice(0, PAGE_ROWS),
        key: "error_id",
        columns: [
          ["Error", name, "long"],
          ["Messages", (group) => count(group.count), "number"],
          ["Latest", ({ failed_at }) => time(failed_at), "half"],
          buttons && ["Actions", actions],
        ],
      }),
    groups.length > PAGE_ROWS && soft(`Showing the ${PAGE_ROWS} most frequent of ${some(groups.length, "error")}.`),
    partial && soft(`These counts cover the first ${count(groups.reduce((sum, one) => sum + one.count, 0))} messages.`),
    chosen &&
      node(
        "div",
        { class: "panel", id: "example" },
        node(
          "p",
          {},
          "Showing only messages with this error. ",
          node("a", { href: varied({ error: "" }) }, "Show all"),
        ),
        example && node("pre", { tabindex: "0" }, example),
      ),
  ];
}
