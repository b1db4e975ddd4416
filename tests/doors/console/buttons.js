// The buttons of the console that change something, each with the state that it needs, for walks/actions.js.
//
// A case has the `path` of a page and the `name` of a button, which is in the row with the text `beside`. `choose` is a
// checkbox to tick first, and `answer` has the fields of its dialog, or of several. The button must send exactly the
// operations `requests`, each naming `target`, and the page must then have `said` it.
const fs = require("node:fs");
const { WORK, call, consume, endpoint, fill, launch, local, stats, until } = require("./cluster.js");

/** The buttons that change nothing in the cluster. */
const LOOKING = [
  "Find",
  "Why is it not delivered?",
  "Count again",
  "Export",
  "Compare states",
  "Show secret",
  "Find by key or id",
];
const PASSWORD = "correct horse battery";
const SLOW = { lease: "1h", retry: "fixed", retry_initial: "1h", retry_max: "1h", retain_acked: "1h" };

/** on(path, target)(name, requests, said, answer, more) is a case. */
const on = (path, target) => (name, requests, said, answer, more) => ({
  path,
  target,
  name,
  requests,
  said,
  answer,
  ...more,
});

async function create(queue, attributes = {}) {
  await call("queue-create", { queue, attributes: { ...SLOW, ...attributes } });
  return (tab, target = queue) => on(`queue/${queue}?tab=${tab}`, target);
}

async function settled(queue, count, kind) {
  await call("queue-purge", { queue });
  const { results } = await fill(queue, count, { tag: "mail" });
  await consume(queue, count, kind, kind === "ack" ? undefined : "timeout");
  return results[0].id;
}

async function* queues() {
  const queue = "once/queue";
  yield on("queues", queue)("Create queue", "queue-create", "Created", { queue });
  const answers = [{ prefix: queue, settings: "lease=1h" }, { confirmed: queue }];
  yield on("queues", queue)("Change many", "queue-set", "Changed 1 queue", answers);
  const tab = (name) => on(`queue/${queue}?tab=${name}`, queue);
  yield tab("ready")("Send", "send", "Sent as", { body: "first" });
  yield tab("ready")("Receive", ["receive", "settle"], ["Received 1 message", "dialog"], {});
  yield tab("ready")("Pause", "pause", "Paused", {});
  yield tab("ready")("Resume", "pause", "Resumed");
  yield tab("ready")("Purge", "queue-purge", "Deleted 1 message", { confirmed: queue });
  await fill(queue, 2, { group: "ann" });
  const [{ receipt }] = (await call("receive", { queues: [queue] })).messages;
  await call("settle", { queue, kind: "release", entries: [{ receipt, delay: "1h", pause_group: true }] });
  yield tab("groups&group=ann")("Resume the group", "queue-resume-group", "Resumed ann");
  yield tab("groups&group=ann")("Purge the group", "queue-purge-group", "Deleted 2 messages", { confirmed: "ann" });
  yield tab("settings")("Change", "queue-set", "Changed max_failures", { value: " 7 " }, { beside: "max_failures" });
  yield tab("settings")("Add a label", "queue-set", "is set", { label: "owner", text: "ann" });
  yield tab("settings")("Edit", "queue-set", "is set", { text: "bob" });
  yield tab("recurring")("Add a rule", "recur-set", "is set", { key: "digest", every: "1d " });
  yield tab("recurring")("Run now", "recur-run", "Sent the message");
  yield tab("recurring")("Remove", "recur-remove", "is removed", {});
  await call("freeze", { queue });
  yield tab("settings")("Thaw", "thaw", "Thawed", { confirmed: queue });
  yield tab("ready")("Delete queue", "queue-delete", "Deleted", { confirmed: queue });
}

async function* messages() {
  const queue = "once/messages";
  const tab = await create(queue);
  const [{ id }] = (await fill(queue, 2, { delay: "1h" })).results;
  yield tab("scheduled", id)("Priority", "modify", "Changed 1 message", { priority: 2 });
  yield tab("scheduled", id)("Reschedule", "modify", "Rescheduled 1 message", { delay: "30m" });
  yield tab("scheduled", id)("Deliver now", "modify", "Delivering 1 message", {});
  yield tab("scheduled")("Delete", "modify", "Deleted 1 message", {});
  await call("receive", { queues: [queue] });
  yield tab("leased", id)("Release", "reclaim", "Released 1 message", {});
  await call("receive", { queues: [queue] });
  yield tab("leased", id)("Cancel job", "modify", "Cancelled 1 message", {});
  yield tab("parked", await settled(queue, 3, "park"))("Retry", "kick", "1 message ready again");
  yield tab("parked")("Retry many", "kick", "2 messages ready again", {});
  yield tab("acked", await settled(queue, 3, "ack"))("Replay", "replay", "1 message ready again");
  yield tab("acked")("Replay many", "replay", "2 messages ready again", {});
}

