// One queue: its figures, its history, its tabs; pause, purge and delete.
import { call, inSteps, may, queueNow } from "./call.js";
import { send } from "./compose.js";
import { clients } from "./connections.js";
import { contents } from "./contents.js";
import { ask, done } from "./dialog.js";
import { node } from "./dom.js";
import { bytes, count, sentence, some, span, time } from "./format.js";
import { historyOf, plots, withRates } from "./history.js";
import { find, STATES } from "./message.js";
import { messages } from "./messages.js";
import { button, card, cards, facts, link, notice } from "./parts.js";
import { redrives } from "./redrives.js";
import { go, varied } from "./route.js";
import { rules } from "./rules.js";
import { settings } from "./settings.js";
import { topicsOf } from "./topics.js";

const PAUSES = { 1: "hands out no messages", 2: "refuses sends", 3: "refuses sends and hands out no messages" };
const total = (queue) => STATES.reduce((sum, state) => sum + (queue[state] ?? 0), 0);

function pause(name) {
  ask({
    title: `Pause ${name}`,
    text: "No message is lost. Consumers can finish the messages that they hold.",
    fields: [
      { name: "mode", label: "Meanwhile the queue", choices: PAUSES },
      { name: "reason", label: "Reason", hint: "Shown to everybody who looks at the queue." },
      { name: "until", label: "Until", type: "datetime-local", hint: "Empty: until somebody resumes it." },
    ],
    action: "Pause",
    act: (given) => call("pause", { ...given, queue: name, mode: Number(given.mode) }).then(() => `Paused ${name}.`),
  });
}

async function purge(name) {
  const now = await queueNow(name);
  const parts = STATES.filter((state) => state !== "leased").map((state) => [
    state,
    `only ${some(now[state], `${state} message`)}`,
  ]);
  ask({
    title: `Purge ${name}?`,
    text: "The messages are deleted for good, with any that arrive before you confirm. The queue and its settings stay.",
    fields: [
      {
        name: "states",
        label: "Delete",
        choices: {
          "": `all: ${some(total(now), "message")}, ${count(now.leased)} of them leased`,
          ...Object.fromEntries(parts),
        },
      },
    ],
    more: [
      {
        name: "before",
        label: "Only those ready, due or acked before",
        type: "datetime-local",
        hint: "Leased messages stay then.",
      },
    ],
    confirm: name,
    action: "Delete the messages",
    act: async (given) => `Deleted ${some(await inSteps("queue-purge", { ...given, queue: name }), "message")}.`,
  });
}

async function remove(name) {
  const held = total(await queueNow(name));
  ask({
    title: `Delete ${name}?`,
    text: `The queue is deleted for good, with ${some(held, "message")} and its recurring rules. Programs that use it are refused, and queues that send their dead letters here park them instead.`,
    confirm: name,
    action: "Delete the queue",
    act: async () => {
      await call("queue-delete", { queue: name, force: true });
      go("queues");
      return `Deleted ${name}.`;
    },
  });
}

const totals = (one) =>
  node(
    "div",
    { class: "panel" },
    facts({
      Made: time(one.created_at),
      "Last changed": time(one.changed_at),
      "Messages now": `${count(total(one))}, ${bytes((one.bytes ?? 0) + (one.acked_bytes ?? 0))}`,
      Sent: count(one.sent),
      Delivered: count(one.received),
      Acked: count(one.acked_total),
      Failed: count(one.failed),
      "Given up": count(one.dead_lettered),
      Expired: count(one.expired),
      Purged: count(one.purged),
      Displaced: count(one.displaced),
    }),
  );

function notices(one) {
  const { dead_letter, on_full, delete_unused_after, delete_unused } = one.attributes;
  return [
    one.paused &&
      notice(
        "warn",
        `Paused: the queue ${PAUSES[one.paused]}`,
        one.paused_until && [" until ", time(one.paused_until)],
        ". ",
        one.pause_reason && `Reason: ${one.pause_reason}`,
      ),
    on_full === "delete_oldest" &&
      notice("warn", `When full, this queue deletes its oldest messages. Displaced so far: ${count(one.displaced)}.`),
    delete_unused_after > 0 &&
      notice(
        "warn",
        `This queue is deleted when no consumer has asked for ${span(delete_unused_after)}, `,
        delete_unused === "if_empty" ? "if it is empty." : "with its messages.",
      ),
    one.first_deletion - Date.now() < 86400000 &&
      notice("warn", "Retention deletes the first message that nobody took at ", time(one.first_deletion), "."),
    dead_letter &&
      one.dead_lettered &&
      notice(
        "",
        `${some(one.dead_lettered, "message")} given up so far. Dead letters go to `,
        link("queue", dead_letter),
        ".",
      ),
  ];
}

/** The tabs that the user may see: name -> function of (queue, view). */
function tabsOf(name) {
  const reads = may("receive", name);
  const all = {
    ...Object.fromEntries(STATES.map((state) => [state, reads && messages])),
    clients: may("cluster") && clients,
    recurring: (reads || may("manage", name)) && rules,
    totals,
    contents,
    topics: topicsOf,
    settings,
  };
  return new Map(Object.entries(all).filter(([, content]) => content));
}

export async function queue(name, view) {
  const [one] = withRates("queue", [await queueNow(name)]);
  const tabs = tabsOf(name);
  const tab = tabs.has(view.tab) ? view.tab : [...tabs.keys()][0];
  const [history, moving, content] = await Promise.all([
    historyOf(name),
    tabs.has("recurring") && redrives(one),
    tabs.get(tab)(one, { ...view, tab }),
  ]);
  const rates = one.rates ?? history.rates.at(-1);
  const rate = (label, field) => card(label, rates ? count(rates[field]) : "…");
  const tabLink = (to) =>
    node(
      "a",
      { href: varied({ tab: to }), "aria-current": to === tab && "true" },
      sentence(to),
      STATES.includes(to) && node("small", {}, count(one[to])),
    );
  const resume = () => call("pause", { queue: name, mode: 0 }).then(() => done(`Resumed ${name}.`));
  return {
    title: name,
    still: tab === "topics" || tab === "contents", // they look at every topic, every message
    actions: [
      may("send", name) && button("Send", () => send({ queue: name }), "primary"),
      may("receive", name) && button("Find", () => find(name)),
      may("manage", name) && [
        one.paused ? button("Resume", resume) : button("Pause", () => pause(name)),
        button("Purge", () => purge(name), "danger"),
        button("Delete", () => remove(name), "danger"),
      ],
    ],
    content: [
      notices(one),
      cards(
        card("Ready", count(one.ready)),
        card("Leased", count(one.leased)),
        card("Oldest waits", one.oldest_ready ? span(one.oldest_ready) : "–"),
        rate("Sent/s", "sent"),
        rate("Acked/s", "acked_total"),
        rate("Failed/s", "failed"),
      ),
      moving,
      plots(history),
      node("nav", { class: "tabs", "aria-label": "Parts of the queue" }, [...tabs.keys()].map(tabLink)),
      node("div", { id: "tab", "data-key": tab }, content),
    ],
  };
}
