// Change dead letters or waiting retries. `queue` is the queue in which they failed. `which` has entries, error_id or
// all, or tag, key, group and since, which also narrow the last two.
import { call } from "./call.js";
import { count, some } from "./format.js";
import { Pace } from "./pace.js";

const BATCH = 256;
const STEP_ATTEMPTS = 5;
export const RATE = {
  name: "rate",
  label: "Messages per second",
  type: "number",
  hint: "Keep this dialog open until it is done. If you close it, the retry stops.",
};

async function change(operation, verb, queue, which) {
  const steps = [];
  const entries = which.entries?.slice();
  do {
    const cursor = steps.at(-1)?.cursor;
    steps.push(await call(operation, { queue, ...which, entries: entries?.splice(0, BATCH), cursor }));
  } while (steps.at(-1).cursor || entries?.length);
  return report(verb, steps);
}

async function entriesOf(list, queue, { all: _all, ...which }) {
  const ids = new Set(); // A retry that has just become due is listed twice.
  let cursor;
  do {
    const page = await call(list, { queue, ...which, cursor, limit: 1000 });
    for (const { id } of page.messages ?? []) {
      ids.add(id);
    }
    cursor = page.cursor;
  } while (cursor);
  return [...ids].map((id) => ({ id }));
}

/** A step outlasts a failover. A message that has meanwhile been retried in another way does not count as skipped. */
async function retryStep(operation, fields) {
  for (let attempts = 1; ; attempts++) {
    try {
      const { count: changed = 0, skipped = 0, missing = 0, explanation } = await call(operation, fields);
      const lost = attempts > 1 ? missing : 0; // The attempt without a response has retried those.
      return { count: changed + lost, skipped: skipped - missing, explanation: skipped > missing && explanation };
    } catch (error) {
      if (![0, 503, 504].includes(error.http) || attempts === STEP_ATTEMPTS) {
        throw error;
      }
    }
  }
}

/** All are listed first, so that a message that fails again is not retried twice. `progress` is that of a dialog. */
export async function retryAtRate(queue, which, { rate, retrying, progress }) {
  if (!(rate > 0)) {
    throw new Error("The number of messages per second must be above 0.");
  }
  const entries = which.entries ?? (await entriesOf(retrying ? "retrying-list" : "failed-list", queue, which));
  const [operation, kind] = retrying ? ["retrying-change", "retry"] : ["failed-retry"];
  const [steps, pace] = [[], new Pace(rate)];
  for (let at = 0; at < entries.length; ) {
    const size = await pace.wait(BATCH);
    if (!progress(at, entries.length)) {
      return `${at > 0 ? report("Retried", steps) : ""} The retry has stopped with ${count(entries.length - at)} left.`;
    }
    steps.push(await retryStep(operation, { queue, kind, entries: entries.slice(at, at + size) }));
    pace.count(steps.at(-1).count);
    at += size;
  }
  return report("Retried", steps);
}

/** Returns the sentence that sums up these responses. Throws it if nothing was changed. */
function report(verb, steps) {
  const sum = (field) => steps.reduce((total, step) => total + (step[field] ?? 0), 0);
  const [changed, skipped] = [sum("count"), sum("skipped")];
  const why = steps.findLast((step) => step.explanation)?.explanation;
  if (!changed && !skipped) {
    throw new Error("No message matches any more, so nothing was changed.");
  }
  const outcome = `${verb} ${some(changed, "message")}.${skipped ? ` ${count(skipped)} skipped because ${why}` : ""}`;
  if (skipped && !changed) {
    throw new Error(outcome);
  }
  return outcome;
}

export const retryFailed = (queue, which) => change("failed-retry", "Retried", queue, which);
export const deleteFailed = (queue, which) => change("failed-delete", "Deleted", queue, which);

const VERBS = { retry: "Retrying", park: "Parked", delete: "Deleted" };
export const changeRetrying = (queue, kind, which) => change("retrying-change", VERBS[kind], queue, { ...which, kind });

/** Retry the dead parts of a bundle. The walk goes by their ids, so a part that dies again is not met twice. */
export async function retryParts(queue, bundle) {
  const steps = [];
  for (let dead_after = "0".repeat(32); dead_after; ) {
    const { parts = [] } = await call("bundle-show", { queue, bundle, dead_after, limit: BATCH });
    for (const source of new Set(parts.map((part) => part.died_in))) {
      const entries = parts.filter((part) => part.died_in === source).map(({ id }) => ({ id }));
      steps.push(
        source
          ? await call("failed-retry", { queue: source, entries })
          : { skipped: entries.length, explanation: "its queue is frozen" },
      );
    }
    dead_after = parts.length === BATCH && parts.at(-1).id !== dead_after && parts.at(-1).id;
  }
  return report("Retried", steps);
}
