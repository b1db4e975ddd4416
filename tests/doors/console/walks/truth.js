// The page claims only what has happened, and a search finds what exists.
const assert = require("node:assert/strict");
const { ROOT_TOKEN, call, consume, endpoint, fill, local, peek, stats, tool, until } = require("../cluster.js");

const PASSWORD = "correct horse battery";
const SLOW = { lease: "1h", retry: "fixed", retry_initial: "1h", retry_max: "1h" };
const inAlert = "dialog [role=alert]";

async function signInAs(reader, login) {
  await reader.open("topics");
  await reader.signOut();
  await reader.signIn(login);
  await reader.sees(login.user?.trim() ?? "root", "#who");
}

async function createUser(reader, user, scope) {
  await reader.open("users");
  await reader.does("Create user", { user, password: PASSWORD, again: PASSWORD }, "Created");
  await reader.does("Grant permissions", { scope, view: true }, "are set");
}

exports.the_node_rejects_what_would_have_no_effect = async (reader) => {
  const [queue, past] = ["truth/past", "2020-01-01T00:00"];
  await call("queue-create", { queue });
  await call("pause", { queue, mode: "receive" });
  await assert.rejects(call("pause", { queue, mode: "receive", until: Date.parse(past) }), /is in the past/);
  assert.equal((await stats(queue)).paused, 1);
  await call("pause", { queue, mode: 0 });
  await fill(queue, 1);
  await reader.open(`queue/${queue}`);
  await reader.does("Pause", { until: past }, "Until is in the past", inAlert);
  await reader.press("Close");
  await reader.does("Move to another queue", { target: queue, filter: "a, b" }, "write 'a || b'", inAlert);
  await call("user-set", { user: "late" });
  await reader.open("user/late");
  for (const name of ["Create token", "Create access key"]) {
    await reader.does(name, { label: "old", expires_at: past }, "“Expires” is in the past", inAlert);
    await reader.press("Close");
  }
  await reader.does("Grant permissions", { scope: "truth/*" }, "at least one permission", inAlert);
  await call("topic-create", { topic: "truth/empty" });
  await call("topic-history", { topic: "truth/empty" });
  const backwards = { topic: "truth/empty", from: Date.now(), to: Date.parse(past) };
  await assert.rejects(call("topic-search", backwards), /earlier than from/);
};

exports.an_open_message_follows_its_state_and_can_be_deleted = async (reader) => {
  const queue = "truth/due";
  await call("queue-create", { queue });
  const [first, second] = (await fill(queue, 2, { delay: "1h" })).results;
  await reader.open(`queue/${queue}?tab=scheduled`);
  await reader.press("Delete");
  await call("modify", { queue, id: first.id, kind: "fire" });
  await reader.answer({}, "Deleted 1 message");
  await reader.press("work");
  await reader.sees("click Deliver now", "dialog .why");
  await call("modify", { queue, id: second.id, kind: "fire" });
  await reader.sees("Deliver now", "dialog", false);
  await reader.does("Delete", {}, "Deleted 1 message");
};

exports.a_failing_endpoint_is_not_shown_as_healthy = async (reader) => {
  const queue = "truth/push";
  const { url, server } = await endpoint(() => [500, "out of order"]);
  await call("queue-create", { queue, attributes: SLOW });
  await call("push-set", { queue, attributes: { url } });
  await fill(queue, 1);
  await reader.open(`queue/${queue}?tab=push`, "the last request failed");
  await reader.sees("out of order", "#tab dl");
  assert.equal(await reader.page.$("#tab .notice.good"), null);
  await call("push-remove", { queue });
  server.close();
};

exports.a_leader_that_reports_a_failure_is_still_the_leader = async (reader) => {
  await reader.page.evaluate(() => {
    const real = fetch;
    window.fetch = async (path, options) => {
      const answer = await real(path, options);
      const altered = (one) => ({ ...one, failure: "a request is in quarantine" });
      return path === "./console/nodes" && answer.ok ? Response.json((await answer.json()).map(altered)) : answer;
    };
  });
  await reader.open("cluster", "reports a failure: a request is in quarantine");
  await reader.sees(`Node ${await local("leader")} leader`, "[data-key=Nodes] tbody");
  await reader.sees("halted", "body", false);
  await reader.page.reload();
};

exports.the_run_time_of_a_deleted_job_is_that_of_its_attempt = async (reader) => {
  const queue = "truth/finished";
  await call("queue-create", { queue, attributes: { ...SLOW, keep_finished: "1d" } });
  const [{ id }] = (await fill(queue, 1)).results;
  await consume(queue, 1, "fail", "timeout");
  const ran = async () => (await call("job-status", { queue, id })).job.attempts[0];
  const { started_at, ended_at } = await ran();
  await until(() => Date.now() > ended_at + Math.max(100, ended_at - started_at));
  await reader.open(`queue/${queue}?tab=retrying`);
  await reader.does("Delete", {}, "Deleted 1 message");
  await reader.open(`queue/${queue}?tab=finished`, "cancelled");
  const wanted = await reader.page.evaluate(
    async (ms) => (await import("./console/format.js")).span(ms),
    ended_at - started_at,
  );
  assert.deepEqual(await reader.texts("[data-head='Run time']"), [wanted]);
};