async function* retries() {
  const queue = "once/retries";
  const tab = await create(queue);
  for (const [view, noun, target] of [
    ["retrying", "these", "error_id"],
    ["retrying", "all", '"all":true'],
    ["retrying&tag=mail", "matching", "mail"],
  ]) {
    for (const [name, said, answer] of [
      [`Retry ${noun} now`, "Retrying 2 messages"],
      [`Park ${noun}`, "Parked 2 messages", {}],
      [`Delete ${noun}`, "Deleted 2 messages", noun === "all" ? { confirmed: queue } : {}],
    ]) {
      await settled(queue, 2, "fail");
      yield tab(view, target)(name, "retrying-change", said, answer);
    }
  }
  const id = await settled(queue, 1, "fail");
  yield tab("retrying", id)("Retry at a rate", "retrying-change", "Retried 1 message", { rate: 10 });
}

async function* deadLetters() {
  const [queue, dead] = ["once/failing", "once/dead"];
  const ofDead = await create(dead);
  const tab = await create(queue, { dead_letter: dead });
  for (const [view, noun, target] of [
    ["dead", " these", "error_id"],
    ["dead", " all", '"all":true'],
    ["dead&tag=mail", " matching", "mail"],
    ["dead", " selected"],
    ["dead", ""],
  ]) {
    const more = { choose: noun === " selected" && ".pick input" };
    const deletion = noun === " all" ? { confirmed: queue } : {};
    let id = await settled(queue, 1, "reject");
    yield tab(view, target ?? id)(`Retry${noun}`, "failed-retry", "Retried 1 message", target && {}, more);
    id = await settled(queue, 1, "reject");
    yield tab(view, target ?? id)(`Delete${noun}`, "failed-delete", "Deleted 1 message", deletion, more);
  }
  const ended = () =>
    until(async () => !(await call("redrive-list", { queue: dead })).redrives.some(({ state }) => state <= 2));
  await settled(queue, 1, "reject");
  yield tab("dead", dead)("Redrive", "redrive-start", "Started", {});
  await ended();
  await settled(queue, 250, "reject");
  yield ofDead("ready")("Redrive dead letters", "redrive-start", "Started", { rate: 1 });
  const control = ofDead("ready", "redrive");
  yield control("Pause", "redrive-control", "is paused", undefined, { beside: "running" });
  yield control("Resume", "redrive-control", "is running", undefined, { beside: "paused" });
  yield control("Stop", "redrive-control", "is stopped", undefined, { beside: "running" });
  await ended();
  yield ofDead("ready")("Move to another queue", "redrive-start", "Started", { target: queue });
}

async function* bundles() {
  const [queue, rows] = ["once/imports", "once/rows"];
  const tab = await create(queue);
  await create(rows);
  await call("bundle-open", { queue, bundle: "first", on_dead: "require_success" });
  const [{ id }] = (await fill(rows, 1, { bundle: "first", bundle_queue: queue })).results;
  await call("bundle-close", { queue, bundle: "first", final_job: { body: "end" } });
  await consume(rows, 1, "reject", "bad row");
  yield tab("bundles", id)("Retry all", "failed-retry", "Retried 1 message", {});
  await consume(rows, 1, "reject", "bad row");
  yield tab("bundles&bundle=first", "first")("Release", "bundle-release", "Released", {});
  await call("bundle-open", { queue, bundle: "second" });
  yield tab("bundles", "second")("Cancel", "bundle-cancel", "Cancelled", {});
}

async function* push() {
  const queue = "once/push";
  const tab = (await create(queue))("push");
  const { url, server } = await endpoint(() => [429, "busy", { "Retry-After": "3600" }]);
  yield tab("Set a target", "push-set", "is set", { url });
  yield tab("Edit target", "push-set", "is set", { timeout: "5s" });
  yield tab("Send a test", "send", "Sent as", {});
  await fill(queue, 5);
  await until(async () => (await call("push-list", { queue })).targets[0].state === 2);
  yield tab("Try now", "push-control", "is ended");
  yield tab("Stop push", "push-control", "is stopped");
  yield tab("Rotate secret", "push-set", "is rotated", {});
  yield tab("Resume push", "push-control", "is resumed");
  yield tab("Remove target", "push-remove", "is removed", {});
  server.close();
}

