// Lists of queues, and what is done to a queue as a whole.
const assert = require("node:assert/strict");
const { WORK, call, fill, stats, until } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.one_of_10000_queues_is_found = async (reader) => {
  await reader.open("cluster", "10,000");
  await reader.press("Queues");
  for (const [step, first] of [
    ["Next page", "0050"],
    ["Next page", "0100"],
    ["Previous page", "0050"],
    ["First page", "0000"],
  ]) {
    await reader.press(step);
    await reader.sees(`many/${first}`, "tbody tr");
  }
  await reader.page.select("[name=order]", "ready");
  await reader.sees("1,000,000", "tbody tr");
  await reader.page.type("[name=find]", "9876");
  await reader.sees("many/9876", "tbody tr:only-child");
  await reader.open("queues?find=many%2F0002", "many/0002");
  await until(async () => (await fill("many/0002", 5)) && parseFloat(await reader.texts("[data-head='Sent/s']")) > 0);
};

exports.a_million_messages_come_a_page_at_a_time = async (reader) => {
  const { messages } = await call("peek", { queue: "many/0077", limit: 51 });
  await reader.open("queue/many%2F0077", "1,000,000");
  await reader.press("Next page");
  await reader.page.waitForSelector(`tr:first-child[data-key="${messages[50].id}"]`);
  assert.equal((await reader.texts("tbody tr")).length, 50);
  await reader.press("History");
  await reader.sees("Wait time");
  await reader.page.select("[name=range]", "1m");
  await reader.page.hover("figure svg");
  await reader.page.waitForSelector("figcaption time");
  await reader.press("Totals");
  await reader.sees("1,000,000", "#tab dl");
};

exports.a_queue_is_made_paused_purged_and_deleted = async (reader) => {
  const queue = "javascript:alert/../img_src:x-onerror:alert.1".padEnd(128, "W"); // as near to markup as names go
  await reader.open(`queue/${encodeURIComponent(MARKUP)}`, "This page is unavailable");
  await reader.open("queues");
  await reader.does("Create queue", { queue: MARKUP }, "letters", "dialog [role=alert]");
  await reader.inspect();
  await reader.answer({ queue, settings: "lease=1h" }, "Created");
  await reader.sees(queue, "h1");
  await fill(queue, 3);
  await fill(queue, 2, { delay: "1h" });
  await call("receive", { queues: [queue] });
  await reader.does("Pause", { mode: "3", reason: MARKUP }, "Paused");
  await reader.sees(`Reason: ${MARKUP}`);
  assert.equal((await stats(queue)).paused, 3);
  await reader.inspect();
  await reader.press("Resume");
  await reader.sees("Paused:", "main", false);

  await reader.does("Purge", { confirmed: "another" }, "does not match", "dialog");
  await reader.sees("all: 5 messages, 1 of them leased", "dialog");
  await reader.answer({ states: "scheduled", confirmed: queue }, "Deleted 2 messages");
  await reader.does("Purge", { confirmed: queue }, "Deleted 3 messages");
  await fill(queue, 4);
  await reader.press("Delete queue");
  await reader.sees("its 4 messages", "dialog");
  await reader.answer({ confirmed: queue }, "Deleted");
  await assert.rejects(stats(queue), /QueueNotFound/);
};

exports.settings_and_labels_are_changed = async (reader) => {
  const queue = "many/0003";
  await fill(queue, 7);
  await reader.open(`queue/${queue}?tab=settings`);
  await reader.does(["Change", "lease"], { value: "9000" }, "a unit", "dialog");
  await reader.answer({ value: "90s" }, "Changed");
  await reader.does(["Change", "strict_receipts"], { value: "true" }, "Changed");
  await reader.does(["Change", "retention"], { value: "2h" }, "Changed");
  await reader.sees("Retention will delete");
  await reader.does("Add a label", { label: MARKUP, text: MARKUP }, "is set");
  const { attributes, labels } = await stats(queue);
  assert.deepEqual([attributes.lease, attributes.strict_receipts, labels[MARKUP]], [90000, true, MARKUP]);
  await reader.inspect();
  await reader.does("Edit", { text: "" }, "removed");
  await reader.sees("No labels");

  await reader.open("queues");
  await reader.does("Change many", { prefix: "many/012", settings: "max_failures=4" }, "10 queues?", "dialog");
  await reader.answer({ confirmed: "many/012" }, "Changed 10 queues");
  assert.equal((await stats("many/0129")).attributes.max_failures, 4);
  assert.equal((await stats("many/0130")).attributes.max_failures, 0);
};

