// One queue: its figures and its tabs; pause, purge and delete.
import { bulk, inSteps } from "./bulk.js";
import { bundles, hasBundles } from "./bundles.js";
import { call, may, queueNow, when } from "./call.js";
import { send } from "./compose.js";
import { clients } from "./connections.js";
import { contents } from "./contents.js";
import { ask } from "./dialog.js";
import { node } from "./dom.js";
import { failed } from "./failed.js";
import { explainQueue, find } from "./find.js";
import { finished } from "./finished.js";
import { bytes, count, some, span, time } from "./format.js";
import { frozenNotice, thawButton } from "./frozen.js";
import { fullBudgetsOf, fullQueue } from "./full.js";
import { groups } from "./groups.js";
import { historyOf, paceOf, plots, withRates } from "./history.js";
import { kinds, unservedNotice } from "./kinds.js";
import { STATES, WHY } from "./message.js";
import { messages } from "./messages.js";
import { button, card, cards, facts, link, notice, tabBar } from "./parts.js";
import { push, pushTrouble, rateNotice, targetOf } from "./push.js";
import { scheduledOf } from "./queues.js";
import { redrives } from "./redrives.js";
import { mayHaveRetries, retrying } from "./retrying.js";
import { go, here, varied } from "./route.js";
import { rules } from "./rules.js";
import { settings } from "./settings.js";
import { backlogOf, deadOf, holdsResults } from "./survey.js";
import { topicsOf } from "./topics.js";

const PAUSES = { 1: "stops deliveries", 2: "rejects sends", 3: "rejects sends and stops deliveries" };
const COUNTED = [...STATES, "retrying", "dead", "bundles", "finished"];
/** The tabs, and the views of each with their labels. `tab` in the URL names a view. */
const TABS = {
  Ready: { ready: "Messages", groups: "Groups" },
  Leased: { leased: "" },
  Scheduled: { scheduled: "All", retrying: "Retrying", recurring: "Recurring rules" },
  "Dead letters": { dead: "By error", parked: "Parked" },
  Bundles: { bundles: "" },
  Finished: { finished: "Jobs", acked: "Kept for replay" },
  History: { history: "Charts", totals: "Totals", kinds: "Kinds", contents: "Contents" },
  Delivery: { push: "Push", clients: "Clients", topics: "Topics" },
  Settings: { settings: "" },
};
const total = (queue) => STATES.reduce((sum, state) => sum + (queue[state] ?? 0), 0);

function pause(name) {
  ask({
    title: `Pause ${name}`,
    text: "No message is lost. Consumers can finish the messages that they hold.",
    fields: [
      { name: "mode", label: "While paused, the queue", choices: PAUSES },
      { name: "reason", label: "Reason", hint: "Shown on the queue's page." },
      { name: "until", label: "Until", type: "datetime-local", hint: "Leave empty to pause until you resume it." },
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
    text: "This permanently deletes the messages, including any that arrive before you confirm. The queue and its settings are kept.",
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
        label: "Only messages that were ready, due or acked before",
        type: "datetime-local",
        hint: "If you set this, leased messages are kept.",
      },
    ],
    confirm: name,
    action: "Delete the messages",
    act: (given, progress) => {
      const expected = given.before ? undefined : given.states ? now[given.states] : total(now);
      return bulk({ verb: "Deleted", total: expected, progress }, inSteps("queue-purge", { ...given, queue: name }));
    },
  });
}

async function remove(name) {
  const held = total(await queueNow(name));
  ask({
    title: `Delete ${name}?`,
    text: `This permanently deletes the queue, its ${some(held, "message")} and its recurring rules. Clients that use it will get errors. Queues that send dead letters here will park them instead.`,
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
      Created: time(one.created_at),
      "Last changed": time(one.changed_at),
      "Current messages": `${count(total(one))}, ${bytes((one.bytes ?? 0) + (one.acked_bytes ?? 0))}`,
      Sent: count(one.sent),
      Delivered: count(one.received),
      Acked: count(one.acked_total),
      Failed: count(one.failed),
      "Dead-lettered": count(one.dead_lettered),
      Expired: count(one.expired),
      Purged: count(one.purged),
      Displaced: count(one.displaced),
    }),
  );

function notices(one) {
  const { on_full, delete_unused_after, delete_unused } = one.attributes;
  return [
    frozenNotice("queue", one),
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
        `This queue is deleted after it has had no consumer for ${span(delete_unused_after)}, `,
        delete_unused === "if_empty" ? "if it is empty." : "with its messages.",
      ),
    one.first_deletion - Date.now() < 86400000 &&
      notice("warn", "Retention will delete the oldest unprocessed message at ", time(one.first_deletion), "."),
    holdsResults(one) && notice("", "This queue stores task results until they expire. It needs no consumer."),
    one.dead_held && notice("", `This is a dead-letter queue. It holds ${some(one.dead_held, "dead letter")}.`),
    one.former_dead_letter &&
      notice("warn", "Earlier dead letters of this queue are still in ", link("queue", one.former_dead_letter), "."),
  ];
}

/** The views that the user may see: name -> function of (queue, view). */
function viewsOf(queue, chosen, withBundles) {
  const { name, parked, acked, dead_held, frozen_at } = queue;
  const reads = may("view", name) && !frozen_at;
  const all = {
    ready: reads && messages,
    groups: reads && groups,
    leased: reads && messages,
    retrying: reads && (mayHaveRetries(queue) || chosen === "retrying") && retrying,
    scheduled: reads && messages,
    dead: reads && failed,
    parked: reads && (parked || chosen === "parked") && messages,
    bundles: withBundles && bundles,
    finished: reads && finished,
    acked: reads && (acked || chosen === "acked") && messages,
    history: ({ history }) => plots(history, dead_held),
    push: reads && push,
    clients: may("cluster") && clients,
    recurring: (reads || may("manage", name)) && rules,
    totals,
    kinds: reads && kinds,
    contents: !frozen_at && contents,
    topics: topicsOf,
    settings,
  };
  return new Map(Object.entries(all).filter(([, content]) => content));
}

