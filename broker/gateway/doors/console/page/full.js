// Notices of queues and budgets that are full or nearly so, also for a team that may not list all policies.
import { call, may, me, RIGHTS, when } from "./call.js";
import { bytes, count } from "./format.js";
import { link, notice } from "./parts.js";

const NEARLY_FULL = 0.8; // The alert HoldfastBudgetNearlyUsed has the same threshold.
const FULL = 0.99;
const MOST_NAMES = 10;

export const policyKey = ({ pattern, override = false }) => `${pattern} ${override}`;

/** Those that match a name, or all. */
const policiesOf = async (queue) =>
  (await call("policy-list", { queue }).catch(when(["AccessDenied"], {}))).policies ?? [];

/** A team can ask only by name, so it gets the policies of these queues, and of a name in each scope that it manages. */
export async function visiblePolicies(queues = []) {
  if (may("cluster")) {
    return policiesOf();
  }
  const samples = me.grants
    .filter(({ rights }) => rights & RIGHTS.manage)
    .map(({ scope }) => scope.replace(/\*$/, "_"));
  const names = [queues.filter((name) => may("manage", name)), samples].flatMap((all) => all.slice(0, MOST_NAMES));
  const found = (await Promise.all(names.map(policiesOf))).flat();
  return [...new Map(found.map((one) => [policyKey(one), one])).values()];
}

/** Expendable data gives way, so it never fills a budget. */
const firmBytes = ({ total_bytes = 0, expendable_bytes = 0 }) => total_bytes - expendable_bytes;

export const isNearlyFull = (policy) =>
  policy.max_total_bytes > 0 && firmBytes(policy) >= NEARLY_FULL * policy.max_total_bytes;

function budgetNotice(policy, largest) {
  const { pattern, max_total_bytes: most, backlog_bytes = 0 } = policy;
  const used = firmBytes(policy);
  const backlog = Math.min(backlog_bytes, used);
  const isFull = used >= FULL * most;
  return notice(
    isFull ? "bad" : "warn",
    `The budget of ${pattern} is ${isFull ? "used up, so sends fail" : "nearly used"}: ${bytes(used)} of ${bytes(most)}. `,
    `Messages that are not acked take ${bytes(backlog)}. `,
    `Retained messages, dedup ids and other records take ${bytes(used - backlog)}.`,
    largest && [" Its largest queue is ", link("queue", largest), "."],
  );
}

/** For the first page. `largest` has the names of the largest queues, in descending order. */
export async function fullBudgets(largest) {
  const full = (await visiblePolicies(largest)).filter(isNearlyFull);
  const theirs = await Promise.all(full.length > 0 ? largest.filter(mayAsk).map(withKeys) : []);
  return full.map((one) => budgetNotice(one, theirs.find(({ keys }) => keys.includes(policyKey(one)))?.name));
}

const mayAsk = (name) => may("manage", name) || may("cluster");
const withKeys = async (name) => ({ name, keys: (await policiesOf(name)).map(policyKey) });

export const fullBudgetsOf = async (name) =>
  mayAsk(name) && (await policiesOf(name)).filter(isNearlyFull).map((one) => budgetNotice(one));

/** A queue counts as full if it has no room for a message of its average size. */
export function fullQueue(queue) {
  const { ready = 0, leased = 0, scheduled = 0, parked = 0, parked_expired = 0, parked_expired_bytes = 0 } = queue;
  const { max_messages, max_bytes, on_full = "refuse" } = queue.attributes;
  const held = ready + leased + scheduled + parked - parked_expired;
  const stored = (queue.bytes ?? 0) - parked_expired_bytes;
  const limit =
    (max_messages > 0 &&
      held >= max_messages &&
      `${count(held)} messages, and max_messages is ${count(max_messages)}`) ||
    (max_bytes > 0 && stored + stored / held > max_bytes && `${bytes(stored)}, and max_bytes is ${bytes(max_bytes)}`);
  return on_full === "refuse" && limit && notice("bad", `This queue is full, so sends fail. It holds ${limit}.`);
}
