// Look up a job in any state by id or key, and say why a message is not delivered.
import { call, gradually, may, queueNow, when } from "./call.js";
import { ask, showMessage } from "./dialog.js";
import { some } from "./format.js";
import { describeFinished, hasEnded, statusOf } from "./job.js";
import { describeKept, searchHistory } from "./kept.js";
import { changes, describe, explained, homeOf, lastMove, STATES, WHY } from "./message.js";
import { link, notice, PAGE_ROWS, row, soft } from "./parts.js";
import { go, here } from "./route.js";
import { pageOf, taskOf } from "./tasks.js";
import { errorText, explanationText } from "./wording.js";

const DEAD_LETTERED = 3; // as `gone`
const FINISHED_SHOWN = 10;
const FOLLOWED = 10; // The status is shown for this many messages of a key.
const UNREADABLE = ["MessageNotFound", "QueueNotFound", "Frozen"];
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
    return next && hops > 0 && may("view", next) ? lookUp(next, by, hops - 1) : { gone: error.gone };
  }
}

/** The dead letters of `queue` that have this key, in its present and its former dead-letter queue. */
async function lookUpDead(queue, key) {
  const { attributes, former_dead_letter } = await queueNow(queue);
  const holders = [attributes.dead_letter, former_dead_letter].filter((name) => name && may("view", name));
  const lookIn = async (holder) => {
    const { messages = [], cursor } = await call("get", { queue: holder, key, limit: PAGE_ROWS }).catch(
      when(UNREADABLE, {}),
    );
    const own = messages.filter((message) => lastMove(message, holder)?.queue === queue);
    return { held: own.map((message) => ({ message, holder })), cursor };
  };
  const pages = await Promise.all(holders.map(lookIn));
  return { held: pages.flatMap(({ held }) => held), isPartial: pages.some(({ cursor }) => cursor) };
}

function allOfKey({ queue, messages, cursor }, key) {
  const scheduled = messages.filter(({ state }) => STATES[state - 1] === "scheduled").length;
  const { fire, move, cancel } = changes(
    { queue, key },
    `${cursor ? "at least " : ""}${some(scheduled, "scheduled message")} with the key ${key}`,
  );
  return scheduled > 1 && may("schedule", queue) && row("All scheduled messages:", fire, move, cancel());
}

/** The latest jobs that have ended, each once. By id, a job is also known for some minutes without a history. */
async function lookUpFinished(queue, by) {
  if (by.id) {
    return { jobs: [await statusOf(queue, by)].filter((job) => job && hasEnded(job)) };
  }
  const { jobs = [], cursor } = await call("job-list", { queue, ...by, limit: FINISHED_SHOWN });
  return { jobs: jobs.filter(({ id }, i) => jobs.findIndex((job) => job.id === id) === i), more: Boolean(cursor) };
}

/** `held` has the messages that are still stored, each with the queue that holds it. */
async function lookUpAll(queue, by) {
  const [found, dead, { jobs, more }] = await Promise.all([
    lookUp(queue, by),
    by.key ? lookUpDead(queue, by.key) : { held: [] },
    lookUpFinished(queue, by),
  ]);
  const { messages = [] } = found;
  const all = [...messages.map((message) => ({ message, holder: found.queue })), ...dead.held];
  const held = new Map(all.map((one) => [one.message.id, one]));
  const isPartial = Boolean(found.cursor || dead.isPartial);
  return {
    ...found,
    by,
    messages,
    held: [...held.values()],
    isPartial,
    more,
    jobs: jobs.filter(({ id }) => !held.has(id)),
  };
}

/** A finished job has a body if it is kept for replay, or if it is a dead letter. */
async function finishedArticle(queue, job) {
  const holder = job.moved_to ?? queue;
  const { messages } = await call("get", { queue: holder, id: job.id, include_acked: true }).catch(() => ({}));
  return messages ? describe(messages[0], holder, undefined, job) : describeFinished(job, queue);
}

async function liveArticle(message, queue, withStatus) {
  return describe(
    message,
    queue,
    undefined,
    withStatus && (await statusOf(homeOf(message, queue), { id: message.id })),
  );
}

/** The message that the search of an explanation has found, by a producer's id or in the topic. */
async function searchedArticles(queue, { reason, id, moved_to }) {
  if (["in_history", "group_behind", "topic_timer"].includes(reason)) {
    const topic = queue.slice(0, queue.lastIndexOf(":"));
    const { messages } = await searchHistory({ topic, queue, producer_id: id }).catch(() => ({}));
    return (messages ?? []).map((message) => describeKept(message, reason === "in_history" ? [queue] : []));
  }
  const holder = moved_to ?? queue;
  const { messages = [] } = await call("get", { queue: holder, id, include_acked: true }).catch(() => ({}));
  return messages.map((message) => describe(message, holder));
}

/** `text` is a key or an id; a key wins. Throws the explanation if nothing is known of it. */
export async function showFound(queue, text, progress) {
  const key = text.trim();
  const url = location.href;
  const id = /^\d{1,19}$/.test(key) ? BigInt(key).toString(16).padStart(32, "0") : key;
  const byKey = await lookUpAll(queue, { key });
  const isKey = byKey.held.length + byKey.jobs.length > 0 || byKey.gone || !/^[0-9a-f]{32}$/i.test(id);
  const found = isKey ? byKey : await lookUpAll(queue, { id });
  const { held, jobs } = found;
  const first = held.length > 1 ? { id: held[0].message.id } : found.by;
  const [why, live, finished] = await Promise.all([
    held.length > 0 || jobs.length === 0 ? explained(queue, first, progress) : {},
    gradually(held, (one) => liveArticle(one.message, one.holder, held.indexOf(one) < FOLLOWED)),
    gradually(jobs, (job) => finishedArticle(queue, job)),
  ]);
  const { explanation } = why;
  if (live.length + finished.length === 0 && why.id) {
    live.push(...(await searchedArticles(queue, why)));
  }
  if (location.href !== url || why.cursor) {
    return;
  }
  if (live.length + finished.length === 0) {
    throw Object.assign(new Error(explanation ?? NOT_FOUND), { unknown: isKey });
  }
  showMessage(
    queue,
    key,
    some(live.length + finished.length, "message"),
    explanation && notice("why", live.length > 1 && "First message: ", explanation),
    found.isPartial && soft("More messages have this key. These are the oldest."),
    allOfKey(found, key),
    live,
    finished,
    found.more &&
      soft("Older jobs with this key are under Finished in ", link("queue", queue, { tab: "finished", key })),
  );
}

/** Opens the message that the URL names, if it names one. */
export function showLinked() {
  const { name, view } = here();
  const queue = view.in ?? name;
  if (view.message) {
    showFound(queue, view.message).catch((error) => {
      if (here().view.message === view.message) {
        showMessage(queue, view.message, "Message", notice("bad", errorText(error)));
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
    act: ({ what }, progress) =>
      showFound(queue, what, progress).catch((error) => showTasks(queue, what.trim(), error)),
  });
}

export const find = (queue) =>
  askForMessage(queue, `Find a message in ${queue}`, "This also finds a finished job, if the queue keeps it.", "Find");

export async function explainQueue(queue) {
  const { explanation } = await call("explain", { queue });
  askForMessage(queue, WHY, explanationText(explanation), "Explain this message");
}
