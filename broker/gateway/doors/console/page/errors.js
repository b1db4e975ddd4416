// Failed messages, counted by error. The dead letters and the waiting retries of a queue are both shown like this.
import { call } from "./call.js";
import { node } from "./dom.js";
import { count, some, time } from "./format.js";
import { narrowingText } from "./narrowing.js";
import { PAGE_ROWS, soft, table } from "./parts.js";
import { varied } from "./route.js";

const COUNT_STEPS = 256; // some four million messages. A step of a narrowed list visits only a quarter as many.
const FIRST_ROWS = 10;
const NO_ERROR = "(no error message)";
let counted = {}; // {key, groups, partial, narrowing} of the queue that was shown last

/** `operation` lists the messages. They are counted again only when `figures`, some counters of the queue, change. */
export async function groupsOf(operation, queue, figures, narrowing) {
  const key = JSON.stringify([operation, queue, figures, narrowing]);
  if (counted.key !== key) {
    const [url, groups] = [location.href, new Map()];
    let step = {};
    for (let steps = 0; steps === 0 || (step.cursor && steps < COUNT_STEPS * (narrowing ? 4 : 1)); steps++) {
      step = await call(operation, { queue, ...narrowing, by_error: true, limit: 1000, cursor: step.cursor });
      for (const group of step.errors ?? []) {
        const old = groups.get(group.error_id) ?? { ...group, count: 0 };
        const failed_at = Math.max(old.failed_at, group.failed_at);
        const first_failed_at = Math.min(old.first_failed_at, group.first_failed_at);
        groups.set(group.error_id, { ...group, count: old.count + group.count, failed_at, first_failed_at });
      }
      if (step.cursor && location.href !== url) {
        return { groups: [], partial: true, narrowing }; // The page has been left.
      }
    }
    const sorted = [...groups.values()].sort((a, b) => b.count - a.count);
    counted = { key, groups: sorted, partial: Boolean(step.cursor), narrowing };
  }
  return counted;
}

/** Of the messages of one error, or of all, that `groupsOf` has counted: `what` names them, and `total` is their number. */
export function describeCounted({ groups, partial, narrowing }, chosen, noun) {
  const selected = groups.filter(({ error_id }) => !chosen || error_id === chosen);
  const total = selected.reduce((sum, group) => sum + group.count, 0);
  const error = chosen ? ` ${narrowing ? "and" : "with"} the error “${selected[0]?.summary || NO_ERROR}”` : "";
  const what = `${partial ? "at least " : ""}${some(total, noun)}${narrowingText(narrowing)}${error}`;
  return { what, total: partial ? undefined : total };
}

/** `buttons(which, counted)` gives the actions of a group: `which` selects its messages, and `counted` describes them. */
export function groupTable(errors, { error: chosen, more_errors }, noun, buttons) {
  const { groups, partial, narrowing } = errors;
  const rows = more_errors ? PAGE_ROWS : FIRST_ROWS;
  const name = ({ error_id, summary }) =>
    node(
      "a",
      { href: varied({ error: error_id }), "aria-current": error_id === chosen && "true" },
      summary || NO_ERROR,
    );
  const actions = ({ error_id }) => buttons({ error_id, ...narrowing }, describeCounted(errors, error_id, noun));
  const example = groups.find(({ error_id }) => error_id === chosen)?.last_error;
  return [
    groups.length > 0 &&
      table({
        label: "Errors",
        items: groups.slice(0, rows),
        key: "error_id",
        columns: [
          ["Error", name, "long"],
          ["Messages", (group) => count(group.count), "number"],
          groups[0].first_failed_at && ["First seen", ({ first_failed_at }) => time(first_failed_at), "half"],
          ["Latest", ({ failed_at }) => time(failed_at), "half"],
          buttons && ["Actions", actions],
        ],
      }),
    groups.length > rows &&
      soft(
        `Showing the ${rows} most frequent of ${some(groups.length, "error")}. `,
        !more_errors && node("a", { href: varied({ more_errors: "yes" }) }, "Show more"),
      ),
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
