// The Finished tab of a queue: the jobs in its history, newest first.
import { call } from "./call.js";
import { node } from "./dom.js";
import { showFound } from "./find.js";
import { count, errorLine, some, time } from "./format.js";
import { JOB_STATES, runTimeOf, stateBadge } from "./job.js";
import { button, choice, empty, filter, notice, PAGE_ROWS, pager, table } from "./parts.js";
import { address } from "./route.js";

const ENDINGS = { "": "all", ...Object.fromEntries(JOB_STATES.slice(4).map((state) => [state, state])) };

export async function finished({ name: queue, finished: kept, parked, attributes }, { after, before, key, state }) {
  const until = Date.parse(before) > 0 ? Date.parse(before) : undefined;
  const fields = { queue, key, state: ENDINGS[state] && state, before: until, cursor: after, limit: PAGE_ROWS };
  const { jobs = [], cursor } = await call("job-list", fields);
  const parkedJobs =
    parked > 0 &&
    (!state || state === "dead") &&
    notice(
      "warn",
      "Parked jobs are dead, but are still in the queue. See ",
      node("a", { href: address("queue", queue, { tab: "dead" }) }, some(parked, "parked job")),
      ".",
    );
  if (!kept) {
    return [
      parkedJobs,
      empty(
        attributes.keep_finished || attributes.retain_acked
          ? "No finished jobs are kept. A job appears here when it is done, dead, cancelled, expired or removed."
          : "This queue keeps no finished jobs. To keep their status, attempts and results, set keep_finished under Settings.",
      ),
    ];
  }
  const open = (job) => button(job.keys?.join(", ") || job.id, () => showFound(queue, job.id), "text");
  return [
    node(
      "div",
      { class: "row filters", id: "tools" },
      filter("Whole key", "key"),
      choice("State", "state", ENDINGS),
      filter("Ended before", "before", "datetime-local"),
    ),
    parkedJobs,
    table({
      label: "Finished jobs",
      items: jobs.map((job) => ({ ...job, row: `${job.id} ${job.ended_at}` })), // A job can end more than once.
      key: "row",
      none: cursor ? "No job matches so far. The next page continues the search." : "No more jobs match.",
      columns: [
        ["Key or id", open, "long"],
        ["State", stateBadge, "half"],
        ["Ended", ({ ended_at }) => time(ended_at), "half"],
        ["Attempts", ({ deliveries }) => count(deliveries), "number"],
        ["Run time", runTimeOf, "number"],
        jobs.some(({ consumer }) => consumer) && ["Worker", ({ consumer }) => consumer, "name half"],
        jobs.some(({ last_error }) => last_error) && ["Last error", ({ last_error }) => errorLine(last_error), "long"],
      ],
    }),
    pager(cursor),
  ];
}
