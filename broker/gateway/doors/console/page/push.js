// The Push tab of a queue: its target, the gateways that serve it, and this gateway's recent requests.
import { call, may, request } from "./call.js";
import { send } from "./compose.js";
import { ask, show } from "./dialog.js";
import { node } from "./dom.js";
import { showFound } from "./find.js";
import { count, DURATIONS, exact, some, span, time } from "./format.js";
import { badge, button, empty, facts, notice, section, soft, table } from "./parts.js";
import { plot } from "./plot.js";

const [HELD, TRYING, STOPPED, UNREACHABLE] = [2, 3, 4, 5];
const MINUTE_MS = 60000;
const FORMATS = ["raw", "cloudevents", "mns_xml", "mns_json", "mns_simplified"];
const CLASSES = { "3xx": "3xx", "4xx": "4xx", "2xx": "2xx", "5xx": "5xx", none: "no response" }; // by line colour
const OUTCOMES = {
  ack: ["acked", "good"],
  fail: ["failed", "bad"],
  reject: ["rejected", "bad"],
  release: ["released", "warn"],
  unsent: ["not sent", "warn"],
  aborted: ["aborted", "warn"],
};
/** As in proto/push_settings.h. */
const PUSH_DEFAULTS = {
  timeout: 30000,
  format: "raw",
  content_type: "",
  reject_on: "",
  breaker: true,
  unsigned: false,
};

/** Undefined if the queue has none. */
export const targetOf = async (queue) => (await call("push-list", { queue })).targets?.[0];

/** The query may hold a credential. */
const publicUrl = ({ attributes }) => attributes.url.replace(/\?.*/s, "?…");
const latency = (us = 0) => (us === null ? "over 50 s" : span(us / 1000));

/** Says how long the backlog takes while `rate` holds the queue back. */
export const rateNotice = ({ rate_limited_until, ready, attributes: { rate, rate_period } }) =>
  rate_limited_until &&
  ready &&
  rate &&
  notice(
    "warn",
    `At its rate: ${count(ready)} ${ready === 1 ? "waits" : "wait"}, about ${span((ready * rate_period) / rate)}.`,
  );

/** Why the target gets no messages; nothing if it does. */
export function pushTrouble({ state, until, since, served_by, last_error }) {
  const cause = [since && [" Failing since ", time(since), "."], last_error && ` Last error: ${last_error}`];
  if (state === STOPPED) {
    return notice("bad", "Push is stopped until you resume it.", cause[1]);
  }
  if (state === UNREACHABLE) {
    return notice("bad", "The endpoint is unreachable: no gateway can connect to it.", cause[1]);
  }
  if (!served_by) {
    return notice("bad", "No gateway is delivering to the push target.");
  }
  if (state === HELD) {
    return notice("warn", `Push is on hold for another ${span(Math.max(1000, until - Date.now()))}.`, cause);
  }
  return state === TRYING && notice("warn", "Push is testing the endpoint with one message at a time.", cause);
}

function edit(queue, target) {
  const old = { ...PUSH_DEFAULTS, ...target?.attributes };
  ask({
    title: `${target ? "Edit" : "Set"} the push target of ${queue}`,
    text: "Gateways POST each message to this URL. It must be permitted by their push-allow file.",
    fields: [
      { name: "url", label: "URL", required: !target, hint: target && `Leave empty to keep ${publicUrl(target)}` },
      { name: "timeout", label: "Timeout", value: exact(old.timeout, DURATIONS), hint: "For example, 30s or 5m." },
    ],
    more: [
      { name: "format", label: "Format", value: old.format, choices: Object.fromEntries(FORMATS.map((f) => [f, f])) },
      { name: "content_type", label: "Content type", value: old.content_type, hint: "Default: application/json" },
      {
        name: "reject_on",
        label: "Statuses that dead-letter a message",
        value: old.reject_on,
        hint: "For example, 400,422.",
      },
      { name: "breaker", label: "Hold deliveries while the endpoint fails", type: "checkbox", value: old.breaker },
      { name: "unsigned", label: "Do not sign requests", type: "checkbox", value: old.unsigned },
    ],
    action: "Set the target",
    act: async ({ url, ...given }) => {
      if (/^\s*\d+\s*$/.test(given.timeout)) {
        throw new Error("The timeout needs a unit, as in 30s.");
      }
      const settings = Object.entries(given).map(([name, value]) => [name, value ?? null]);
      await call("push-set", { queue, attributes: { ...Object.fromEntries(settings), url } });
      return "The push target is set.";
    },
  });
}

function remove(queue) {
  ask({
    title: `Remove the push target of ${queue}?`,
    text: "Gateways stop delivering, and the messages stay in the queue. A new target gets a new signing secret.",
    action: "Remove",
    danger: true,
    act: () => call("push-remove", { queue }).then(() => "The push target is removed."),
  });
}

function rotate(queue) {
  ask({
    title: "Rotate the signing secret?",
    text: "For one day, requests are signed with both the old and the new secret. Update the endpoint in that time.",
    action: "Rotate",
    danger: true,
    act: () => call("push-set", { queue, rotate: true }).then(() => "The secret is rotated."),
  });
}

