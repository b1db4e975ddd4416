// Change dead letters or waiting retries. `queue` is the queue in which they failed; `which` has entries, error_id or all.
import { call } from "./call.js";
import { count, some } from "./format.js";

const BATCH = 256;

async function change(operation, verb, queue, which) {
  const steps = [];
  const entries = which.entries?.slice();
  do {
    const cursor = steps.at(-1)?.cursor;
    steps.push(await call(operation, { queue, ...which, entries: entries?.splice(0, BATCH), cursor }));
  } while (steps.at(-1).cursor || entries?.length);
  return report(verb, steps);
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
          : { skipped: entries.length, explanation: "its queue is frozen, or the leader is too old to name it" },
      );
    }
    dead_after = parts.length === BATCH && parts.at(-1).id !== dead_after && parts.at(-1).id;
  }
  return report("Retried", steps);
}
