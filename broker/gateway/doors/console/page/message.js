// One message: its content, its history, and what can be done with it.
import { bulk, inSteps, outcomeOf } from "./bulk.js";
import { call, exactText, may } from "./call.js";
import { DELAY, DELIVER_AT, PRIORITY } from "./compose.js";
import { ask, showMessage } from "./dialog.js";
import { download, node, patch } from "./dom.js";
import { bytes, count, errorLine, indented, some, time } from "./format.js";
import { block, followedStatus, statusOf } from "./job.js";
import { badge, button, facts, link, notice, row, soft } from "./parts.js";
import { deleteFailed, retryFailed } from "./retry.js";
import { producerIdOf, withoutNote } from "./rocketmq.js";
import { address } from "./route.js";
import { callOf } from "./tasks.js";
import { explanationText } from "./wording.js";

export const STATES = ["ready", "leased", "scheduled", "parked", "acked"]; // the protocol counts them from 1
export const WHY = "Why is it not delivered?";
const REASONS = { max_failures: "reached max_failures", max_crashes: "reached max_crashes" };
const SHOWN_CHARACTERS = 50000;

const cut = (text, limit) => (text.length > limit ? `${text.slice(0, limit)}…` : text);
const bodyOf = ({ body, body_base64 }) => (body_base64 ? `base64: ${body_base64}` : body || "(empty)");
export const excerpt = (message, limit) => cut(callOf(message) || bodyOf(message), limit);

const groupOf = ({ group, group_base64 }) => (group_base64 ? `base64: ${group_base64}` : group);

const tagOf = ({ tag, tag_base64 }) => (tag_base64 ? `base64: ${tag_base64}` : tag);

/** The columns Tag, Key and Group of a table, if any of its messages has one. */
export const keyColumns = (messages) => [
  messages.some(tagOf) && ["Tag", tagOf, "name half"],
  messages.some(({ keys }) => keys?.length) && ["Key", ({ keys }) => keys?.join(", "), "name half"],
  messages.some(groupOf) && ["Group", groupOf, "name half"],
];

/** The move that brought a dead letter into `queue`; nothing if the message has been redriven since. */
export function lastMove({ dead_letters, redriven_at = 0 }, queue) {
  const move = dead_letters?.at(-1);
  return move && move.queue !== queue && redriven_at < move.dead_lettered_at ? move : undefined;
}

export function errorOf(message) {
  const move = lastMove(message, message.queue);
  return message.last_error || move?.last_error || (move && (REASONS[move.reason] ?? move.reason));
}

const crashesOf = (message) => message.crashes ?? lastMove(message, message.queue)?.crashes;

/** The last error of a message in one line. */
export function errorName(message) {
  const crashes = crashesOf(message);
  return errorLine(errorOf(message)) + (crashes ? `: the job crashed its worker ${some(crashes, "time")}` : "");
}

/** The cluster's response to EXPLAIN, after as many steps of a search as it needs. */
export async function explained(queue, by, progress) {
  const url = location.href;
  let step = {};
  let searched = 0;
  do {
    step = await call("explain", { queue, ...by, cursor: step.cursor });
    searched += step.searched ?? 0;
  } while (step.cursor && (progress ? progress(searched) : location.href === url));
  return { ...step, explanation: explanationText(step.explanation) };
}

const whyNotDelivered = async (queue, by) => (await explained(queue, by)).explanation;

/** The queue that knows the story of a message in `queue`: for a dead letter, the one in which it failed. */
export function homeOf(message, queue) {
  const source = lastMove(message, queue)?.queue;
  return source && may("view", source) ? source : queue;
}

/** The explanation of a message, with a heading if it waits. That of a finished job would only repeat its status. */
export function whyParts({ state }, explanation) {
  const name = STATES[state - 1];
  return explanation && name !== "acked" ? [name !== "leased" && node("b", {}, `${WHY} `), explanation] : [];
}

/** Opens the message. The explanation arrives later, below the buttons, so that they do not move. */
export const bodyButton = (message, queue) =>
  button(
    excerpt(message, 100),
    async () => {
      const [home, url, why] = [homeOf(message, queue), location.href, notice("why")];
      const job = await statusOf(home, { id: message.id }).catch(() => undefined);
      if (location.href !== url) {
        return;
      }
      showMessage(queue, message.id, "Message", describe(message, queue, why, job));
      whyNotDelivered(home, { id: message.id })
        .catch(({ message: cause }) => cause)
        .then((explanation) => patch(why, whyParts(message, explanation)));
    },
    "text",
  );

