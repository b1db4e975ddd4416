// Change dead letters or waiting retries. `queue` is the queue in which they failed; `which` has entries, error_id or all.
import { call } from "./call.js";
import { count, some } from "./format.js";

const BATCH = 256;

/** Returns the sentence that reports the outcome. Throws it if nothing was changed. */
async function change(operation, verb, queue, which) {
  let [changed, skipped, why, cursor] = [0, 0];
  const entries = which.entries?.slice();
  do {
    const step = await call(operation, { queue, ...which, entries: entries?.splice(0, BATCH), cursor });
    changed += step.count ?? 0;
    skipped += step.skipped ?? 0;
    why = step.explanation ?? why;
    cursor = step.cursor;
  } while (cursor || entries?.length);
  if (!changed && !skipped) {
    throw new Error("No message matches any more, so nothing was changed.");
  }
  const outcome = `${verb} ${some(changed, "message")}.${skipped ? ` ${count(skipped)} skipped because ${why}` : ""}`;
  if (skipped && !changed) {
    throw new Error(outcome);
  }
  return outcome;
}

/** For .catch: below cluster level 4, say which older action does the job. */
const instead = (advice) => (error) => {
  throw error.status === "Unsupported" ? new Error(`This needs cluster level 4. Until then, ${advice}.`) : error;
};

export const retryFailed = (queue, which) =>
  change("failed-retry", "Retried", queue, which).catch(instead("use Redrive, or Retry on the Parked tab"));
export const deleteFailed = (queue, which) =>
  change("failed-delete", "Deleted", queue, which).catch(instead("delete messages one at a time, or use Purge"));

const VERBS = { retry: "Retrying", park: "Parked", delete: "Deleted" };
export const changeRetrying = (queue, kind, which) => change("retrying-change", VERBS[kind], queue, { ...which, kind });
