// Look up a message by id or key, and say why it is not delivered.
import { call, may, queueNow } from "./call.js";
import { ask, explain, showMessage } from "./dialog.js";
import { some } from "./format.js";
import { changes, describe, STATES, WHY, whyNotDelivered } from "./message.js";
import { notice, PAGE_ROWS, row, soft } from "./parts.js";
import { go, here } from "./route.js";
import { pageOf, taskOf } from "./tasks.js";

const DEAD_LETTERED = 3; // as `gone`
const NOT_FOUND = "There is no such message in this queue.";

/** A dead letter is followed into its queue, as far as a message remembers its moves. */
async function lookUp(queue, by, hops = 8) {
  try {
    return { ...(await call("get", { queue, ...by, limit: PAGE_ROWS })), queue };
  } catch (error) {
    if (error.status !== "MessageNotFound") {
      throw error;
    }
    const next = error.gone === DEAD_LETTERED && (error.moved_to ?? (await queueNow(queue)).attributes.dead_letter);
    return next && hops > 0 && may("receive", next) ? lookUp(next, by, hops - 1) : { gone: error.gone };
  }
}

function allOfKey({ queue, messages, cursor }, key) {
  const scheduled = messages.filter(({ state }) => STATES[state - 1] === "scheduled").length;
  const { fire, move, cancel } = changes(
    { queue, key },
    `${cursor ? "at least " : ""}${some(scheduled, "scheduled message")} with the key ${key}`,
  );
  return scheduled > 1 && may("schedule", queue) && row("All scheduled messages:", fire, move, cancel());
}

/** `text` is a key or an id; a key wins. Throws the explanation if the message is gone. */
export async function showFound(queue, text) {
  const key = text.trim();
  const url = location.href;
  const id = /^\d{1,19}$/.test(key) ? BigInt(key).toString(16).padStart(32, "0") : key;
  const byKey = await lookUp(queue, { key });
  const by = !byKey.messages && !byKey.gone && /^[0-9a-f]{32}$/i.test(id) ? { id } : { key };
  const [found, explanation] = await Promise.all([by.id ? lookUp(queue, by) : byKey, whyNotDelivered(queue, by)]);
  if (location.href !== url) {
    return;
  }
  if (!found.messages) {
    throw Object.assign(new Error(explanation ?? NOT_FOUND), { unknown: !by.id });
  }
  const several = found.messages.length > 1;
  showMessage(
    queue,
    key,
    some(found.messages.length, "message"),
    explanation && notice("why", several && "First message: ", explanation),
    found.cursor && soft("More messages have this key. These are the oldest."),
    allOfKey(found, key),
    found.messages.map((message) => describe(message, found.queue)),
  );
}

/** Opens the message that the URL names, if it names one. */
export function showLinked() {
  const { name, view } = here();
  const queue = view.in ?? name;
  if (view.message) {
    showFound(queue, view.message).catch((error) => {
      if (here().view.message === view.message) {
        showMessage(queue, view.message, "Message", notice("bad", explain(error)));
      }
    });
  }
}

/** Opens the first tab that has a task of this name, or else throws `error`. */
async function showTasks(queue, task, error) {
  for (const tab of error.unknown ? ["dead", "leased", "ready", "scheduled"] : []) {
    const list = tab === "dead" ? ["failed-list", { queue }] : ["peek", { queue, state: tab }];
    const { messages } = await pageOf(...list).catch(() => ({ messages: [] }));
    if (messages.some(taskOf) && (await pageOf(...list, task)).messages.length > 0) {
      go("queue", queue, { tab, task });
      return `Showing the tasks that match “${task}”.`;
    }
  }
  throw error;
}

function askForMessage(queue, title, text, action) {
  ask({
    title,
    text,
    fields: [{ name: "what", label: "Message id, key or task name", required: true }],
    action,
    act: ({ what }) => showFound(queue, what).catch((error) => showTasks(queue, what.trim(), error)),
  });
}

export const find = (queue) => askForMessage(queue, `Find a message in ${queue}`, "", "Find");

export async function explainQueue(queue) {
  const { explanation } = await call("explain", { queue });
  askForMessage(queue, WHY, explanation, "Explain this message");
}
