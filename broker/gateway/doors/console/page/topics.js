// Topics, and the queues that subscribe to them.
import { byName, call, gradually, may, visible, when } from "./call.js";
import { send } from "./compose.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { count, some, time } from "./format.js";
import { withRates } from "./history.js";
import { badge, button, card, cards, filter, link, PAGE_ROWS, pager, section, soft, table } from "./parts.js";
import { go } from "./route.js";
import { labelSection } from "./settings.js";

const SEARCHED_TOPICS = 200; // for one page of a queue's subscriptions
const show = (name) => call("topic-show", { topic: name });
const rate = ({ rates }) => (rates ? count(rates.published) : "…");

function create() {
  ask({
    title: "Make a topic",
    fields: [{ name: "topic", label: "Name", hint: "Letters, digits and . _ - : /", required: true }],
    action: "Make the topic",
    act: async (given) => {
      const { existed } = await call("topic-create", given);
      go("topic", given.topic);
      return existed ? `${given.topic} was there already.` : `Made ${given.topic}.`;
    },
  });
}

function subscribe(known) {
  ask({
    title: "Subscribe a queue to a topic",
    text: "The queue gets a copy of what is published from now on. If it subscribes already, its filter is replaced.",
    fields: [
      known.topic
        ? { name: "queue", label: "Queue", required: true }
        : { name: "topic", label: "Topic", required: true },
      { name: "filter", label: "Only these tags", hint: "As a, or a || b. Empty: every message." },
      {
        name: "where",
        label: "Only these attributes",
        hint: "As region = 'eu' AND amount > 100. Empty: every message.",
      },
      { name: "fallback", label: "Fallback: only what no ordinary subscription takes", type: "checkbox" },
    ],
    action: "Subscribe",
    act: (given) =>
      call("topic-subscribe", { ...known, ...given, fallback: given.fallback || undefined }).then(() => "Subscribed."),
  });
}

function unsubscribe({ topic, queue }) {
  ask({
    title: `Unsubscribe ${queue} from ${topic}?`,
    text: "The queue misses what is published from now on. It keeps the messages that it has.",
    action: "Unsubscribe",
    danger: true,
    act: () => call("topic-unsubscribe", { topic, queue }).then(() => "Unsubscribed."),
  });
}

function remove({ name, subscribers }) {
  ask({
    title: `Delete the topic ${name}?`,
    text: `It goes with ${some(subscribers, "subscription")}. Programs that publish to it are refused. The queues keep their messages.`,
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
        "Filter",
        (one) => [
          one.filter && one.filter !== "*" ? one.filter : "every message",
          one.where && ` where ${one.where}`,
          one.fallback && [" ", badge("fallback")],
        ],
        "long",
      ],
      [
        "Actions",
        (one) =>
          (may("manage", one.topic) || may("manage", one.queue)) &&
          button("Unsubscribe", () => unsubscribe(one), "danger"),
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
    subscriptionTable(own, "topic", "No subscription. Subscribe to get a copy of what is published to a topic."),
    soft(`Looked through ${some(items.length, "topic")}. The page does not refresh while this tab is open.`),
    pager(next),
  ];
}

export async function topic(name) {
  const [one] = withRates("topic", (await show(name)).topics);
  const manages = may("manage", name);
  return {
    title: `Topic ${name}`,
    actions: [
      may("send", name) && button("Publish", () => send({ topic: name }), "primary"),
      manages && button("Delete", () => remove(one), "danger"),
    ],
    content: [
      cards(
        card("Queues", count(one.subscribers)),
        card("Published", count(one.published)),
        card("Published/s", rate(one)),
        card("Unrouted", count(one.unrouted), one.unrouted && "warn"),
        card("Unrouted/s", one.rates ? count(one.rates.unrouted) : "…"),
      ),
      section(
        "Subscriptions",
        manages && button("Subscribe a queue", () => subscribe({ topic: name })),
        subscriptionTable(
          subscriptionsOf(one),
          "queue",
          "No queue subscribes, so published messages reach nobody. Subscribe one.",
        ),
      ),
      labelSection(one.labels, manages && ((labels) => call("topic-label", { topic: name, labels }))),
    ],
  };
}

export async function topics(_, view) {
  const { items, next } = await pageOfTopics(view, PAGE_ROWS);
  return {
    title: "Topics",
    actions: may("manage") && button("Make a topic", create, "primary"),
    content: [
      node("div", { class: "row filters", id: "filters" }, filter("Name begins with", "find")),
      table({
        label: "Topics",
        items: withRates("topic", items),
        key: "name",
        none: view.find
          ? "No topic begins so."
          : "There is no topic. Make one to give several queues a copy of each message.",
        columns: [
          ["Topic", ({ name }) => link("topic", name), "long"],
          ["Queues", ({ subscribers }) => count(subscribers), "number"],
          ["Published", ({ published }) => count(published), "number"],
          ["Published/s", rate, "number"],
          ["Unrouted", ({ unrouted }) => count(unrouted), "number"],
          ["Made", ({ created_at }) => time(created_at), "number"],
        ],
      }),
      pager(next),
    ],
  };
}