async function* topics() {
  const [topic, queue] = ["once", "once:mail"];
  const ofQueue = await create(queue);
  const tab = (name, target = topic) => on(`topic/${topic}?tab=${name}`, target);
  const list = tab("subscriptions", queue);
  yield on("topics", topic)("Create topic", "topic-create", "Created", { topic });
  yield list("Subscribe a queue", "topic-subscribe", "Subscribed", { queue });
  yield list("Edit", "topic-subscribe", "Subscribed", { filter: "red" });
  yield list("Skip when full", "topic-skip", "is changed", {});
  yield list("Stop skipping", "topic-skip", "is changed", {});
  yield list("Unsubscribe", "topic-unsubscribe", "Unsubscribed", {});
  yield ofQueue("topics")("Subscribe to a topic", "topic-subscribe", "Subscribed", { topic });
  await call("topic-history", { topic });
  yield tab("subscriptions")("Publish", "publish", "Published to 1 queue", { body: "news" });
  await consume(queue, 1, "ack");
  yield tab("history", queue)("Deliver again", "replay", "again to", {});
  await call("publish", { topic, route_when_due: true, entries: Array(2).fill({ body: "timer", delay: "1h" }) });
  yield tab("timers")("Reschedule", "topic-modify", "Rescheduled 1 message", { delay: "2h" });
  yield tab("timers")("Delete", "topic-modify", "Deleted 1 message", {});
  yield tab("timers")("Deliver now", "topic-modify", "Delivering 1 message", {});
  for (const [name, said] of [
    ["Commit", "Committed"],
    ["Roll back", "Rolled back"],
  ]) {
    const { id } = await call("topic-prepare", { topic, send: { body: "undecided" } });
    yield tab("undecided", id)(name, "topic-decide", said, {});
  }
  yield tab("settings")("Change", "topic-set", "are changed", { max_held: 5 });
  yield tab("settings")("Add a label", "topic-label", "is set", { label: "owner", text: "ann" });
  yield tab("settings")("Delete topic", "topic-delete", "Deleted", { confirmed: topic });
}

async function* policies() {
  const pattern = "once/rows*";
  const page = on("policies", pattern);
  yield page("Add a policy", "policy-set", "is set", { pattern, settings: "lease=2h" });
  yield page("Edit", "policy-set", "is set", { limit: 9 });
  yield page("Apply to existing queues", "policy-set", "Changed 1 queue", { confirmed: pattern });
  yield page("Remove", "policy-set", "is removed", {});
}

async function* users() {
  const user = "once";
  const page = on(`user/${user}`, user);
  yield on("users", user)("Create user", "user-set", "Created", { user });
  yield page("Set a password", "user-set", "is set", { password: PASSWORD, again: PASSWORD });
  yield page("Limit connections", "user-limit", "is set", { limit: 9 });
  yield page("Grant permissions", "grant-set", "are set", { scope: "nothing/*", view: true });
  yield page("Change", "grant-set", "are set", { send: true });
  yield page("Create token", "token-create", ["Copy it now", "dialog"], { label: "web" });
  yield page("Create access key", "key", ["Copy it now", "dialog"], { label: "sqs" });
  yield page("Revoke", "token-revoke", "Revoked web", {}, { beside: "web" });
  yield page("Disable", "user-set", "Disabled", {});
  yield page("Enable", "user-set", "Enabled");
  yield page("Delete", "user-remove", "Deleted", { confirmed: user });
}

async function* cluster() {
  const queue = "once/worked";
  const file = `${WORK}/once.json`;
  fs.writeFileSync(file, JSON.stringify({ queues: [{ name: queue }] }));
  const page = on("cluster");
  yield page("Import", "import", "Created 1 queue", {}, { file });

  await fill(queue, 1);
  const worker = launch("holdfast", "worker", queue, "--", "true");
  await until(async () => (await stats(queue)).acked_total);
  worker.kill("SIGSTOP");
  yield on(`queue/${queue}?tab=clients`)(
    "Disconnect",
    "connection-close",
    "Disconnected",
    {},
    { beside: `:${worker.pid}` },
  );
  worker.kill("SIGKILL");

  // These requests are counted, but do not reach the cluster. walks/nodes.js tests their effects.
  const other = String(((await local("leader")) % 3) + 1);
  const more = { beside: `Node ${other}`, target: `"node":${other}`, line: { withholds: true } };
  yield page("Make leader", "transfer", "Leadership moved", {}, more);
  yield page("Remove", "member-remove", "is removed", { confirmed: other }, more);
  yield page("Add a node", "member-add", "is added", { node: 4 }, { line: { withholds: true } });
  const listed = {
    members: [1, 2, 3].map((node) => ({ node, role: String(node) === other ? 0 : 3, reachable: true })),
  };
  yield page("Add", "member-add", "is added", {}, { ...more, line: { withholds: true, nodes: listed } });
  yield page("Raise the level", "cluster-upgrade", "is raised", {}, { line: { withholds: true, nodes: { level: 1 } } });
}

async function* CASES() {
  for (const cases of [queues, messages, retries, deadLetters, bundles, push, topics, policies, users, cluster]) {
    yield* cases();
  }
}

module.exports = { CASES, LOOKING };
