// Change dead letters or waiting retries. `queue` is the queue in which they failed. `which` has entries, error_id or
// all, or tag, key, group and since, which also narrow the last two.
import { bulk, outcomeOf } from "./bulk.js";
import { call } from "./call.js";
import { count } from "./format.js";
import { Pace } from "./pace.js";

const BATCH = 256;
const STEP_ATTEMPTS = 5;
export const RATE = {
  name: "rate",
  label: "Messages per second",
  type: "number",
  hint: "Keep this dialog open until it is done. If you close it, the retry stops.",
};

/** `options` has the `total` and the `progress` of a bulk change. */
function change(operation, verb, queue, which, options) {
  const entries = which.entries?.slice();
  return bulk({ verb, total: entries?.length, report, ...options }, async (step) => {
    let cursor;
    do {
      ({ cursor } = await step(() => call(operation, { queue, ...which, entries: entries?.splice(0, BATCH), cursor })));
    } while (cursor || entries?.length);
  });
}

async function entriesOf(list, queue, { all: _all, ...which }) {
  const ids = new Set(); // A retry that has just become due is listed twice.
  let cursor;
  do {
    const page = await call(list, { queue, ...which, cursor, limit: 1000, only_ids: true });
    for (const { id } of page.entries ?? page.messages ?? []) {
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
  const pace = new Pace(rate);
  if (!progress(0, entries.length)) {
    return "The retry has stopped before it began, because its dialog was closed.";
  }
  return bulk({ verb: "Retried", name: "retry", total: entries.length, progress, report }, async (step) => {
    for (let at = 0; at < entries.length;) {
      const size = await pace.wait(BATCH);
      const response = await step(() => retryStep(operation, { queue, kind, entries: entries.slice(at, at + size) }));
      pace.count(response.count);
      at += size;
    }
  });
}

/** Returns the sentence that sums up a bulk change. Throws it if nothing was changed. */
function report(tally) {
  const { changed, skipped, why } = tally;
  if (!changed && !skipped) {
    throw new Error("No message matches any more, so nothing was changed.");
  }
  const outcome = `${outcomeOf(tally)}${skipped ? ` ${count(skipped)} skipped because ${why}` : ""}`;
  if (!changed) {
    throw new Error(outcome);
  }
  return outcome;
}

export const retryFailed = (queue, which, options) => change("failed-retry", "Retried", queue, which, options);
export const deleteFailed = (queue, which, options) => change("failed-delete", "Deleted", queue, which, options);

const VERBS = { retry: "Retrying", park: "Parked", delete: "Deleted" };
export const changeRetrying = (queue, kind, which, options) =>
  change("retrying-change", VERBS[kind], queue, { ...which, kind }, options);

/** Retry the dead parts of a bundle. The walk goes by their ids, so a part that dies again is not met twice. */
async function retryEachPart(queue, bundle, step) {
  for (let dead_after = "0".repeat(32); dead_after;) {
    const { parts = [] } = await call("bundle-show", { queue, bundle, dead_after, limit: BATCH });
    for (const source of new Set(parts.map((part) => part.died_in))) {
      const entries = parts.filter((part) => part.died_in === source).map(({ id }) => ({ id }));
      await step(() =>
        source
          ? call("failed-retry", { queue: source, entries })
          : { skipped: entries.length, explanation: "its queue is frozen" },
      );
    }
    dead_after = parts.length === BATCH && parts.at(-1).id !== dead_after && parts.at(-1).id;
  }
}

export const retryParts = (queue, bundle, options) =>
  bulk({ verb: "Retried", report, ...options }, (step) => retryEachPart(queue, bundle, step));
