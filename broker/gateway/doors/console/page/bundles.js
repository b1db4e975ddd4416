// Bundles: the stuck ones on the first page, a queue's list, and one bundle with the parts that hold it up.
import { call, gradually, may, when } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { showFound } from "./find.js";
import { count, errorLine, some, time } from "./format.js";
import { stateOf, statusOf } from "./job.js";
import { badge, button, empty, facts, filter, link, notice, PAGE_ROWS, pager, section, soft, table } from "./parts.js";
import { retryParts } from "./retry.js";
import { address } from "./route.js";

const STATES = ["", "open", "closed", "finished", "cancelled", "abandoned"];
const [OPEN, CLOSED, FINISHED, CANCELLED, ABANDONED] = [1, 2, 3, 4, 5];
const FIRST_PAGE_ROWS = 5;
const UNREADABLE = ["QueueNotFound", "NotFound", "Frozen", "AccessDenied"];

/** Green means that every part and the final job have succeeded. */
function stateBadges(one) {
  if (one.state !== FINISHED) {
    return [badge(STATES[one.state]), one.stuck && [" ", badge("stuck", "bad")]];
  }
  const outcome = stateOf({ state: one.job_state });
  const missing = one.total - one.succeeded;
  const hasFailed = !["unknown", "waiting", "running", "retrying", "done"].includes(outcome);
  return [
    outcome === "done" && !missing ? badge("done", "good") : badge("finished"),
    missing > 0 && [" ", badge(`without ${some(missing, "part")}`, "warn")],
    one.final_id &&
      !["done", "unknown"].includes(outcome) && [" ", badge(`final job ${outcome}`, hasFailed ? "bad" : "")],
  ];
}

function whyStuck(one) {
  if (one.state === ABANDONED) {
    return "It was not closed in time, so it has no final job. Cancel it, and send its work under a new name.";
  }
  const removed = one.require_success ? one.removed : 0;
  return [
    one.dead > 0 && `The final job waits for ${some(one.dead, "dead part")}. `,
    removed > 0 && `Every part must succeed, but ${count(removed)} ${removed === 1 ? "was" : "were"} removed`,
    removed > 0 && (one.duplicates ? `, ${count(one.duplicates)} for having the dedup id of another message.` : "."),
  ];
}

/** The statistics of a queue count only its active bundles, so this asks whether it has any, in whatever state. */
export async function hasBundles(queue) {
  const { bundles = [] } = await call("bundle-list", { queue, limit: 1 }).catch(when(UNREADABLE, {}));
  return bundles.length > 0;
}

const progress = ({ total, succeeded }) => [
  node("progress", { value: succeeded, max: total || 1, "aria-label": "Parts that have succeeded" }),
  `${count(succeeded)} of ${count(total)}`,
];

function retryButton(queue, { bundle, state, dead }) {
  const retry = () =>
    ask({
      title: `Retry ${some(dead, "dead part")} of ${bundle}?`,
      text: "Each becomes ready in the queue in which it has failed. Repair the cause of the errors first.",
      action: "Retry all",
      act: (_, progress) => retryParts(queue, bundle, { total: dead, progress }),
    });
  return dead > 0 && state !== CANCELLED && may("manage") && button("Retry all", retry, "primary");
}

function releaseButton(queue, one) {
  const { bundle, state, dead, removed } = one;
  const release = () =>
    ask({
      title: `Release the final job of ${bundle}?`,
      text: `It runs now, although ${some(dead + removed, "part")} did not succeed.`,
      action: "Release the final job",
      danger: true,
      act: () => call("bundle-release", { queue, bundle }).then(() => `Released the final job of ${bundle}.`),
    });
  return state === CLOSED && one.stuck && !one.pending && may("schedule", queue) && button("Release", release);
}

function cancelButton(queue, { bundle, state }) {
  const cancel = () =>
    ask({
      title: `Cancel the bundle ${bundle}?`,
      text: "Its final job is never sent, and its parts are cancelled, also the dead ones.",
      action: "Cancel the bundle",
      danger: true,
      act: () => call("bundle-cancel", { queue, bundle }).then(() => `Cancelled the bundle ${bundle}.`),
    });
  return state !== FINISHED && state !== CANCELLED && may("schedule", queue) && button("Cancel", cancel, "danger");
}

function jobButton(queue, id) {
  return queue && may("view", queue) ? button(id, () => showFound(queue, id), "text") : node("code", {}, id);
}

/** The error is read from the part's own queue, which the user may not be allowed to see. */
async function withError(part) {
  const { id, died_in: queue } = part;
  const job = queue && may("view", queue) && (await statusOf(queue, { id }).catch(when(UNREADABLE)));
  return { ...part, error: job && errorLine(job.last_error || job.reason || "") };
}