function reclaim(queue, { id, consumer }) {
  ask({
    title: `Release from ${consumer || "its consumer"}?`,
    text: "The message becomes available to other consumers immediately, and no failure is counted. If this consumer is still working on it, it may be processed twice.",
    fields: [
      consumer && {
        name: "all",
        label: "Release all messages that this consumer holds in this queue",
        type: "checkbox",
      },
    ],
    action: "Release",
    danger: true,
    act: ({ all }, progress) =>
      bulk({ verb: "Released", progress }, inSteps("reclaim", all ? { queue, consumer } : { queue, id })),
  });
}

/** Buttons that change `which`: {queue, id}, {queue, key} or {topic, id}. `what` names it for people. */
export function changes(which, what) {
  const report = (tally) =>
    outcomeOf(tally) + (tally.skipped ? ` Left ${some(tally.skipped, "other message")} of this key unchanged.` : "");
  const modify = (verb, fields, progress) =>
    bulk({ verb, progress, report }, inSteps(which.topic ? "topic-modify" : "modify", { ...which, ...fields }));
  const offer = (name, said, fixed, question) =>
    button(
      name,
      () =>
        ask({ action: name, ...question, act: (given, progress) => modify(said, { ...fixed, ...given }, progress) }),
      question.danger && "danger",
    );
  return {
    fire: offer(
      "Deliver now",
      "Delivering",
      { kind: "fire" },
      { title: "Deliver now?", text: `Consumers can receive ${what} immediately.` },
    ),
    move: offer(
      "Reschedule",
      "Rescheduled",
      { kind: "reschedule" },
      { title: "Reschedule", text: `Set a new delivery time for ${what}.`, fields: [DELAY, DELIVER_AT] },
    ),
    priority: offer(
      "Priority",
      "Changed",
      { kind: 4 },
      {
        title: "Set the priority",
        text: `This applies to ${what}.`,
        fields: [{ ...PRIORITY, required: true }],
        action: "Set",
      },
    ),
    revoke: offer(
      "Cancel job",
      "Cancelled",
      { kind: "cancel", revoke: true },
      {
        title: "Cancel the running job?",
        text: `This deletes ${what}, and tells its worker to stop. What the worker has done so far is not undone.`,
        danger: true,
      },
    ),
    cancel: (more) =>
      offer(
        which.key ? "Delete all" : "Delete",
        "Deleted",
        { kind: "cancel", ...more },
        { title: "Delete permanently?", text: `This deletes ${what}.`, action: "Delete", danger: true },
      ),
  };
}

/** For a message in a dead-letter queue. `source` is the queue in which it failed. */
export function deadLetterActions(source, message) {
  const which = { entries: [{ id: message.id }] };
  const remove = () =>
    ask({
      title: "Delete permanently?",
      text: `This deletes the message “${excerpt(message, 60)}”.`,
      action: "Delete",
      danger: true,
      act: () => deleteFailed(source, which),
    });
  return {
    retry: button("Retry", () => retryFailed(source, which)),
    remove: button("Delete", remove, "danger"),
  };
}

export function actions(queue, message) {
  const source = lastMove(message, queue)?.queue;
  const dead = source && may("manage", source) && deadLetterActions(source, message);
  const which = { queue, id: message.id };
  const { fire, move, priority, revoke, cancel } = changes(which, `the message “${excerpt(message, 60)}”`);
  const again = (name, operation) =>
    button(name, async () => {
      const { count: changed } = await call(operation, which);
      if (!changed && operation === "kick") {
        throw new Error("The message has expired, so it cannot be retried.");
      }
      return `${some(changed, "message")} ready again.`;
    });
  // The message may have become due or been parked since it was shown, and is deleted all the same.
  const remove = cancel({ include_ready: true, include_returned: true });
  const byState = {
    ready: dead ? [dead.retry, dead.remove] : [priority, remove],
    leased: [button("Release", () => reclaim(queue, message)), revoke],
    scheduled: [fire, move, priority, remove],
    parked: [again("Retry", "kick"), remove],
    acked: [again("Replay", "replay")],
  };
  const state = STATES[message.state - 1];
  return may("manage", queue)
    ? byState[state]
    : may("schedule", queue) && { scheduled: [fire, move, remove], leased: revoke }[state];
}

