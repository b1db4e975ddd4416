// Queues, topics, policies and users as a JSON file, without messages and secrets: to set up another cluster alike.
import { call, everything, gradually, may, when } from "./call.js";
import { ask } from "./dialog.js";
import { download } from "./dom.js";
import { some } from "./format.js";
import { allPolicies, policyKey, setPolicy } from "./policies.js";
import { settingsTable } from "./settings.js";

const FORMAT = 1;
const summary = ({ queues, topics, users }) =>
  `${some(queues.length, "queue")}, ${some(topics.length, "topic")} and ${some(users.length, "user")}`;
const allUsers = () => everything("user-list", {}, "users", "user");

async function collect(prefix, withUsers, progress) {
  const usual = new Map((await settingsTable()).map((setting) => [setting.name, setting.usual]));
  const queueOf = ({ name, attributes, labels }) => ({
    name,
    attributes: Object.fromEntries(Object.entries(attributes).filter(([key, value]) => value !== usual.get(key))),
    labels,
  });
  const topicOf = async ({ name }) => {
    const [{ subscriptions, labels }] = (await call("topic-show", { topic: name })).topics;
    return { name, subscriptions, labels };
  };
  const userOf = async ({ user, disabled, limit }) => ({
    user,
    limit,
    disabled,
    grants: await everything("grant-list", { user }, "grants", "scope"),
  });
  return {
    holdfast_definitions: FORMAT,
    queues: (await everything("queue-list", { prefix }, "queue_infos", "name")).map(queueOf),
    topics: await gradually(await everything("topic-list", { prefix }, "topics", "name"), topicOf, progress),
    users: withUsers ? await gradually(await allUsers(), userOf, progress) : [],
    policies: may("cluster") ? (await allPolicies()).filter((one) => one.pattern.startsWith(prefix ?? "")) : [],
  };
}

export function exportDefinitions() {
  ask({
    title: "Export definitions",
    text: "A file of queues with their settings, policies, and topics with their subscriptions. It has no messages, recurring rules, passwords or tokens: holdfast cluster backup saves all.",
    fields: [
      { name: "prefix", label: "Only names that begin with", hint: "Empty: all." },
      may("cluster") && { name: "users", label: "Users and their rights too", type: "checkbox", value: true },
    ],
    action: "Export",
    act: async ({ prefix, users }, progress) => {
      const definitions = await collect(prefix, users, progress);
      download("holdfast-definitions.json", JSON.stringify(definitions, null, 2));
      return `Exported ${summary(definitions)}.`;
    },
  });
}

/** A dead-letter queue must exist before it is named, so these settings come in a second pass. */
async function makeQueues(queues, progress) {
  const make = async (queue) => {
    const attributes = { ...queue.attributes, dead_letter: undefined, on_expire: undefined };
    const { existed } = await call("queue-create", { queue: queue.name, attributes, labels: queue.labels }).catch(
      when(["QueueExists"], { existed: true }),
    );
    return !existed && queue;
  };
  const made = (await gradually(queues, make, progress)).filter(Boolean);
  await gradually(
    made.filter(({ attributes }) => attributes?.dead_letter || attributes?.on_expire),
    ({ name, attributes: { dead_letter, on_expire } }) =>
      call("queue-set", { queue: name, attributes: { dead_letter, on_expire } }),
    progress,
  );
  return made;
}

async function makeTopic({ name: topic, labels, subscriptions = [] }) {
  if ((await call("topic-create", { topic })).existed) {
    return false;
  }
  await gradually(subscriptions, ({ queue, filter, fallback }) =>
    call("topic-subscribe", { topic, queue, filter, fallback }),
  );
  await gradually(
    [{ labels }, ...subscriptions].filter((one) => one.labels),
    (one) => call("topic-label", { topic, queue: one.queue, labels: one.labels }),
  );
  return true;
}

async function makeUsers(users, progress) {
  const there = new Set(users.length > 0 ? (await allUsers()).map(({ user }) => user) : []);
  const make = async ({ user, disabled, limit, grants = [] }) => {
    await call("user-set", { user, disabled });
    if (limit) {
      await call("user-limit", { user, limit });
    }
    await gradually(grants, ({ scope, rights }) => call("grant-set", { user, scope, rights }));
  };
  return gradually(
    users.filter(({ user }) => !there.has(user)),
    make,
    progress,
  );
}

/** After the queues, whose exported settings a policy would add to. */
async function makePolicies(policies = []) {
  const there = new Set(policies.length > 0 ? (await allPolicies()).map(policyKey) : []);
  await gradually(
    policies.filter((one) => !there.has(policyKey(one))),
    setPolicy,
  );
}

/** Before anything is made: every queue that the file names is in it, or in the cluster. */
function checkNames({ queues, topics, policies = [] }) {
  const own = new Set(queues.map(({ name }) => name));
  const named = new Set([
    ...[...queues, ...policies].map(({ attributes }) => attributes?.dead_letter),
    ...topics.flatMap(({ subscriptions = [] }) => subscriptions.map(({ queue }) => queue)),
  ]);
  return gradually(
    [...named].filter((name) => name && !own.has(name)),
    (queue) => call("queue-show", { queue }),
  );
}

export function importDefinitions() {
  ask({
    title: "Import definitions",
    text: "Makes the queues, policies, topics and users of an exported file. Those that exist stay as they are, unless the file has a policy that overrides their settings.",
    fields: [{ name: "file", label: "File", type: "file", required: true }],
    action: "Import",
    act: async ({ file }, progress) => {
      const given = await file
        .text()
        .then(JSON.parse)
        .catch(() => null);
      if (given?.holdfast_definitions !== FORMAT || ![given.queues, given.topics, given.users].every(Array.isArray)) {
        throw new Error("This is not a file of exported definitions.");
      }
      await checkNames(given);
      const queues = await makeQueues(given.queues, progress);
      await makePolicies(given.policies);
      const topics = (await gradually(given.topics, makeTopic, progress)).filter(Boolean);
      return `Made ${summary({ queues, topics, users: await makeUsers(given.users, progress) })}.`;
    },
  });
}
