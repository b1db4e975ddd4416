// The Bundles tab of a queue: its bundles with their progress, or one bundle with the parts that hold it up.
import { call, may, when } from "./call.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { showFound } from "./find.js";
import { count, some, time } from "./format.js";
import { badge, button, empty, facts, filter, link, notice, PAGE_ROWS, pager, section, soft, table } from "./parts.js";
import { varied } from "./route.js";

const STATES = [[], ["open"], ["closed"], ["finished", "good"], ["cancelled"], ["abandoned", "warn"]];
const [OPEN, CLOSED, FINISHED, CANCELLED] = [1, 2, 3, 4];
const ON_DEAD_WAIT = 1;

const isHeldByDead = ({ state, dead, on_dead }) => state <= CLOSED && dead > 0 && on_dead === ON_DEAD_WAIT;
const stateBadges = (one) => [badge(...STATES[one.state]), isHeldByDead(one) && [" ", badge("held up", "bad")]];

/** The statistics of a queue count only its active bundles, so this asks whether it has any, in whatever state. */
export async function hasBundles(queue) {
  const none = when(["Unsupported", "QueueNotFound", "Frozen", "AccessDenied"], {});
  const { bundles = [] } = await call("bundle-list", { queue, limit: 1 }).catch(none);
  return bundles.length > 0;
}

/** A dead part that holds the final job back has not ended, so the bar is full only when nothing is left to do. */
function progress({ total, pending, dead, on_dead }) {
  const ended = total - pending - (on_dead === ON_DEAD_WAIT ? dead : 0);
  return [
    node("progress", { value: ended, max: total || 1, "aria-label": "Parts that have ended" }),
    `${count(ended)} of ${count(total)}`,
  ];
}

function cancelButton(queue, { bundle, state }) {
  const cancel = () =>
    ask({
      title: `Cancel the bundle ${bundle}?`,
      text: "Its final job is never sent, and its parts that wait or run are cancelled. Dead parts stay where they are.",
      action: "Cancel the bundle",
      danger: true,
      act: () => call("bundle-cancel", { queue, bundle }).then(() => `Cancelled the bundle ${bundle}.`),
    });
  return state !== FINISHED && state !== CANCELLED && may("schedule", queue) && button("Cancel", cancel, "danger");
}

function jobButton(queue, id) {
  return queue && may("receive", queue) ? button(id, () => showFound(queue, id), "text") : node("code", {}, id);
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
    cancelButton(queue, one),
    isHeldByDead(one) &&
      notice("bad", `The final job waits for ${some(one.dead, "dead part")}. Open one to retry or delete it.`),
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
    parts.length > 0 && partTable(parts),
    parts.length < one.pending + one.dead &&
      soft(`These are the first of ${some(one.pending + one.dead, "part")} that are pending or dead.`),
  );
}

async function allBundles(queue, after) {
  const { bundles: items = [], more } = await call("bundle-list", { queue, after, limit: PAGE_ROWS });
  const counted = (head, field) => [head, (one) => count(one[field]), "number"];
  return [
    table({
      label: "Bundles",
      items,
      key: "bundle",
      none: "There are no more bundles.",
      columns: [
        ["Bundle", ({ bundle }) => node("a", { href: varied({ bundle }) }, bundle), "long"],
        ["State", stateBadges, "half"],
        ["Progress", progress],
        counted("Succeeded", "succeeded"),
        counted("Pending", "pending"),
        counted("Dead", "dead"),
        counted("Removed", "removed"),
        ["Actions", (one) => cancelButton(queue, one)],
      ],
    }),
    pager(more && items.at(-1).bundle),
  ];
}

export async function bundles({ name: queue }, { after, bundle }) {
  return [
    node("div", { class: "row filters", id: "tools" }, filter("Whole name", "bundle")),
    await (bundle ? oneBundle(queue, bundle) : allBundles(queue, after)),
  ];
}