function life(message, error) {
  const due = message.retry ? "Next attempt" : "Due";
  const events = [
    [message.sent_at, message.topic_message_id ? "Published to a topic" : "Sent"],
    [message.first_received_at, "First delivered"],
    ...(message.dead_letters ?? []).map((move) => [
      move.dead_lettered_at,
      [
        "Dead-lettered in ",
        link("queue", move.queue),
        ` after ${some(move.deliveries, "attempt")}`,
        move.consumer && `, the last by ${move.consumer}`,
        ` (${REASONS[move.reason] ?? move.reason})`,
        move.last_error && move.last_error !== error && node("pre", { tabindex: "0" }, move.last_error),
      ],
    ]),
    [message.leased_since, `Leased by ${message.consumer || "an unnamed consumer"}`],
    [message.next_visible_at, message.leased_since ? "Lease expires" : due],
    [message.acked_at, "Acked"],
    [message.expires_at, "Expires"],
  ];
  return node(
    "ol",
    { class: "life", "aria-label": "Message history" },
    events
      .filter(([at]) => at)
      .sort(([a], [b]) => a - b)
      .map(([at, what]) => node("li", {}, time(at), node("div", {}, what))),
  );
}

const bundleLink = ({ bundle, bundle_queue }) =>
  node("a", { href: address("queue", bundle_queue, { tab: "bundles", bundle }) }, bundle);

/** The status and the buttons of an open message, which follow it while it becomes due, runs and ends. */
function followed(message, queue, job, save) {
  const buttons = row(queue && actions(queue, message), save());
  const onChange = async (now, before) => {
    if (now?.state !== before.state || now.due !== before.due) {
      const { messages } = await call("get", { queue, id: message.id }).catch(() => ({}));
      patch(buttons, messages && actions(queue, messages[0]), save());
      buttons.closest("dialog")?.querySelector(".why")?.replaceChildren();
    }
  };
  return [buttons, job && followedStatus(homeOf(message, queue), job, onChange)];
}

/** All that is known of a message. Without `queue` it is one that has moved on: no state and no actions. */
export function describe(message, queue, explanation, job) {
  const { attributes, encoded } = withoutNote(message);
  const limit = queue ? SHOWN_CHARACTERS : Infinity; // A queue's dialog can have a whole page of messages.
  const content = message.body_base64
    ? Uint8Array.from(atob(message.body_base64), (letter) => letter.charCodeAt(0))
    : new TextEncoder().encode(message.body);
  const attribute = (name) => node("div", {}, `${name} = ${exactText(message.attributes, name)}`);
  const error = message.last_error || message.dead_letters?.at(-1).last_error;
  return node(
    "article",
    {},
    followed(message, queue, job, () => button("Download body", () => download(message.id, content))),
    explanation,
    callOf(message) && block("Task", excerpt(message, SHOWN_CHARACTERS), "task"),
    error && STATES[message.state - 1] !== "acked" && block("Last error", error, "error"),
    block("Body", indented(cut(bodyOf(message), limit)), "body"),
    bodyOf(message).length > limit && soft("This is the beginning of the body. Click Download body to get all of it."),
    facts({
      State: queue && !job && badge(STATES[message.state - 1]),
      [lastMove(message, queue) ? "Dead-letter queue" : "Queue"]: queue && link("queue", queue),
      Id: node("code", {}, message.id),
      "Producer's id": producerIdOf(message),
      Size: bytes(content.length),
      Priority: message.priority && count(message.priority),
      Keys: message.keys?.join(", "),
      Tag: tagOf(message),
      Group: groupOf(message),
      Bundle: message.bundle && bundleLink(message),
      Attributes: attributes.length > 0 && attributes.map(attribute),
      Encoded: Object.keys(encoded).length > 0 && JSON.stringify(encoded),
      Deliveries: (queue || message.deliveries) && [
        count(message.deliveries),
        message.failures && ` (${count(message.failures)} failed)`,
      ],
      Crashes: crashesOf(message) && count(crashesOf(message)),
      "Last held by": message.consumer,
    }),
    queue && life(message, error),
  );
}
