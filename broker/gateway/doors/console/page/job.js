// What became of a job: its state, attempts, progress and result.
import { call, when } from "./call.js";
import { node, patch } from "./dom.js";
import { count, errorLine, indented, some, span, time } from "./format.js";
import { badge, facts, link, soft } from "./parts.js";

export const JOB_STATES = [
  "unknown",
  "waiting",
  "running",
  "retrying",
  "dead",
  "done",
  "cancelled",
  "expired",
  "removed",
];
const KINDS = { retrying: "warn", dead: "bad", done: "good", expired: "warn" };
const OUTCOMES = ["", "done", "failed", "timed out", "released", "cancelled"];
const REASONS = {
  max_failures: "it reached max_failures",
  max_crashes: "it kept crashing its worker",
  max_deliveries: "it reached max_deliveries",
  rejected: "a worker rejected it",
  expired: "it expired",
  displaced: "its queue was full",
  parked: "it is parked",
  purged: "its queue was purged",
  deleted: "it was deleted as a dead letter",
  moved: "a redrive moved it",
  failed: "it failed, and its worker discarded it",
  skipped: "its worker did not finish it",
  continued: "its worker sent it again as a new message",
  unreported: "its worker acked it without reporting an outcome",
  bundle: "its bundle ended without a final job",
};
const FOLLOW_MS = 1000;

export const stateOf = ({ state = 0 }) => JOB_STATES[state];
export const hasEnded = ({ state }) => !state || state >= JOB_STATES.indexOf("dead");
export const stateBadge = (job) => badge(stateOf(job), KINDS[stateOf(job)]);
const durationOf = ({ started_at, ended_at }) => started_at && ended_at && span(ended_at - started_at);
/** Of the last attempt. Only a job that is done has surely ended with that attempt: others may have waited since. */
export const runTimeOf = (job) => durationOf(job.attempts?.at(-1) ?? (stateOf(job) === "done" ? job : {}));
const textOf = (job, field) => (job[`${field}_base64`] ? `base64: ${job[`${field}_base64`]}` : job[field]);

/** The status of a job. Nothing if it is unknown. */
export async function statusOf(queue, by) {
  const { job } = await call("job-status", { queue, ...by }).catch(when(["AccessDenied"], {}));
  return job?.state || job?.reason ? job : undefined;
}

export const block = (title, text, kind) =>
  node("div", {}, node("h3", {}, title), node("pre", { tabindex: "0", class: kind }, text));

function summary(job) {
  const worker = job.consumer && ` by ${job.consumer}`;
  const attempts = job.deliveries && ` after ${some(job.deliveries, "attempt")}`;
  const open = {
    waiting: job.due
      ? ["Due at ", time(job.due)]
      : job.reason === "bundle"
        ? "It waits for the parts of its bundle"
        : "Ready for a worker",
    running: [`Attempt ${count(job.deliveries)}`, worker, job.started_at && [", since ", time(job.started_at)]],
    retrying: [some(job.failures, "failed attempt"), job.due && ["; the next one is at ", time(job.due)]],
  };
  return (
    open[stateOf(job)] ?? [
      "Ended",
      job.ended_at && [" at ", time(job.ended_at)],
      attempts,
      job.reason && `, because ${REASONS[job.reason] ?? job.reason}`,
      job.moved_to && [". It went to ", link("queue", job.moved_to)],
    ]
  );
}

function attemptList({ attempts = [], deliveries = 0, state }) {
  const ended = deliveries - (JOB_STATES[state] === "running" ? 1 : 0);
  const line = (attempt) => {
    const error = textOf(attempt, "last_error");
    return node(
      "li",
      {},
      time(attempt.started_at),
      node(
        "div",
        {},
        node("b", {}, OUTCOMES[attempt.outcome]),
        ` after ${durationOf(attempt) || span(0)}`,
        attempt.consumer && ` on ${attempt.consumer}`,
        error && error === errorLine(error) && `: ${error}`,
        error &&
          error !== errorLine(error) &&
          node("details", {}, node("summary", {}, errorLine(error)), node("pre", { tabindex: "0" }, error)),
      ),
    );
  };
  return (
    attempts.length > 0 &&
    node(
      "div",
      { "data-key": `attempts ${attempts.at(-1).ended_at}` },
      node("h3", {}, ended > attempts.length ? `The last ${attempts.length} attempts` : "Attempts"),
      node("ol", { class: "life attempts" }, attempts.map(line)),
    )
  );
}

/** The state of a job in a sentence, then its progress, checkpoint, result and attempts. */
export function statusParts(job) {
  const [progress, checkpoint, result] = ["progress", "checkpoint", "result"].map((field) => textOf(job, field));
  return [
    node("p", { class: "job-state" }, stateBadge(job), " ", summary(job), "."),
    progress && block("Progress", progress, "progress"),
    checkpoint && block("Checkpoint", checkpoint),
    result !== undefined && block("Result", indented(result) || "(empty)", "result"),
    attemptList(job),
  ];
}

/** An element with the status of a job, which follows it for as long as its dialog is open, and calls `onChange`. */
export function followedStatus(queue, job, onChange) {
  const element = node("div", { class: "job" }, statusParts(job));
  const follow = (shown) =>
    hasEnded(shown) ||
    setTimeout(async () => {
      if (element.closest("dialog[open]")) {
        const now = document.hidden ? shown : await statusOf(queue, { id: job.id }).catch(() => shown);
        if (JSON.stringify(now) !== JSON.stringify(shown)) {
          patch(element, now ? statusParts(now) : soft("The job has left the queue, which keeps no history."));
          onChange(now, shown);
        }
        now && follow(now);
      }
    }, FOLLOW_MS);
  follow(job);
  return element;
}

/** A job whose message is gone. */
export const describeFinished = (job, queue) =>
  node(
    "article",
    {},
    node("div", { class: "job" }, statusParts(job)),
    !job.attempts && job.last_error && block("Last error", job.last_error, "error"),
    facts({
      Queue: link("queue", queue),
      Id: node("code", {}, job.id),
      Keys: job.keys?.join(", "),
      Sent: time(job.sent_at),
      Worker: job.consumer,
      "Kept until": time(job.kept_until),
    }),
    soft(
      job.kept_until
        ? "The queue has kept this job's status, but not its body."
        : "To keep the times, attempts and results of finished jobs, set keep_finished under Settings.",
    ),
  );
