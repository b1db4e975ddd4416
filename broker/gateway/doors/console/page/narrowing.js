// Narrows a list of failed messages to a tag, a key, a group, or the time of the last failure. The cluster selects.
import { filter } from "./parts.js";

const FIELDS = { tag: "Tag", key: "Key", group: "Group" };

/** The fields of a request for this view, or nothing if the view is not narrowed. */
export function narrowingOf(view) {
  const given = Object.keys(FIELDS)
    .filter((name) => view[name])
    .map((name) => [name, view[name]]);
  const since = Date.parse(view.since);
  if (since > 0) {
    given.push(["since", since]);
  }
  return given.length > 0 ? Object.fromEntries(given) : undefined;
}

const describe = (name, value) =>
  name === "since" ? `a failure since ${new Date(value).toLocaleString()}` : `the ${name} “${value}”`;

/** As in " with the tag “resize”". */
export const narrowingText = (narrowing = {}) =>
  Object.entries(narrowing)
    .map(([name, value], at) => ` ${at === 0 ? "with" : "and"} ${describe(name, value)}`)
    .join("");

export const narrowingFilters = () => [
  Object.entries(FIELDS).map(([name, label]) => filter(label, name)),
  filter("Failed since", "since", "datetime-local"),
];
