// The parts that pages are made of: tables, cards, buttons, links, filters.
import { perform } from "./action.js";
import { node } from "./dom.js";
import { address, here, varied, vary } from "./route.js";

export const PAGE_ROWS = 50;

export const link = (page, name, view) => node("a", { href: address(page, name, view) }, name);
/** `work` is run by `perform`. */
export function button(text, work, kind) {
  const onclick = (event) => perform(event.currentTarget, work);
  return node("button", { type: "button", onclick, class: kind, "data-key": text }, text);
}
export const row = (...content) => node("div", { class: "row" }, content);
export const badge = (text, kind = "") => node("span", { class: `badge ${kind}` }, text);
export const soft = (...content) => node("p", { class: "soft" }, content);
export const notice = (kind, ...content) => node("p", { class: `notice ${kind}` }, content);
export const empty = (...content) => node("p", { class: "empty" }, content);
export const cards = (...content) => node("div", { class: "cards" }, content);

/** A narrow card wraps between a number and its unit, and so not within either. */
export function card(label, value, kind) {
  const parts = [value].flat().map((part) => (typeof part === "string" ? part.replaceAll("\u00a0", " ") : part));
  return node("div", {}, node("span", {}, label), node("b", { class: kind }, parts));
}

/** A tab opens without the filters of the previous one, because its count is that of all its messages. */
function tabAddress(tab) {
  const { page, name, view } = here();
  return address(page, name, { tab, range: view.range });
}

/** `labels` is {tab: content}. */
export const tabBar = (name, labels, current, kind = "tabs") =>
  node(
    "nav",
    { class: kind, "aria-label": name },
    Object.entries(labels).map(([tab, label]) =>
      node("a", { href: tabAddress(tab), "aria-current": tab === current && "true" }, label),
    ),
  );

export const section = (title, actions, ...content) =>
  node("section", { "data-key": title }, node("div", { class: "head" }, node("h2", {}, title), row(actions)), content);

/** Names and values; a name without a value is left out. */
export const facts = (pairs) =>
  node(
    "dl",
    {},
    Object.entries(pairs).map(([name, value]) => value && [node("dt", {}, name), node("dd", {}, value)]),
  );

/** A column is [head, item => content, class]; the last one may be ["Actions", ...]. `none` is said without items. */
export function table({ label, items = [], key, none, columns }) {
  if (items.length === 0) {
    return empty(none);
  }
  const shown = columns.filter(Boolean);
  const line = (item) => {
    const cells = shown.map(([head, content, kind]) =>
      node("td", { class: head === "Actions" ? "actions" : kind, "data-head": head }, content(item)),
    );
    for (const action of cells.at(-1).querySelectorAll("button")) {
      action.setAttribute("aria-label", `${action.textContent}: ${cells[0].textContent}`);
    }
    return node("tr", { "data-key": item[key] }, cells);
  };
  const heads = shown.map(([head, , kind]) =>
    node("th", { scope: "col", class: kind }, node("span", { class: head === "Actions" && "unseen" }, head)),
  );
  return node(
    "div",
    { class: "table", tabindex: "0", role: "region", "aria-label": label, "data-key": label },
    node("table", {}, node("thead", {}, node("tr", {}, heads)), node("tbody", {}, items.map(line))),
  );
}

const pagesBefore = new Map(); // address of a page -> address of the page that led to it

/** Links to the pages around this one. `next` is the cursor of the next one, if there is any. */
export function pager(next) {
  const { after } = here().view;
  const before = pagesBefore.get(varied({ after }));
  const step = (text, href, onclick) => node("a", { class: "button", "data-key": text, href, onclick }, text);
  const onward = varied({ after: next });
  return node(
    "div",
    { class: "row pager" },
    after && step("First page", varied({})),
    before && step("Previous page", before),
    next && step("Next page", onward, () => pagesBefore.set(onward, varied({ after }))),
  );
}

/** A field whose text is the part `name` of the view. */
export function filter(label, name, type = "search") {
  const oninput = (event) => vary({ [name]: event.target.value.trim() });
  return node(
    "label",
    { "data-key": name },
    label,
    node("input", { name, type, value: here().view[name], oninput, autocomplete: "off", autocapitalize: "off" }),
  );
}

export const options = (choices, chosen) =>
  Object.entries(choices).map(([value, text]) => node("option", { value, selected: value === String(chosen) }, text));

/** The same as a filter, of one among some choices: {value: text}. */
export function choice(label, name, choices) {
  const onchange = (event) => vary({ [name]: event.target.value });
  return node(
    "label",
    { "data-key": name },
    label,
    node("select", { name, onchange }, options(choices, here().view[name] ?? "")),
  );
}
