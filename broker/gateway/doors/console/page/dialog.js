// Dialogs: the questions before an action, and things that are only shown.
import { perform } from "./action.js";
import { node } from "./dom.js";
import { options } from "./parts.js";
import { here, varied } from "./route.js";
import { explain } from "./wording.js";

const dialog = document.getElementById("dialog");

/** This is the only button that also works during an action. */
const closeButton = () => node("button", { type: "button", class: "close", onclick: () => dialog.close() }, "Close");

function open(title, ...content) {
  dialog.close();
  dialog.replaceChildren(node("div", {}, node("h2", { id: "dialog-title" }, title), content));
  dialog.showModal();
  if (!dialog.querySelector("form")) {
    dialog.focus(); // a second Enter must not press the first button, which may be Retry
  }
}

export function field({ name, label, hint, type = "text", value, choices, required, autocomplete = "off" }) {
  const common = { name, required, autocomplete, autocapitalize: "off", spellcheck: "false" };
  const help = hint && node("small", {}, hint);
  if (type === "checkbox") {
    return node("label", { class: "check" }, node("input", { name, type, checked: Boolean(value) }), label, help);
  }
  if (choices) {
    return node("label", {}, label, node("select", { name }, options(choices, value)), help);
  }
  return node(
    "label",
    {},
    label,
    type === "area" ? node("textarea", common, value) : node("input", { ...common, type, value }),
    help,
  );
}

/** An empty field is undefined, and so is left out of a request. Spaces around a line of text are dropped. */
function read(input) {
  if (input.type === "checkbox") {
    return input.checked;
  }
  const text = input.type === "text" ? input.value.trim() : input.value;
  if (text === "") {
    return undefined;
  }
  const typed = {
    number: Number(input.value),
    "datetime-local": new Date(input.value).getTime(),
    file: input.files?.[0],
  };
  return typed[input.type] ?? text;
}

/**
 * Ask for `fields` (and for `more`, which are folded away), then let `perform` run act(values, progress). That returns
 * the sentence that says what was done, or nothing when it has opened another dialog. An error stays in the dialog.
 * `confirm` is a name that must be typed first.
 */
export function ask({ title, text, fields = [], more, confirm, action, danger = Boolean(confirm), act }) {
  const error = node("p", { class: "notice bad", role: "alert" });
  const submit = node("button", { class: danger ? "primary danger" : "primary" }, action);
  const leave = closeButton();
  const named = [...fields, ...(more ?? [])].filter(Boolean);
  const answer = (progress) => {
    const inputs = [...submit.form.querySelectorAll("[name]")];
    const { confirmed, ...given } = Object.fromEntries(inputs.map((input) => [input.name, read(input)]));
    error.textContent = "";
    if (confirmed !== (confirm?.trim() || undefined)) {
      throw new Error(`The text does not match. Type ${confirm} exactly.`);
    }
    return act(given, progress);
  };
  const onsubmit = (event) => {
    event.preventDefault();
    perform(submit, answer).catch((refusal) => {
      if (!dialog.open || !error.isConnected) {
        throw refusal; // The user has left the dialog, so main.js shows it.
      }
      error.textContent = explain(refusal, Object.fromEntries(named.map(({ name, label }) => [name, label])));
      error.scrollIntoView({ block: "nearest" });
    });
  };
  leave.autofocus = danger && !confirm && fields.length === 0; // a second Enter destroys nothing
  open(
    title,
    node(
      "form",
      { onsubmit },
      text && node("p", {}, text),
      fields.filter(Boolean).map(field),
      more && node("details", {}, node("summary", {}, "More options"), node("div", {}, more.map(field))),
      confirm && field({ name: "confirmed", label: `Type ${confirm} to confirm`, required: true }),
      error,
      node("div", { class: "row end" }, leave, submit),
    ),
  );
}

/** Show something, with a way back. */
export function show(title, ...content) {
  open(title, content, node("div", { class: "row end" }, closeButton()));
}

let messageUrl; // the URL while the dialog shows a message, or a question about it

/** Like show, but the URL names the message until the dialog closes. */
export function showMessage(queue, message, title, ...content) {
  const { name, view } = here();
  // The history entry of a closed message is reused, so that Back need not pass through many equal pages.
  const method = view.message || history.state?.closed ? "replaceState" : "pushState";
  history[method](null, "", varied({ after: view.after, message, in: queue !== name && queue }));
  messageUrl = location.href;
  show(title, ...content);
}

dialog.addEventListener("close", () => {
  if (!dialog.open && location.href === messageUrl) {
    history.replaceState({ closed: true }, "", varied({ after: here().view.after }));
  }
});

/** Lines of name=value as an object. */
export function readPairs(text = "", convert = (value) => value) {
  const pairs = text
    .split("\n")
    .filter((line) => line.trim())
    .map((line) => {
      const at = line.indexOf("=");
      if (at < 1) {
        throw new Error(`“${line}” must have the form name=value.`);
      }
      return [line.slice(0, at).trim(), convert(line.slice(at + 1).trim())];
    });
  return Object.fromEntries(pairs);
}
