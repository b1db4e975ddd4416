// Queues, topics, policies and users as a JSON file, without messages and secrets: to set up another cluster alike.
import { call, everything, gradually, may, when } from "./call.js";
import { FORMAT, problem, readDefinitions } from "./definitions_file.js";
import { ask } from "./dialog.js";
import { download } from "./dom.js";
import { some } from "./format.js";
import { TOPIC_SETTINGS } from "./held.js";
import { allPolicies, policyKey, setPolicy } from "./policies.js";
import { PUSH_DEFAULTS } from "./push.js";
import { settingsTable } from "./settings.js";

const summary = ({ queues, topics, users }) =>
  `${some(queues.length, "queue")}, ${some(topics.length, "topic")} and ${some(users.length, "user")}`;
const allUsers = () => everything("user-list", {}, "users", "user");

async function pushTargets(prefix) {
  const targets = await everything("push-list", { prefix, limit: 256 }, "targets", "queue").catch(
    when(["Unsupported", "UnknownOp"], []),
  );
  return targets.map(({ queue, attributes }) => ({
    queue,
    ...Object.fromEntries(Object.entries(attributes).filter(([name, value]) => value !== PUSH_DEFAULTS[name])),
  }));
}

/** The settings of a topic that differ from the defaults. Nodes of release 0.2.0 report none. */
const changedSettings = (topic) =>
  Object.entries(topic.check_max ? TOPIC_SETTINGS : {})
    .map(([name]) => [name, topic[name] ?? 0])
    .filter(([name, value]) => value !== TOPIC_SETTINGS[name].usual);

async function collect(prefix, withUsers, progress) {
  const usual = new Map((await settingsTable()).map((setting) => [setting.name, setting.usual]));
  const push = await pushTargets(prefix);
  const pushed = new Set(push.map(({ queue }) => queue));
  // A push target changes the default of max_inflight.
  const differs = (queue, key, value) => value !== usual.get(key) || (key === "max_inflight" && pushed.has(queue));
  const queueOf = ({ name, attributes, labels }) => ({
    name,
    attributes: Object.fromEntries(Object.entries(attributes).filter(([key, value]) => differs(name, key, value))),
    labels,
  });
  const topicOf = async ({ name }) => {
    const [topic] = (await call("topic-show", { topic: name })).topics;
    const { subscriptions, labels } = topic;
    return {
      name,
      ...Object.fromEntries(changedSettings(topic)),
      access: topic.access && "publisher",
      subscriptions,
      labels,
    };
  };
  const userOf = async ({ user, disabled, limit }) => ({
    user,
    limit: limit || undefined,
    disabled: disabled || undefined,
    grants: (await everything("grant-list", { user }, "grants", "scope")).map(({ scope, rights }) => ({
      scope,
      rights,
    })),
  });
  return {
    holdfast_definitions: FORMAT,
    prefix: prefix || undefined,
    queues: (await everything("queue-list", { prefix }, "queue_infos", "name")).map(queueOf),
    topics: await gradually(await everything("topic-list", { prefix }, "topics", "name"), topicOf, progress),
    push,
    users: withUsers ? await gradually(await allUsers(), userOf, progress) : [],
    policies: may("cluster") ? (await allPolicies()).filter((one) => one.pattern.startsWith(prefix ?? "")) : [],
  };
}

export function exportDefinitions() {
  ask({
    title: "Export definitions",
    text: "Downloads a file with queues, topics, subscriptions, policies and push targets, including their full URLs. It has no messages, passwords or tokens. To include recurring rules, use holdfast export.",
    fields: [
      { name: "prefix", label: "Name prefix", hint: "Leave empty to export everything." },
      may("cluster") && { name: "users", label: "Include users and their permissions", type: "checkbox", value: true },
    ],
    action: "Export",
    act: async ({ prefix, users }, progress) => {
      const definitions = await collect(prefix, users, progress);
      download("holdfast-definitions.json", JSON.stringify(definitions, null, 2));
      return `Exported ${summary(definitions)}.`;
    },
  });
}

/** `work` for each entry. A rejection is reported with the entry's line. */
const forEntries = (entries, work, progress) =>
  gradually(
    entries,
    (entry) =>
      work(entry).catch((error) => {
        const name = entry.name ?? entry.key ?? entry.pattern ?? entry.user ?? entry.queue ?? entry.scope;
        const field = error.element?.split(".").at(-1);
        const holder = [entry.attributes, entry.template].find((one) => one?.[field] !== undefined) ?? entry;
        // An error without a status has a line already, or is not about the entry.
        throw error.status
          ? Object.assign(problem(holder, field, `${name}: ${error.message}`), { http: error.http })
          : error;
      }),
    progress,
  );

/** A dead-letter queue must exist before it is named, so these settings come in a second pass. */
async function makeQueues(queues, progress) {
  const make = async (queue) => {
    const attributes = { ...queue.attributes, dead_letter: undefined, on_expire: undefined };
    if (attributes.retry === "steps" && !attributes.retry_steps) {
      attributes.retry = undefined; // the steps come from a policy: see inherit
    }
    const { existed } = await call("queue-create", { queue: queue.name, attributes, labels: queue.labels }).catch(
      when(["QueueExists"], { existed: true }),
    );
    return !existed && queue;
  };
  const made = (await forEntries(queues, make, progress)).filter(Boolean);
  await forEntries(
    made.filter(({ attributes }) => attributes?.dead_letter !== undefined || attributes?.on_expire),
    ({ name, attributes: { dead_letter, on_expire } }) =>
      call("queue-set", { queue: name, attributes: { dead_letter, on_expire } }),
    progress,
  );
  return made;
}