exports.find_shows_the_live_job_and_the_dead_letter_of_a_key = async (reader) => {
  const [queue, dead] = ["truth/orders", "truth/dead"];
  await call("queue-create", { queue: dead });
  await call("queue-create", { queue, attributes: { dead_letter: dead } });
  await fill(queue, 1, { body: "the dead one", keys: ["order-17"] });
  await consume(queue, 1, "reject", "no stock");
  await fill(dead, 1, { body: "a stranger", keys: ["order-17"] });
  await reader.open(`queue/${queue}`);
  await reader.does("Send", { body: "the live one", keys: " order-17, ", delay: "1h " }, "Sent as");
  await reader.does("Find", { what: "order-17" }, "2 messages", "dialog h2");
  assert.deepEqual(await reader.texts("dialog pre.body"), ["the live one", "the dead one"]);
  await reader.sees("scheduled", "dialog .why");
  await reader.press("Close");
};

exports.filters_are_always_offered_and_stay_on_their_tab = async (reader) => {
  const queue = "truth/filters";
  await call("queue-create", { queue, attributes: SLOW });
  await fill(queue, 50);
  await fill(queue, 1, { tag: "rare" });
  await consume(queue, 51, "reject", "timeout");
  await fill(queue, 1, { group: "ann" });
  await reader.open(`queue/${queue}?tab=groups&group=ann`, "Purge the group");
  await reader.press("Groups");
  await reader.sees("Count again");
  await reader.press("ann");
  await reader.press("Dead letters");
  await reader.sees("51", "[data-key=Errors]");
  await reader.page.type("[name=tag]", "rare");
  await reader.sees("rare", "[data-key='Dead letters'] tbody tr:only-child");
};

exports.due_retries_are_found_during_a_pause = async (reader) => {
  const queue = "truth/paused";
  await call("queue-create", { queue, attributes: SLOW });
  await fill(queue, 3, { tag: "resize" });
  await consume(queue, 3, "fail", "timeout");
  await call("pause", { queue, mode: "receive" });
  await call("retrying-change", { queue, kind: "retry", all: true });
  await reader.open(`queue/${queue}?tab=retrying&tag=resize`, "timeout");
  assert.equal((await reader.texts("[data-head=Tag]")).length, 3);
  await reader.press("Why is it not delivered?");
  await reader.sees("To resume it, click Resume.", "dialog");
  await reader.press("Close");
};

exports.a_narrow_card_does_not_break_inside_a_unit = async (reader) => {
  await reader.open("queue/truth/paused");
  await reader.screen("phone", "light");
  const lines = await reader.page.evaluate(async () => {
    const { card } = await import("./console/parts.js");
    const one = card("Oldest wait", "9,999.9\u00a0min");
    document.querySelector(".cards").firstChild.replaceWith(one);
    const [text, range] = [one.querySelector("b").firstChild, new Range()];
    range.setStart(text, text.length - 3);
    range.setEnd(text, text.length);
    return range.getClientRects().length;
  });
  assert.equal(lines, 1);
  await reader.screen("desktop", "light");
};

exports.a_member_of_a_group_reads_the_history_and_gets_new_grants = async (reader) => {
  const [topic, group, id] = ["ledger", "ledger:audit", "01AABBCCDDEEFF0011223344556677889A"];
  const note = Buffer.from(`\x0a\x02\xff\xfe\x1a${String.fromCharCode(id.length)}${id}`, "latin1").toString("base64");
  const body = `${"x".repeat(60000)} the end`;
  await call("topic-create", { topic });
  await call("topic-history", { topic });
  await tool("group", "create", topic, "audit");
  await call("publish", { topic, entries: [{ body, keys: ["order-17"], attributes: { rocketmq: { base64: note } } }] });
  await call("policy-set", { pattern: "ledger*", attributes: { lease: "2m" } });
  await createUser(reader, "auditor", group);
  await reader.signOut();
  await reader.signIn({ user: "auditor", password: "not the password" });
  await reader.sees("password", "form [role=alert]");
  assert.match(String(await reader.texts("form [role=alert]")), /^Wrong password/);
  await reader.signIn({ user: "auditor ", password: PASSWORD });
  await reader.sees("auditor", "#who");

  await reader.open("topics");
  await reader.press(`history of ${topic}`);
  const late = { key: "order-17", from: "2099-01-01T00:00" };
  await reader.does("Find by key or id", late, "No such message was routed at or after", inAlert);
  await reader.answer({ from: "" }, id, "dialog");
  assert.deepEqual(await reader.texts("dialog pre.body"), [body]);
  assert.doesNotMatch(String(await reader.texts("dialog dl")), /Deliveries|Priority|rocketmq/);
  await reader.open("policies", "you need the manage permission");

  await reader.open(`queue/${group}`, "Find");
  await reader.sees("Purge", "main", false);
  await call("grant-set", { user: "auditor", scope: group, rights: 4 });
  await reader.sees("Purge");
  await reader.open("policies", "ledger*");
  assert.equal((await peek(group)).length, 1);
  await signInAs(reader, { token: ROOT_TOKEN });
};

exports.without_a_leader_a_user_is_offered_no_administration = async (reader) => {
  await createUser(reader, "teammate", "truth/*");
  await reader.open("cluster");
  await reader.signOut();
  const leader = await local("leader");
  for (const node of [leader, String((leader % 3) + 1)]) {
    await local("kill", node);
  }
  await reader.signIn({ user: "teammate", password: PASSWORD });
  await reader.sees("The cluster has no leader");
  assert.deepEqual(await reader.texts("#pages a"), ["Cluster", "Queues", "Topics"]);
  await local("start");
  await reader.open("queues", "truth/orders");
  await signInAs(reader, { token: ROOT_TOKEN });
};
