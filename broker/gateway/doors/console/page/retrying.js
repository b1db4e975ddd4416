// The messages of a queue that wait for a retry, by error: retry them now, park them or delete them.
import { may } from "./call.js";
import { ask, done } from "./dialog.js";
import { node } from "./dom.js";
import { describeCounted, groupsOf, groupTable } from "./errors.js";
import { messages } from "./messages.js";
import { narrowingOf } from "./narrowing.js";
import { button } from "./parts.js";
import { changeRetrying, RATE, retryAtRate } from "./retry.js";
import { vary } from "./route.js";

const PAUSE_RECEIVE = 1;

/** Retries keep becoming due during a pause, and then count as ready. */
export const mayHaveDueRetries = ({ paused, ready }) => Boolean(paused & PAUSE_RECEIVE && ready);

async function change(queue, kind, which) {
  const outcome = await changeRetrying(queue.name, kind, which);
  vary({ error: "" });
  return outcome;
}

function parkButton(queue, which, what, noun) {
  const park = () =>
    ask({
      title: `Park ${what}?`,
      text: "They are not retried any more. They stay in this queue as dead letters, until you retry or delete them.",
      action: "Park",
      act: () => change(queue, "park", { ...which, include_ready: true }),
    });
  return button(`Park ${noun}`, park);
}

/** The buttons for the messages that `which` selects. `what` names them, and `noun` is their word in a button. */
function buttons(queue, which, what, noun) {
  const retryGradually = () =>
    ask({
      title: `Retry ${what}?`,
      text: "They become ready at this rate, and keep their failure counts.",
      fields: [{ ...RATE, required: true }],
      action: "Retry",
      act: ({ rate }, progress) =>
        retryAtRate(queue.name, which, { rate, retrying: true, progress }).finally(() => vary({ error: "" })),
    });
  const remove = () =>
    ask({
      title: `Delete ${what}?`,
      text: "They are cancelled, and will not run again.",
      confirm: which.all && queue.name,
      danger: true,
      action: "Delete",
      act: () => change(queue, "delete", which),
    });
  return [
    button(`Retry ${noun} now`, () => change(queue, "retry", which).then(done)),
    button("Retry at a rate", retryGradually),
    parkButton(queue, which, what, noun),
    button(`Delete ${noun}`, remove, "danger"),
  ];
}

export async function retrying(queue, view) {
  const { name } = queue;
  const narrowing = narrowingOf(view);
  const figures = [queue.retrying, queue.ready, queue.failed, queue.received];
  const [errors, list] = await Promise.all([
    queue.retrying && groupsOf("retrying-list", name, figures, narrowing),
    messages(queue, view),
  ]);
  const mayChange = may("manage", name) && !view.task;
  const manages = errors && mayChange;
  const onlyDue = mayChange && !queue.retrying && mayHaveDueRetries(queue) && !narrowing && !view.error;
  return [
    errors && groupTable(errors, view, "message", manages && ((...group) => buttons(queue, ...group, "these"))),
    manages &&
      !view.error &&
      node(
        "div",
        { class: "row filters", id: "all" },
        narrowing
          ? buttons(queue, narrowing, describeCounted(errors, "", "message"), "matching")
          : buttons(queue, { all: true }, `all retries of ${name} (${describeCounted(errors, "", "message")})`, "all"),
      ),
    onlyDue &&
      node(
        "div",
        { class: "row filters", id: "all" },
        "Messages whose retry is due count as ready.",
        parkButton(queue, { all: true }, `the failed messages of ${name}`, "all"),
      ),
    list,
  ];
}