async function showSecret(queue) {
  const { secret } = await request("POST", "/console/push-secret", { queue });
  show(
    "Signing secret",
    node("p", {}, "The endpoint verifies requests with this secret and a Standard Webhooks library."),
    node("pre", { tabindex: "0", class: "secret" }, secret),
  );
}

function controls(queue, target) {
  const control = (name, kind, outcome) =>
    button(name, () => call("push-control", { queue, kind }).then(() => outcome));
  return [
    target.state === HELD && control("Try now", "resume", "The hold is ended."),
    target.state === STOPPED
      ? control("Resume push", "resume", "Push is resumed.")
      : control("Stop push", "stop", "Push is stopped."),
    button("Edit target", () => edit(queue, target)),
    !target.attributes.unsigned && [
      button("Show secret", () => showSecret(queue)),
      button("Rotate secret", () => rotate(queue)),
    ],
    button("Remove target", () => remove(queue), "danger"),
  ];
}

const hasFailed = (one) => ["fail", "reject"].includes(one?.outcome);
const errorOf = ({ status, reason }) => reason || `HTTP ${status}`;

/** Failures of single messages leave the target active. `tries` are this gateway's requests, the latest first. */
function activeNotice({ retrying, postponed }, [latest]) {
  if (hasFailed(latest)) {
    return notice("warn", `Push is sending, but the last request failed: ${errorOf(latest)}`);
  }
  if (retrying) {
    return notice("warn", `Push is sending, but has ${some(retrying, "failed message")} waiting for a retry.`);
  }
  if (postponed) {
    return notice(
      "warn",
      `Push is sending, but has ${some(postponed, "postponed message")} waiting for another attempt.`,
    );
  }
  return notice(latest?.outcome === "ack" ? "good" : "", "Push is active.");
}

/** The cluster records only the errors that hold the whole target back. */
function lastError({ last_error, last_error_at = 0 }, tries) {
  const failed = tries.find(hasFailed);
  const [at, text] = failed?.at > last_error_at ? [failed.at, errorOf(failed)] : [last_error_at, last_error];
  return text && [time(at), `: ${text}`];
}

function summary({ attributes: { rate, rate_period, max_inflight } }, target, tries) {
  const gateway = ({ name, active, reason }) =>
    node("div", {}, `${name} `, active ? badge("delivering", "good") : [badge("not delivering", "warn"), " ", reason]);
  return node(
    "div",
    { class: "panel" },
    facts({
      URL: node("code", {}, publicUrl(target)),
      Limits: [
        max_inflight ? `${count(max_inflight)} at a time` : "no concurrency limit",
        rate ? `${count(rate)} per ${span(rate_period)}` : "no rate limit",
        `timeout ${span(target.attributes.timeout)}`,
      ].join(", "),
      Gateways:
        target.gateways?.map(gateway) ??
        "None has reported. With authentication on, a gateway needs --token-file to push.",
      "Last error": lastError(target, tries),
    }),
  );
}

/** The gateway leaves out the minutes that had no request. */
function charts(minutes) {
  const points = [];
  for (let at = minutes[0].at - MINUTE_MS; at <= minutes.at(-1).at; at += MINUTE_MS) {
    const { classes = {}, sum_us = 0, max_us } = minutes.find((minute) => minute.at === at) ?? {};
    const requests = Object.values(classes).reduce((sum, number) => sum + number, 0);
    points.push({ ...classes, at, gap: Infinity, mean: sum_us / Math.max(1, requests), max_us });
  }
  return node(
    "div",
    { class: "plots" },
    plot("Responses per minute", points, CLASSES, { sorted: true }),
    plot("Latency", points, { mean: "mean", max_us: "maximum" }, { text: latency, units: [1000] }),
  );
}

const attempts = (queue, tries) =>
  table({
    label: "Recent requests",
    items: tries.map((one) => ({ ...one, key: `${one.id} ${one.delivery} ${one.at}` })),
    key: "key",
    none: "This gateway has not sent any requests yet.",
    columns: [
      ["Message", ({ id }) => button(id, () => showFound(queue, id), "text"), "long"],
      ["Time", ({ at }) => time(at)],
      ["Attempt", ({ delivery }) => count(delivery), "number"],
      ["Status", ({ status }) => (status ? String(status) : "–"), "number"],
      ["Latency", ({ us }) => latency(us), "number"],
      ["Outcome", ({ outcome }) => badge(...OUTCOMES[outcome])],
      ["Response", ({ reason }) => reason, "long"],
    ],
  });

export async function push(queue) {
  const { name, target } = queue;
  const manages = may("manage", name);
  const tools = (...buttons) => node("div", { class: "row filters", id: "tools" }, buttons);
  if (!target) {
    return [
      tools(manages && button("Set a target", () => edit(name))),
      empty("No push target. Set one to deliver this queue's messages to an HTTP endpoint."),
    ];
  }
  const own = await request("POST", "/console/push", { queue: name });
  return [
    pushTrouble(target) || rateNotice(queue) || activeNotice(queue, own.tries),
    tools(
      may("send", name) && button("Send a test", () => send({ queue: name }, '{"test": true}')),
      manages && controls(name, target),
    ),
    summary(queue, target, own.tries),
    section(
      "Requests from this gateway",
      soft(`${own.gateway}, ${count(own.open)} in progress`),
      own.minutes.length > 0 && charts(own.minutes),
      attempts(name, own.tries),
    ),
  ];
}
