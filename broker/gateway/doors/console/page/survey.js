// Dead letters and waiting messages of all queues. The nodes keep no totals of dead letters, so every queue is read.
import { call, gradually, queueNow, visible, when } from "./call.js";

const LIST_ROWS = 500;
const REST_MS = 20000; // between two surveys in the background

export const deadOf = ({ dead = 0 }) => dead;
/** The results of Celery and Django are scheduled messages that expire when they are due. */
export const holdsResults = ({ name }) => /results\/(celery|django)$/.test(name);
export const resultsOf = (queue) => (holdsResults(queue) ? (queue.scheduled ?? 0) : 0);
export const delayedOf = (queue) => (queue.scheduled ?? 0) - resultsOf(queue);
/** Ready messages, without the dead letters of other queues, and the copies that a new RocketMQ topic keeps. */
export const backlogOf = ({ name, ready = 0, dead_held = 0 }) =>
  holdsResults({ name }) || /:\.new$/.test(name) ? 0 : Math.max(0, ready - dead_held);

let long; // {queues, at, due} once the queues have not fitted into one response

async function list(prefix, pages) {
  const responses = [];
  do {
    const after = responses.at(-1)?.queue_infos.at(-1).name;
    responses.push(await call("queue-list", { prefix, after, limit: LIST_ROWS }));
  } while (responses.at(-1).more && responses.length < pages);
  return { queue_infos: responses.flatMap(({ queue_infos = [] }) => queue_infos), more: responses.at(-1).more };
}

const read = (pages) =>
  visible(
    "queue_infos",
    (prefix) => list(prefix, pages),
    (queue) => call("queue-show", { queue }),
  );

async function readInBackground() {
  const began = Date.now();
  long.due = Infinity;
  const { items } = await read(Infinity).catch(() => ({})); // the page's own calls report errors
  Object.assign(long, items && { queues: items, at: began });
  long.due = Date.now() + REST_MS;
}

/** Every queue that the user may see. Many queues are read in the background: the result is older, or undefined. */
export async function survey() {
  if (!long) {
    const { items, more } = await read(1);
    if (!more) {
      return items;
    }
    long ??= { due: 0 };
  }
  if (Date.now() >= long.due) {
    readInBackground();
  }
  return long.queues;
}

/** When the last background survey began. */
export const surveyedAt = () => long?.at;

/** A few queues of a survey with their current figures, from which rates can be computed. */
export const current = async (queues) =>
  long ? (await gradually(queues, ({ name }) => queueNow(name).catch(when(["QueueNotFound"], [])))).flat() : queues;

// The user has changed something.
addEventListener("refresh", () => {
  if (long?.due < Infinity) {
    long.due = 0;
  }
});

/** The queues for which `score` is above 0, highest first. */
export const ranked = (queues, score) => queues.filter(score).sort((a, b) => score(b) - score(a));
