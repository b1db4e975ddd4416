// The messages of a queue that wait for a retry, by error: retry them now, park them or delete them.
import { may } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { describeCounted, groupsOf, groupTable } from "./errors.js";
import { messages } from "./messages.js";
import { narrowingOf } from "./narrowing.js";
import { button } from "./parts.js";
import { changeRetrying, RATE, retryAtRate } from "./retry.js";
import { vary } from "./route.js";

/** A retry that is due counts as ready, so `retrying` alone does not tell. */
export const mayHaveRetries = (queue) => Boolean(queue.retrying || (queue.ready && queue.failed));

async function change(queue, kind, which, options) {
  const outcome = await changeRetrying(queue.name, kind, which, options);
  vary({ error: "" });
  return outcome;
}

/** The buttons for the messages that `which` selects. `what` names them, `total` is their number, and `noun` is their word in a button. */
function buttons(queue, which, { what, total }, noun) {
  const retryGradually = () =>
    ask({
      title: `Retry ${what}?`,
      text: "They become ready at this rate, and keep their failure counts.",
      fields: [{ ...RATE, required: true }],
      action: "Retry",
      act: ({ rate }, progress) =>
        retryAtRate(queue.name, which, { rate, retrying: true, progress }).finally(() => vary({ error: "" })),
    });
  const park = () =>
    ask({
      title: `Park ${what}?`,
      text: "They are not retried any more. They stay in this queue as dead letters, until you retry or delete them.",
      action: "Park",
      act: (_, progress) => change(queue, "park", { ...which, include_ready: true }, { total, progress }),
    });
  const remove = () =>
    ask({
      title: `Delete ${what}?`,
      text: "They are cancelled, and will not run again.",
      confirm: which.all && queue.name,
      danger: true,
      action: "Delete",
      act: (_, progress) => change(queue, "delete", which, { total, progress }),
    });
  return [
    button(`Retry ${noun} now`, (progress) => change(queue, "retry", which, { total, progress })),
    button("Retry at a rate", retryGradually),
    button(`Park ${noun}`, park),
    button(`Delete ${noun}`, remove, "danger"),
  ];
}

export async function retrying(queue, view) {
  const { name } = queue;
  const narrowing = narrowingOf(view);
  const figures = [queue.retrying, queue.ready, queue.failed, queue.received];
  const [errors, list] = await Promise.all([
    (queue.retrying || queue.ready) && groupsOf("retrying-list", name, figures, narrowing),
    messages(queue, view),
  ]);
  const manages = errors?.groups?.length > 0 && may("manage", name) && !view.task;
  const counted = manages && describeCounted(errors, "", "message");
  return [
    errors && groupTable(errors, view, "message", manages && ((...group) => buttons(queue, ...group, "these"))),
    manages &&
      !view.error &&
      node(
        "div",
        { class: "row filters", id: "all" },
        narrowing
          ? buttons(queue, narrowing, counted, "matching")
          : buttons(queue, { all: true }, { ...counted, what: `all retries of ${name} (${counted.what})` }, "all"),
      ),
    list,
  ];
}