const partTable = (parts) =>
  table({
    label: "Parts that have not ended",
    items: parts,
    key: "id",
    columns: [
      ["Part", ({ queue, id }) => jobButton(queue, id), "long"],
      ["State", ({ is_dead }) => (is_dead ? badge("dead", "bad") : badge("pending")), "half"],
      ["Queue", ({ queue }) => (queue ? link("queue", queue) : "frozen or deleted"), "half"],
      parts.some(({ error }) => error) && ["Last error", ({ error }) => error, "long"],
    ],
  });

async function oneBundle(queue, bundle) {
  const unknown = when(["NotFound", "InvalidArgument", "TooLarge"], {});
  const { bundle_info: one, parts = [] } = await call("bundle-show", { queue, bundle, limit: PAGE_ROWS }).catch(
    unknown,
  );
  if (!one) {
    return empty("This queue has no bundle of that name. A bundle that has ended is kept for at least a day.");
  }
  return section(
    bundle,
    [retryButton(queue, one), releaseButton(queue, one), cancelButton(queue, one)],
    one.stuck && notice("bad", whyStuck(one)),
    node(
      "div",
      { class: "panel" },
      facts({
        State: stateBadges(one),
        Progress: progress(one),
        Parts: ["succeeded", "pending", "dead", "removed"].map((name) => `${count(one[name])} ${name}`).join(", "),
        Opened: time(one.created_at),
        "Must be closed by": one.state === OPEN && time(one.expires_at),
        Closed: time(one.closed_at),
        Ended: time(one.ended_at),
        "Final job": one.final_id && jobButton(queue, one.final_id),
      }),
    ),
    parts.length > 0 && partTable(await gradually(parts, withError)),
    parts.length < one.pending + one.dead &&
      soft(`These are the first of ${some(one.pending + one.dead, "part")} that are pending or dead.`),
  );
}

const bundleLink = (queue, bundle) => node("a", { href: address("queue", queue, { tab: "bundles", bundle }) }, bundle);

async function listStuck(queue, limit) {
  const { bundles = [] } = await call("bundle-list", { queue, stuck: true, limit }).catch(when(UNREADABLE, {}));
  return bundles.map((one) => ({ ...one, queue, row: `${queue} ${one.bundle}` }));
}

async function withFirstError(one) {
  const fields = { queue: one.queue, bundle: one.bundle, limit: 1 };
  const { parts = [] } = one.dead > 0 ? await call("bundle-show", fields).catch(when(UNREADABLE, {})) : {};
  return { ...one, error: parts[0] && (await withError(parts[0])).error };
}

/** A section of the first page, for the queues that have stuck bundles. */
export async function stuckBundles(queues) {
  const readable = queues.filter(({ name }) => may("view", name) || may("send", name));
  const lists = await gradually(readable.slice(0, FIRST_PAGE_ROWS), ({ name }) => listStuck(name, FIRST_PAGE_ROWS));
  const items = await gradually(lists.flat(), withFirstError);
  const total = readable.reduce((sum, queue) => sum + queue.stuck_bundles, 0);
  return (
    items.length > 0 &&
    section(
      "Stuck bundles",
      total > items.length && soft(`The first ${items.length} of ${count(total)}`),
      table({
        label: "Stuck bundles",
        items,
        key: "row",
        columns: [
          ["Bundle", ({ queue, bundle }) => bundleLink(queue, bundle), "long"],
          ["Queue", ({ queue }) => link("queue", queue, { tab: "bundles" }), "half"],
          ["Progress", progress],
          ["Cause", (one) => [whyStuck(one), one.error && node("div", { class: "bad" }, one.error)], "long"],
          ["Actions", (one) => retryButton(one.queue, one)],
        ],
      }),
    )
  );
}

/** The first page begins with the stuck bundles. The others follow by name. */
async function allBundles(queue, after) {
  const [stuck, { bundles: byName = [], more }] = await Promise.all([
    after ? [] : listStuck(queue, PAGE_ROWS),
    call("bundle-list", { queue, after, limit: PAGE_ROWS }),
  ]);
  const items = [...stuck, ...byName.filter(({ bundle }) => !stuck.some((one) => one.bundle === bundle))];
  const counted = (head, field) => [head, (one) => count(one[field]), "number"];
  return [
    table({
      label: "Bundles",
      items,
      key: "bundle",
      none: "There are no more bundles.",
      columns: [
        ["Bundle", ({ bundle }) => bundleLink(queue, bundle), "long"],
        ["State", stateBadges, "half"],
        ["Progress", progress],
        ["Opened", ({ created_at }) => time(created_at), "half"],
        counted("Pending", "pending"),
        counted("Dead", "dead"),
        counted("Removed", "removed"),
        ["Actions", (one) => [retryButton(queue, one), cancelButton(queue, one)]],
      ],
    }),
    pager(more && byName.at(-1).bundle),
  ];
}

export async function bundles({ name: queue }, { after, bundle }) {
  return [
    node("div", { class: "row filters", id: "tools" }, filter("Whole name", "bundle")),
    await (bundle ? oneBundle(queue, bundle) : allBundles(queue, after)),
  ];
}
