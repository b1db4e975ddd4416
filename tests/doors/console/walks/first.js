// What every run does: each page, a message, a failed job, and the death of the leader.
const assert = require("node:assert/strict");
const { LONG, call, consume, fill, local, peek, stats, tool, traceback, until } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.every_page_opens = async (reader) => {
  for (const page of Object.entries({
    cluster: "leader",
    queues: "many/0049",
    topics: "There are no topics",
    policies: "There are no policies",
    connections: "gateway",
    users: "There are no users",
  })) {
    await reader.open(...page);
    if (LONG) {
      await reader.inspect();
    }
  }
};

exports.large_integers_keep_every_digit = async (reader) => {
  const queue = "many/0091";
  await tool("send", queue, '"a":1724442618569203714}', "--key", "wide", "--attr", "order=1724442618569203714");
  await reader.open(`queue/${queue}`, '"a":1724442618569203714}');
  await reader.does("Find", { what: "wide" }, "order = 1724442618569203714", "dialog");
};

exports.one_customer_is_found_and_cleared = async (reader) => {
  const queue = "many/0089";
  await fill(queue, 2, { group: "small", body: "job of the small one" });
  await fill(queue, 3, { group: MARKUP, body: "job of the large one" });
  await reader.open(`queue/${queue}`, "job of the small one");
  await reader.press("Groups");
  await reader.sees("small", "[data-key=Groups]");
  assert.deepEqual(await reader.texts("[data-key=Groups] [data-head=Group]"), [MARKUP, "small"]);
  await reader.press(MARKUP);
  await reader.sees("job of the large one");
  await reader.sees("job of the small one", "main", false);
  await reader.inspect();
  await reader.press("Purge the group");
  await reader.sees("the group's 3 messages", "dialog");
  await reader.answer({ confirmed: queue }, "does not match", "dialog");
  await reader.answer({ confirmed: MARKUP }, "Deleted 3 messages");
  assert.equal((await stats(queue)).ready, 2);
};

exports.a_failed_job_is_understood_and_retried_in_four_clicks = async (reader) => {
  const queue = "many/0092";
  const error = traceback(`KeyError: ${MARKUP}`);
  await call("queue-set", { queue, attributes: { dead_letter: "many/0093" } });
  await fill(queue, 1, { body: "other" });
  await consume(queue, 1, "reject", "another error");
  await fill(queue, 1, { body: "order 17" });
  await consume(queue, 1, "reject", error);
  await reader.open("cluster");
  await reader.sees("2", ".cards .bad");
  await reader.sees("many/0093", "[data-key='Longest waits']", false);
  await reader.page.evaluate(() => {
    window.clicks = 0;
    addEventListener("click", () => window.clicks++);
  });
  await reader.press(queue);
  await reader.press("order 17");
  await reader.sees(error, "dialog pre.error");
  await reader.press("Retry");
  await reader.sees("Retried 1 message", "#outcome");
  const clicks = await reader.page.evaluate(() => window.clicks);
  assert.ok(clicks > 0 && clicks <= 4, `${clicks} clicks`);
  assert.deepEqual([(await peek(queue))[0].body, (await stats(queue)).dead], ["order 17", 1]);
};

exports.an_action_and_the_plots_outlive_the_leader = async (reader) => {
  const history = async () => (await call("queue-history", { queue: "many/0077" })).samples ?? [];
  await until(async () => (await history()).length >= 3);
  await reader.open("queue/many%2F0001", "No messages are ready");
  await reader.press("Send");
  const leader = await local("leader");
  const killedAt = Date.now();
  await local("kill", leader);
  await reader.answer({ body: MARKUP }, "Sent as");
  assert.deepEqual(
    (await peek("many/0001")).map(({ body }) => body),
    [MARKUP],
  );
  await reader.sees(MARKUP);
  await reader.inspect();

  await reader.open("queue/many%2F0077?tab=history", "Wait time"); // never opened before
  await reader.sees(LONG ? "ready 1,000,000" : "ready 250", ".legend");
  assert.ok(Date.parse(await reader.page.$eval(".times time", (first) => first.dateTime)) < killedAt);
  await reader.sees(`Node ${leader} is down`, "#nodes");
  await reader.open("cluster", `Node ${leader} is down`);
  await reader.sees("If one more node fails, the cluster becomes unavailable");
  assert.match(String(await reader.texts("[data-head=Memory]")), /\d\s[KMG]iB/);
};
