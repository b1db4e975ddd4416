// Topics, and the queues that subscribe to them.
import { byName, call, gradually, may, me, visible, when } from "./call.js";
import { send } from "./compose.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count, sentence, some, time } from "./format.js";
import { frozenBadge, frozenNotice, thawButton } from "./frozen.js";
import { timers, topicSettings, undecided } from "./held.js";
import { withRates } from "./history.js";
import { history, historyScope } from "./kept.js";
import { badge, button, card, cards, filter, link, notice, PAGE_ROWS, pager, soft, tabBar, table } from "./parts.js";
import { address, go } from "./route.js";
import { survey } from "./survey.js";

const SEARCHED_TOPICS = 200; // for one page of a queue's subscriptions
const show = (name) => call("topic-show", { topic: name, limit: 0 });
const rate = ({ rates }) => (rates ? count(rates.published) : "…");

function create() {
  ask({
    title: "Create topic",
    fields: [{ name: "topic", label: "Name", hint: "Letters, digits and . _ - : /", required: true }],
    action: "Create topic",
    act: async (given) => {
      const { existed } = await call("topic-create", given);
      go("topic", given.topic);
      return existed ? `${given.topic} already exists.` : `Created ${given.topic}.`;
    },
  });
}

function subscribe(known, old = {}) {
  ask({
    title: old.queue ? `Edit the subscription of ${old.queue} to ${old.topic}` : "Subscribe a queue to a topic",
    text: "The queue gets a copy of each matching message from now on. If it is already subscribed, the filters that you enter replace its own.",
    fields: [
      !known.queue && { name: "queue", label: "Queue", required: true },
      !known.topic && { name: "topic", label: "Topic", required: true },
      {
        name: "filter",
        value: old.filter,
        label: "Tag filter",
        hint: "For example, paid or paid || refunded. Leave empty to match all.",
      },
      {
        name: "where",
        value: old.where,
        label: "Attribute filter (where)",
        hint: "For example, region = 'eu' AND amount > 100. Leave empty to match all.",
      },
      {
        name: "fallback",
        value: old.fallback,
        label: "Fallback: only messages that match no other subscription",
        type: "checkbox",
      },
    ],
    action: "Subscribe",
    // A filter that the dialog showed is removed when its field is emptied.
    act: async ({ filter: tags = old.filter && "*", where = old.where && "*", fallback, ...given }) => {
      await call("topic-subscribe", { ...known, ...given, filter: tags, where, fallback: fallback || undefined });
      return "Subscribed.";
    },
  });
}

function unsubscribe({ topic, queue }) {
  ask({
    title: `Unsubscribe ${queue} from ${topic}?`,
    text: "The queue stops getting new messages from this topic. It keeps those that it already has.",
    action: "Unsubscribe",
    danger: true,
    act: () => call("topic-unsubscribe", { topic, queue }).then(() => "Unsubscribed."),
  });
}

function skip({ topic, queue, skippable }) {
  ask({
    title: skippable ? `Stop skipping ${queue}?` : `Skip ${queue} when it cannot take a message?`,
    text: skippable
      ? `Publishes to ${topic} will fail while this queue is full, paused, frozen or over its budget.`
      : `While this queue is full, paused, frozen or over its budget, it will miss the messages of ${topic}, and publishes will succeed.`,
    action: skippable ? "Stop skipping" : "Allow skipping",
    act: () => call("topic-skip", { topic, queue, off: skippable }).then(() => "The subscription is changed."),
  });
}

function remove({ name, subscribers, scheduled = 0, undecided: prepared = 0, history_messages: kept }) {
  const ofHistory = kept ? `, and the ${some(kept, "message")} of its history` : "";
  ask({
    title: `Delete the topic ${name}?`,
    text: `This also deletes its ${some(subscribers, "subscription")}, ${some(scheduled, "timer")} and ${some(prepared, "undecided message")}${ofHistory}. Clients that publish to it will get errors. The queues keep their messages.`,
    confirm: name,
    action: "Delete the topic",
    act: async () => {
      await call("topic-delete", { topic: name, force: true });
      go("topics");
      return `Deleted ${name}.`;
    },
  });
}

const subscriptionsOf = ({ name, subscriptions = [] }) => subscriptions.map((one) => ({ ...one, topic: name }));

/** `side` is "queue" or "topic": the one that the rows differ in. */
const subscriptionTable = (items, side, none) =>
  table({
    label: "Subscriptions",
    items,
    key: side,
    none,
    columns: [
      [side === "queue" ? "Queue" : "Topic", (one) => link(side, one[side]), "long"],
      [
        "Tags",
        (one) => [one.filter && one.filter !== "*" ? one.filter : "any", one.fallback && [" ", badge("fallback")]],
        "long",
      ],
      items.some(({ where }) => where) && ["Where", ({ where }) => where && node("code", {}, where), "long"],
      items.some(({ skippable }) => skippable) && [
        "Skipped",
        ({ skippable, skipped }) => (skippable ? count(skipped) : "–"),
        "number",
      ],
      [
        "Actions",
        (one) => [
          may("manage", one.topic) && button(one.skippable ? "Stop skipping" : "Skip when full", () => skip(one)),
          may("manage", one.topic) &&
            may("manage", one.queue) &&
            button("Edit", () => subscribe({ topic: one.topic, queue: one.queue }, one)),
          (may("manage", one.topic) || may("manage", one.queue)) &&
            button("Unsubscribe", () => unsubscribe(one), "danger"),
        ],
      ],
    ],
  });

