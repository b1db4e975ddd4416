// The Dead letters tab of a queue: its failed messages by error, wherever they are stored.
import { may } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { describeCounted, groupsOf, groupTable } from "./errors.js";
import { count, some, time } from "./format.js";
import { actions, bodyButton, deadLetterActions, errorName, keyColumns } from "./message.js";
import { narrowingFilters, narrowingOf } from "./narrowing.js";
import { button, empty, link, pager, table } from "./parts.js";
import { retryingLink } from "./queues.js";
import { redrive } from "./redrives.js";
import { deleteFailed, RATE, retryAtRate, retryFailed } from "./retry.js";
import { vary } from "./route.js";
import { matching, noMatch, pageOf, taskFilter, taskOf } from "./tasks.js";

/** Retries and deletions of the dead letters that `which` selects. `what` names them, and `total` is their number. */
function questions(queue, which, { what, total }, confirm) {
  const after = (text) => {
    vary({ error: "" });
    return text;
  };
  return {
    retry: () =>
      ask({
        title: `Retry ${what}?`,
        text: `They become ready in ${queue}, and their failure counts are reset.`,
        fields: [{ ...RATE, hint: `Leave empty to retry all at once. ${RATE.hint}` }],
        action: "Retry",
        act: ({ rate }, progress) =>
          (rate === undefined
            ? retryFailed(queue, which, { total, progress })
            : retryAtRate(queue, which, { rate, progress })
          ).then(after),
      }),
    remove: () =>
      ask({
        title: `Delete ${what}?`,
        text: "You cannot undo this.",
        confirm,
        danger: true,
        action: "Delete",
        act: (_, progress) => deleteFailed(queue, which, { total, progress }).then(after),
      }),
  };
}

function groupButtons(queue, which, counted) {
  const { retry, remove } = questions(queue, which, counted);
  return [button("Retry these", retry), button("Delete these", remove, "danger")];
}

// The checkboxes themselves hold the selection: a refresh keeps the rows that are still listed.
const boxes = () => [...document.querySelectorAll("#tab .pick input")];

function selectAll(checked) {
  for (const box of [...boxes(), ...document.querySelectorAll("#select-all")]) {
    box.checked = checked;
  }
}

function selection() {
  const entries = boxes()
    .filter(({ checked }) => checked)
    .map((box) => ({ id: box.closest("tr").dataset.key }));
  if (entries.length === 0) {
    throw new Error("Select at least one message first.");
  }
  return { entries };
}

/** The question names the tasks, because the filter matches any part of a name. */
async function askAboutTasks(queue, view, action) {
  const fields = { queue, error_id: view.error, ...narrowingOf(view) };
  const [entries, names] = [[], new Set()];
  for await (const { messages } of matching("failed-list", fields, view.task, 1000)) {
    for (const message of messages) {
      entries.push({ id: message.id });
      names.add(taskOf(message));
    }
  }
  if (entries.length === 0) {
    throw new Error(noMatch());
  }
  const what = `${some(entries.length, "failed task")} (${[...names].join(", ")})`;
  questions(queue, { entries }, { what, total: entries.length })[action]();
}

function tools({ name, dead, parked, attributes }, view, errors) {
  const { narrowing } = errors;
  const narrowed = questions(
    name,
    { error_id: view.error, ...narrowing },
    describeCounted(errors, view.error, "dead letter"),
  );
  const matches = (action) => (view.task ? () => askAboutTasks(name, view, action) : narrowed[action]);
  const all = questions(
    name,
    { all: true },
    { what: `all dead letters of ${name} (${count(dead)})`, total: dead },
    name,
  );
  const retrySelected = async () => {
    const outcome = await retryFailed(name, selection());
    selectAll(false);
    return outcome;
  };
  const deleteSelected = () => {
    const which = selection();
    ask({
      title: `Delete ${some(which.entries.length, "dead letter")}?`,
      text: "You cannot undo this.",
      danger: true,
      action: "Delete",
      act: () => deleteFailed(name, which).finally(() => selectAll(false)),
    });
  };
  return [
    node(
      "label",
      { class: "check" },
      node("input", { type: "checkbox", id: "select-all", onchange: (event) => selectAll(event.target.checked) }),
      "Select page",
    ),
    button("Retry selected", retrySelected, "selection"),
    button("Delete selected", deleteSelected, "selection danger"),
    view.task || view.error || narrowing
      ? [button("Retry matching", matches("retry")), button("Delete matching", matches("remove"), "danger")]
      : [
          button("Retry all", all.retry),
          button("Delete all", all.remove, "danger"),
          attributes.dead_letter && button("Redrive", () => redrive(attributes.dead_letter, { parked })),
        ],
  ];
}

export async function failed(queue, view) {
  const { error, after, task } = view;
  const narrowing = narrowingOf(view);
  const { name, attributes } = queue;
  const holder = attributes.dead_letter;
  if (holder && !may("view", holder)) {
    return empty(`To see dead letters, you need the view permission on ${holder}.`);
  }
  if (!queue.dead) {
    return empty(
      queue.former_dead_letter ? "No new dead letters." : "No dead letters.",
      " A message appears here when a consumer rejects it or it reaches max_failures or max_crashes.",
      holder && [" The dead-letter queue is ", link("queue", holder), "."],
      queue.retrying && [" See also the messages that are ", retryingLink(queue, "waiting for a retry"), "."],
    );
  }
  const manages = may("manage", name) && (!holder || may("manage", holder));
  const [errors, { messages = [], cursor }] = await Promise.all([
    groupsOf("failed-list", name, [queue.dead, queue.dead_lettered], narrowing),
    pageOf("failed-list", { queue: name, error_id: error, ...narrowing, cursor: after }, task),
  ]);
  const body = (message) =>
    node(
      "div",
      { class: "pick" },
      manages && node("input", { type: "checkbox", "aria-label": `Select message ${message.id}` }),
      bodyButton(message, message.queue),
    );
  return [
    groupTable(errors, view, "dead letter", manages && !task && ((...group) => groupButtons(name, ...group))),
    node(
      "div",
      { class: "row filters", id: "tools" },
      taskFilter(messages, task),
      narrowingFilters(),
      manages && tools(queue, view, errors),
    ),
    table({
      label: "Dead letters",
      items: messages,
      key: "id",
      none: task ? noMatch(cursor) : narrowing && !after ? "No message matches." : "No more messages.",
      columns: [
        [messages.every(taskOf) ? "Task" : "Body", body, "long"],
        ...keyColumns(messages),
        !error && ["Error", errorName, "long"],
        holder && [
          "Failed",
          (message) => time(message.queue !== name && message.dead_letters?.at(-1).dead_lettered_at),
          "half",
        ],
        manages && [
          "Actions",
          (message) =>
            message.queue === name ? actions(name, message) : Object.values(deadLetterActions(name, message)),
        ],
      ],
    }),
    pager(cursor),
  ];
}