/** The file's policies are set after its queues, so a new queue gets their values here. */
async function inherit({ name: queue, attributes: own }) {
  const { policies = [] } = await call("policy-list", { queue }).catch(when(["Unsupported", "AccessDenied"], {}));
  const given = (override) => policies.filter((one) => Boolean(one.override) === override).map((one) => one.attributes);
  const attributes = Object.assign({}, ...given(false), own);
  for (const name of given(true).flatMap(Object.keys)) {
    delete attributes[name];
  }
  await call("queue-set", { queue, attributes });
}

async function makeTopic({ name: topic, labels, subscriptions, ...settings }) {
  if ((await call("topic-create", { topic })).existed) {
    return false;
  }
  if (Object.values(settings).some((value) => value !== null)) {
    await call("topic-set", { topic, ...settings });
  }
  await forEntries(subscriptions, ({ queue, filter, where, fallback }) =>
    call("topic-subscribe", { topic, queue, filter, where, fallback }),
  );
  await gradually(
    [{ labels }, ...subscriptions].filter((one) => one.labels),
    (one) => call("topic-label", { topic, queue: one.queue, labels: one.labels }),
  );
  return true;
}

async function makeRules(rules, progress) {
  const keys = new Map();
  await gradually([...new Set(rules.map(({ queue }) => queue))], async (queue) =>
    keys.set(queue, await everything("recur-list", { queue }, "recurs", "key")),
  );
  return forEntries(
    rules.filter(({ queue, key }) => !keys.get(queue).some((one) => one.key === key)),
    (rule) => call("recur-set", rule),
    progress,
  );
}

function makePushTargets(targets, queues, progress) {
  const make = async ({ queue, ...attributes }) => {
    const { targets: there = [] } = await call("push-list", { queue });
    if (there.length === 0) {
      await call("push-set", { queue, attributes });
      if (queues.find(({ name }) => name === queue)?.attributes?.max_inflight === 0) {
        await call("queue-set", { queue, attributes: { max_inflight: 0 } }); // push-set has made it 16
      }
    }
  };
  return forEntries(targets, make, progress);
}

async function makeUsers(users, progress) {
  const there = new Set(users.length > 0 ? (await allUsers()).map(({ user }) => user) : []);
  const make = async ({ user, disabled, limit, grants }) => {
    await call("user-set", { user, disabled });
    if (limit) {
      await call("user-limit", { user, limit });
    }
    await forEntries(grants, ({ scope, rights }) => call("grant-set", { user, scope, rights }));
  };
  return forEntries(
    users.filter(({ user }) => !there.has(user)),
    make,
    progress,
  );
}

/** After the queues, which a policy may name or limit. */
async function makePolicies(policies) {
  const there = new Set(policies.length > 0 ? (await allPolicies()).map(policyKey) : []);
  await forEntries(
    policies.filter((one) => !there.has(policyKey(one))),
    (policy) => setPolicy({ ...policy, attributes: policy.attributes ?? {} }),
  );
}

/** Before anything is made: every queue that the file names is in it or in the cluster, and the user may make it all. */
function checkWithCluster({ queues, topics, policies, recurring, push, users }) {
  const denied =
    [...policies, ...users].find(() => !may("cluster")) ??
    [...queues, ...topics, ...recurring, ...push].find(({ name, queue }) => !may("manage", name ?? queue));
  if (denied) {
    throw problem(
      denied,
      undefined,
      `you lack the permission for ${denied.name ?? denied.queue ?? "policies and users"}.`,
    );
  }
  const own = new Set(queues.map(({ name }) => name));
  const named = new Map([
    ...[...queues, ...policies].map(({ attributes }) => [attributes?.dead_letter, [attributes, "dead_letter"]]),
    ...[...topics.flatMap(({ subscriptions }) => subscriptions), ...recurring, ...push].map((one) => [
      one.queue,
      [one, "queue"],
    ]),
  ]);
  return gradually(
    [...named].filter(([queue]) => queue && !own.has(queue)),
    ([queue, place]) =>
      call("queue-show", { queue }).catch((error) => {
        const missing = error.status === "QueueNotFound";
        throw problem(...place, missing ? `there is no queue ${queue} in the file or in the cluster.` : error.message);
      }),
  );
}

async function makeAll(given, progress) {
  const queues = await makeQueues(given.queues, progress);
  await makePolicies(given.policies);
  if (!given.fromConsole) {
    await forEntries(queues, inherit, progress);
  }
  const topics = (await forEntries(given.topics, makeTopic, progress)).filter(Boolean);
  const rules = await makeRules(given.recurring, progress);
  await makePushTargets(given.push, queues, progress);
  const made = summary({ queues, topics, users: await makeUsers(given.users, progress) });
  return `Created ${made}${rules.length > 0 ? `, with ${some(rules.length, "recurring rule")}` : ""}.`;
}

export function importDefinitions() {
  ask({
    title: "Import definitions",
    text: "Creates the queues, policies, topics, recurring rules, push targets and users of a file. Existing ones are not changed, unless the file has a policy that overrides their settings. To update them too, use holdfast apply.",
    fields: [{ name: "file", label: "File", type: "file", required: true }],
    action: "Import",
    act: async ({ file }, progress) => {
      const given = readDefinitions(new Uint8Array(await file.arrayBuffer()), await settingsTable());
      await checkWithCluster(given);
      return makeAll(given, progress).catch((error) => {
        error.message += ". The import stopped here. Objects that it already created are kept";
        throw error;
      });
    },
  });
}