async function pageOfTopics({ find = "", after = "" }, limit) {
  const list = (scope) =>
    scope.startsWith(find) || find.startsWith(scope)
      ? call("topic-list", { prefix: find.length > scope.length ? find : scope, after, limit })
      : {};
  const { items, more } = await visible("topics", list, show);
  const found = items.filter(({ name }) => name > after && name.startsWith(find)).sort(byName);
  return { items: found.slice(0, limit), next: (more || found.length > limit) && found[limit - 1].name };
}

const seesTopic = (name) => ["view", "send", "schedule"].some((right) => may(right, name));

/** The queue of a consumer group is named TOPIC:GROUP, and `view` on it opens the topic's history. */
function historyLink(queue) {
  const name = /^(.+):[^.:*][^:*]*$/.exec(queue)?.[1];
  const href = address("topic", name, { tab: "history", group: queue });
  return (
    name &&
    !seesTopic(name) &&
    may("view", queue) &&
    soft(`If ${queue} is a consumer group, see the `, node("a", { href }, `history of ${name}`), ".")
  );
}

/** The page for a user who may look into a group of the topic, but not at the topic itself. */
async function historyOnly(name, view) {
  const groups = [
    view.group,
    ...me.grants.map(({ scope }) => scope),
    ...((await survey()) ?? []).map((one) => one.name),
  ];
  const queue = groups.find((one) => one?.startsWith(`${name}:`) && !/:\.|\*$/.test(one) && may("view", one));
  const info = { name, keep: true, subscriptions: [{ queue }] };
  return queue && { title: `Topic ${name}`, content: node("div", { id: "tab" }, await history(info, view)) };
}

/** The tab of a queue. Only topics know their subscriptions, so each is asked. */
export async function topicsOf({ name: queue }, { after }) {
  const { items, next } = await pageOfTopics({ after }, SEARCHED_TOPICS);
  const answers = await gradually(
    items.filter(({ subscribers }) => subscribers),
    ({ name }) => show(name).catch(when(["NotFound", "AccessDenied"], { topics: [] })),
  );
  const own = answers.flatMap((answer) => answer.topics.flatMap(subscriptionsOf)).filter((one) => one.queue === queue);
  return [
    may("manage", queue) &&
      node(
        "div",
        { class: "row filters" },
        button("Subscribe to a topic", () => subscribe({ queue })),
      ),
    subscriptionTable(own, "topic", "No subscriptions. Subscribe to a topic to get a copy of its messages."),
    historyLink(queue),
    soft(`Searched ${some(items.length, "topic")}. The page does not refresh while this tab is open.`),
    pager(next),
  ];
}

const subscriptions = (one) => [
  may("manage", one.name) &&
    node(
      "div",
      { class: "row filters" },
      button("Subscribe a queue", () => subscribe({ topic: one.name })),
    ),
  subscriptionTable(
    subscriptionsOf(one),
    "queue",
    "No subscriptions. Until a queue subscribes, publishes are rejected unless the topic has a history.",
  ),
];

export async function topic(name, view) {
  const limited = !seesTopic(name) && (await historyOnly(name, view));
  if (limited) {
    return limited;
  }
  const [one] = withRates("topic", (await show(name)).topics);
  const manages = may("manage", name);
  const holds = manages && !one.frozen_at;
  const tabs = {
    subscriptions,
    ...(historyScope(one) && { history }),
    ...(holds && { timers, undecided }),
    settings: topicSettings,
  };
  const tab = Object.hasOwn(tabs, view.tab ?? "") ? view.tab : "subscriptions";
  const counts = {
    subscriptions: one.subscribers,
    history: one.history_messages,
    timers: one.scheduled,
    undecided: one.undecided,
  };
  const label = (to) => [to, [sentence(to), to in counts && node("small", {}, count(counts[to]))]];
  return {
    title: `Topic ${name}`,
    actions: [
      !one.frozen_at && may("send", name) && button("Publish", () => send({ topic: name }), "primary"),
      thawButton("topic", one),
      manages && button("Delete topic", () => remove(one), "danger"),
    ],
    content: [
      frozenNotice("topic", one),
      one.parked &&
        notice("warn", `Undecided messages with no checks left: ${count(one.parked)}. Commit or roll back each one.`),
      cards(
        card("Queues", count(one.subscribers)),
        card("Published", count(one.published)),
        card("Published/s", rate(one)),
        card("Unrouted", count(one.unrouted), one.unrouted && "warn"),
        card("Unrouted/s", one.rates ? count(one.rates.unrouted) : "…"),
      ),
      tabBar("Topic sections", Object.fromEntries(Object.keys(tabs).map(label)), tab),
      node("div", { id: "tab", "data-key": tab }, await tabs[tab](one, view)),
    ],
  };
}

export async function topics(_, view) {
  const { items, next } = await pageOfTopics(view, PAGE_ROWS);
  return {
    title: "Topics",
    actions: may("manage") && button("Create topic", create, "primary"),
    content: [
      node("div", { class: "row filters", id: "filters" }, filter("Name prefix", "find")),
      table({
        label: "Topics",
        items: withRates("topic", items),
        key: "name",
        none: view.find
          ? "No topics have this prefix."
          : "There are no topics. Create one to copy each message to several queues.",
        columns: [
          ["Topic", (one) => [link("topic", one.name), frozenBadge(one)], "long"],
          ["Queues", ({ subscribers }) => count(subscribers), "number"],
          ["Published", ({ published }) => count(published), "number"],
          ["Published/s", rate, "number"],
          ["Timers", ({ scheduled }) => count(scheduled), "number"],
          ["Undecided", (one) => node("span", { class: one.parked && "warn" }, count(one.undecided)), "number"],
          ["Unrouted", ({ unrouted }) => count(unrouted), "number"],
          ["Created", ({ created_at }) => time(created_at), "number"],
        ],
      }),
      me.grants.map(({ scope }) => historyLink(scope)),
      pager(next),
    ],
  };
}