exports.a_policy_reaches_new_queues_and_on_request_old_ones = async (reader) => {
  const lease = async (queue) => (await stats(queue)).attributes.lease;
  await reader.open("queues");
  await reader.press("Policies");
  await reader.does("Add a policy", { pattern: "many/020*", settings: "leese=2m" }, "lease", "dialog [role=alert]");
  await reader.answer({ settings: "lease=2m\ndead_letter=many/0200" }, "is set");
  await reader.does("Add a policy", { pattern: "many/0209*", settings: "lease=30s" }, "is set");
  await reader.does(["Edit", "many/020*"], { limit: 11 }, "is set");
  await reader.sees("lease=2m");
  await reader.inspect();
  await call("queue-create", { queue: "many/020a" });
  await assert.rejects(call("queue-create", { queue: "many/020b" }), /allows 11 queues/);
  assert.deepEqual([await lease("many/020a"), await lease("many/0201")], [120000, 30000]);
  await reader.does(["Apply to existing queues", "many/020*"], { confirmed: "many/020*" }, "Changed 9 queues");
  assert.deepEqual([await lease("many/0201"), await lease("many/0209")], [120000, 30000]);
  await reader.does(["Remove", "many/020*"], {}, "removed");
  await reader.does(["Remove", "many/0209*"], {}, "removed");
  await reader.sees("There are no policies");
};

exports.an_overriding_policy_holds_for_existing_queues = async (reader) => {
  const pattern = "many/[78]*,!*9";
  const queue = "many/8998";
  await reader.open("policies");
  await reader.does(
    "Add a policy",
    { pattern, settings: "max_messages=2\non_full=delete_oldest\ndelete_unused_after=1d", override: true },
    "on_full=delete_oldest",
    "dialog",
  );
  await reader.answer({ confirmed: pattern }, "Changed 1,800 queues");
  await reader.inspect();
  await fill(queue, 5);
  await reader.open(`queue/${queue}?tab=settings`, `${pattern} overrides with 2`);
  await reader.sees("Displaced so far: 3");
  await reader.sees("if it is empty");
  await reader.inspect();
  await reader.open("policies");
  await reader.does(["Remove", pattern], {}, "removed");
  await reader.sees("There are no policies");
};

exports.recurring_rules_show_their_next_time = async (reader) => {
  await reader.open("queue/many/0004?tab=recurring", "No rule");
  await reader.does("Add a rule", { key: MARKUP, body: MARKUP, cron: "0 30 8 * * mon" }, "is set");
  await reader.sees("8:30:00", "[data-head=Next]");
  await reader.does("Add a rule", { key: MARKUP, every: "36h" }, "replaced");
  await reader.sees("every 36h");
  await reader.inspect();
  await reader.open("queue/many/0004?tab=recurring&rule=absent", "No rule has exactly this name");
  await reader.open(`queue/many/0004?tab=recurring&rule=${encodeURIComponent(MARKUP)}`, "every 36h");
  await reader.does("Remove", {}, "removed");
  await reader.sees("No rule");
};

exports.exported_definitions_bring_back_what_was_deleted = async (reader) => {
  await call("queue-create", { queue: "shop/z" });
  await call("queue-create", {
    queue: "shop/a",
    attributes: { dead_letter: "shop/z", lease: "5m" },
    labels: { a: "b" },
  });
  await call("topic-create", { topic: "shop/t" });
  await call("topic-subscribe", { topic: "shop/t", queue: "shop/a", filter: "red", fallback: true });
  await call("user-set", { user: "shop" });
  await call("user-limit", { user: "shop", limit: 7 });
  await call("policy-set", { pattern: "shop/*", attributes: { max_failures: 2 }, limit: 9 });
  await call("grant-set", { user: "shop", scope: "shop/*", rights: 3 });
  const state = async () => [
    (await stats("shop/a")).attributes,
    (await stats("shop/a")).labels,
    (await call("policy-list")).policies,
    (await call("user-list")).users.map(({ limit }) => limit),
    (await call("topic-show", { topic: "shop/t" })).topics[0].subscriptions,
    (await call("grant-list", { user: "shop" })).grants,
  ];
  const before = await state();
  await reader.open("cluster");
  await reader.does("Export", { prefix: "shop/" }, "1 policy, 2 queues, 1 topic and 1 user");
  const file = await reader.downloaded("holdfast-definitions.json");
  await call("topic-delete", { topic: "shop/t", force: true });
  await call("queue-delete", { queue: "shop/a" });
  await call("queue-delete", { queue: "shop/z" });
  await call("user-remove", { user: "shop" });
  await call("policy-set", { pattern: "shop/*", attributes: {} });
  for (const [path, ...said] of [
    [file, "Created 1 policy, 2 queues, 1 topic, 1 subscription, 1 user and 1 grant"],
    [file, "Created nothing"],
    [`${WORK}/root`, "the file must be JSON", "dialog"],
  ]) {
    await reader.press("Import");
    await (await reader.page.$("[name=file]")).uploadFile(path);
    await reader.answer({}, ...said);
    assert.deepEqual(await state(), before);
  }
  await reader.press("Close");
};