/** The first tab that has messages. It is written into the address, so that a refresh does not switch tabs. */
function openingTab(one, tabs) {
  const names = [...tabs.keys()];
  const tab = names.find((name) => COUNTED.includes(name) && one[name]) ?? names[0];
  const { page, name, view } = here();
  if (page === "queue" && name === one.name && !tabs.has(view.tab)) {
    window.history.replaceState(null, "", varied({ ...view, tab }));
  }
  return tab;
}

/** Only tabs have counts, because the other views of a tab list a part of the same messages. */
function tabBars(one, views, current) {
  const counts = { ...one, dead: deadOf(one) };
  const tabs = Object.entries(TABS)
    .map(([label, all]) => ({ label, all, names: Object.keys(all).filter((name) => views.has(name)) }))
    .filter(({ names }) => names.length > 0);
  const labels = tabs.map(({ label, names: [first] }) => [
    first,
    [label, COUNTED.includes(first) && node("small", {}, count(counts[first]))],
  ]);
  const { label, all, names } = tabs.find((tab) => current in tab.all);
  return [
    tabBar("Queue sections", Object.fromEntries(labels), names[0]),
    names.length > 1 && tabBar(label, Object.fromEntries(names.map((name) => [name, all[name]])), current, "views"),
  ];
}

/** The run time is marked if it has doubled or halved within the range of the charts. */
function runTimeCard({ now, earlier }) {
  const slower = now > 2 * earlier + 10;
  const changed = slower || earlier > 2 * now + 10;
  const was = changed && [" ", node("small", {}, `(was ${span(earlier)})`)];
  return card("Run time", now === undefined ? "–" : [span(now), was], slower && "warn");
}

/** When the backlog will be gone, if the workers and the producers go on as now. */
function outlookOf(one, pace, rates) {
  const workMs = one.leased && !one.paused ? (backlogOf(one) * pace.now) / one.leased : 0;
  if (!(workMs >= 1000)) {
    return undefined;
  }
  const shareOfNewJobs = ((rates?.sent ?? 0) * pace.now) / 1000 / one.leased;
  return shareOfNewJobs >= 1 ? "growing" : `needs ${span(workMs / (1 - shareOfNewJobs))}`;
}

function figures(one, history) {
  const rates = one.rates ?? history.rates.at(-1);
  const rate = (label, field) => card(label, rates ? count(rates[field]) : "…");
  const dead = deadOf(one) + (one.dead_held ?? 0);
  const pace = paceOf(history, one.created_at);
  const outlook = outlookOf(one, pace, rates);
  return cards(
    card("Ready", [count(backlogOf(one)), outlook && [" ", node("small", {}, `(${outlook})`)]]),
    card("Leased", count(one.leased), "wide-only"),
    card(holdsResults(one) ? "Results" : "Scheduled", scheduledOf(one)),
    card("Dead letters", count(dead), dead && "bad"),
    card("Oldest wait", one.oldest_ready && backlogOf(one) ? span(one.oldest_ready) : "–"),
    runTimeCard(pace),
    rate("Sent/s", "sent"),
    rate("Acked/s", "acked_total"),
    rate("Failed/s", "failed"),
  );
}

export async function queue(name, view) {
  const [[one], history, target, withBundles, budgets] = await Promise.all([
    queueNow(name).then((info) => withRates("queue", [{ ...info, bundles: info.active_bundles }])),
    historyOf(name).catch(when(["QueueNotFound"], { rates: [] })), // queueNow reports it
    may("view", name) && targetOf(name),
    (may("view", name) || may("send", name)) && hasBundles(name),
    fullBudgetsOf(name),
  ]);
  const tabs = viewsOf(one, view.tab, withBundles);
  const tab = tabs.has(view.tab) ? view.tab : openingTab(one, tabs);
  const [unserved, moving, content] = await Promise.all([
    tabs.has("kinds") && unservedNotice(one),
    tabs.has("recurring") && redrives(one),
    tabs.get(tab)({ ...one, history, target }, { ...view, tab }),
  ]);
  const resume = () => call("pause", { queue: name, mode: 0 }).then(() => `Resumed ${name}.`);
  return {
    title: name,
    // These look at every topic, group or message.
    still: tab === "topics" || tab === "contents" || tab === "groups" || Boolean(view.task),
    actions: [
      !one.frozen_at && [
        may("send", name) && button("Send", () => send({ queue: name }), "primary"),
        may("view", name) && [button("Find", () => find(name)), button(WHY, () => explainQueue(name))],
        may("manage", name) && [
          one.paused ? button("Resume", resume) : button("Pause", () => pause(name)),
          button("Purge", () => purge(name), "danger"),
        ],
      ],
      thawButton("queue", one),
      may("manage", name) && button("Delete queue", () => remove(name), "danger"),
    ],
    content: [
      notices(one),
      fullQueue(one),
      unserved,
      budgets,
      !(target && tab === "push") && ((target && pushTrouble(target)) || rateNotice(one)),
      figures(one, history),
      moving.running,
      tabBars(one, tabs, tab),
      node("div", { id: "tab", "data-key": tab }, content),
      moving.ended,
    ],
  };
}
