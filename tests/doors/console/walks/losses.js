// No dialog deletes more than it says.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { WORK, call, fill, stats } = require("../cluster.js");

async function imports(reader, attributes, ...said) {
  const file = `${WORK}/policy.json`;
  fs.writeFileSync(file, JSON.stringify({ policies: [{ pattern: "keep*", override: true, attributes }] }));
  await (await reader.page.$("[name=file]")).uploadFile(file);
  await reader.answer({}, ...said);
}

exports.an_import_and_a_setting_delete_no_backlog_unasked = async (reader) => {
  const queue = "keepme";
  const retention = async () => (await stats(queue)).attributes.retention;
  await call("queue-create", { queue });
  await fill(queue, 50);
  await reader.open("cluster");
  await reader.press("Import");
  await imports(reader, { retention: "1m" }, "would delete 50 messages", "dialog");
  await imports(reader, { lease: "1m" }, "Created 1 policy. A new policy changed 1 queue.");
  await call("policy-set", { pattern: "keep*", override: true, attributes: {} });

  await reader.open("queues");
  await reader.does("Change many", { prefix: "keep", settings: "retention=1m" }, "would delete 50 messages", "dialog");
  await reader.press("Close");
  await reader.open(`queue/${queue}?tab=settings`);
  await reader.does(["Change", "retention"], { value: "1m" }, "would delete 50 messages", "dialog");
  assert.equal(await retention(), 0);
  await reader.answer({ confirmed: queue }, "Changed retention");
  assert.equal(await retention(), 60000);
  await call("queue-delete", { queue, force: true });
};

exports.a_policy_keeps_its_limits_and_asks_before_it_deletes = async (reader) => {
  const pattern = "limited/*";
  const limits = async () => {
    const [{ limit, max_total_bytes, priority }] = (await call("policy-list", { queue: "limited/a" })).policies;
    return [limit, max_total_bytes, priority];
  };
  await call("policy-set", { pattern, attributes: {}, limit: 9, max_total_bytes: 1 << 20, priority: 3 });
  await call("queue-create", { queue: "limited/a" });
  await fill("limited/a", 2);
  await reader.open("policies");
  await reader.does("Add a policy", { pattern, settings: "retention=1m" }, "is set");
  assert.deepEqual(await limits(), [9, 1 << 20, 3]);
  await reader.sees("retention=1m");
  await reader.does(["Apply to existing queues", pattern], { confirmed: pattern }, "would delete 2 messages", "dialog");
  await reader.answer({ confirmed: pattern }, "Changed 1 queue");
  await reader.does(["Edit", pattern], { budget: "" }, "is set");
  assert.deepEqual(await limits(), [9, undefined, 3]);
  await reader.does(["Remove", pattern], {}, "removed");
  await call("queue-delete", { queue: "limited/a", force: true });
};

exports.deleting_a_topic_counts_its_history = async (reader) => {
  const topic = "chronicle";
  await call("topic-create", { topic });
  await call("topic-history", { topic });
  await call("publish", { topic, entries: [{ body: "a" }, { body: "b" }, { body: "c" }] });
  await reader.open(`topic/${topic}`);
  await reader.press("Delete topic");
  await reader.sees("and the 3 messages of its history", "dialog");
  await reader.answer({ confirmed: topic }, "Deleted chronicle");
};

exports.a_queue_leads_to_the_dead_letters_in_its_former_dead_letter_queue = async (reader) => {
  const [queue, former, later] = ["moved/jobs", "moved/old", "moved/new"];
  await call("queue-create", { queue: former });
  await call("queue-create", { queue: later });
  await call("queue-create", { queue, attributes: { dead_letter: former } });
  await fill(queue, 1, { body: "the forgotten job" });
  const [{ receipt }] = (await call("receive", { queues: [queue] })).messages;
  await call("settle", { queue, kind: "reject", entries: [{ receipt }] });
  await call("queue-set", { queue, attributes: { dead_letter: later } });
  await reader.open(`queue/${queue}?tab=dead`, "Earlier dead letters of this queue are still in");
  await reader.sees("No dead letters", "main", false);
  await reader.press(former);
  await reader.sees("the forgotten job");
  for (const name of [queue, former, later]) {
    await call("queue-delete", { queue: name, force: true });
  }
};
