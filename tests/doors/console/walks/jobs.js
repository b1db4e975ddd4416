// The first questions about jobs. Each is answered within four clicks from the first page.
const assert = require("node:assert/strict");
const { setTimeout: pause } = require("node:timers/promises");
const { call, consume, fill, stats, traceback, until } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

const receive = async (queue, max, consumer = "worker-2") =>
  (await call("receive", { queues: [queue], max, consumer })).messages;
const settle = (queue, kind, messages, more = () => ({})) =>
  call("settle", { queue, kind, entries: messages.map(({ receipt }, i) => ({ receipt, ...more(i) })) });

/** Open the first page, and check that `task` needs at most four clicks from there. */
async function inFourClicks(reader, task) {
  await reader.open("cluster");
  await reader.page.evaluate(() => {
    window.jobClicks = 0;
    window.onclick = () => void window.jobClicks++;
  });
  await task();
  const clicks = await reader.page.evaluate(() => window.jobClicks);
  assert.ok(clicks > 0 && clicks <= 4, `${clicks} clicks`);
  console.log(`console: ${clicks} clicks`);
}

/** Leave the queue's page first, because it would report the deletion as an error. */
async function remove(reader, queue) {
  await reader.open("topics");
  await call("queue-delete", { queue, force: true });
}

exports.a_finished_order_is_found_with_its_attempts_in_four_clicks = async (reader) => {
  const queue = "jobs/orders";
  await call("queue-create", { queue, attributes: { keep_finished: "7d", retry: "fixed", retry_initial: 0 } });
  await fill(queue, 1, { body: "order 4711", keys: ["order-4711"] });
  await consume(queue, 1, "fail", MARKUP);
  await consume(queue, 1, "fail", traceback("TimeoutError: no answer"));
  await settle(queue, "ack", await receive(queue, 1), () => ({ result: '{"parcel":17}' }));
  await call("queue-set", { queue, attributes: { retain_acked: "1h" } });
  await fill(queue, 1, { body: "order 4712", keys: ["order-4712"] });
  await consume(queue, 1, "ack");

  await inFourClicks(reader, async () => {
    await reader.press("Queues");
    await reader.press(queue);
    await reader.does("Find", { what: "order-4711" }, "after 3 attempts", "dialog .job-state");
  });
  const attempts = await reader.texts("dialog .attempts li > div");
  assert.deepEqual(
    attempts.map((text) => text.match(/^(\w+) after .*? on (worker-\d)/).slice(1)),
    [
      ["failed", "worker-1"],
      ["failed", "worker-1"],
      ["done", "worker-2"],
    ],
  );
  await reader.sees(MARKUP, "dialog .attempts");
  await reader.sees("TimeoutError: no answer", "dialog .attempts");
  await reader.inspect();
  await reader.page.reload();
  await reader.sees('"parcel": 17', "dialog[open] pre.result");
  await reader.press("Close");

  assert.deepEqual(await reader.texts("[data-head='Key or id']"), ["order-4712", "order-4711"]);
  await reader.press("order-4712");
  await reader.sees("order 4712", "dialog[open] pre.body");
  assert.doesNotMatch(String(await reader.texts("dialog")), /not delivered|UTC/);
  await reader.open(`queue/${queue}?tab=finished&before=2020-01-01T00:00`, "No more jobs match");
  await remove(reader, queue);
};

exports.a_running_job_shows_its_progress_and_is_cancelled = async (reader) => {
  const queue = "jobs/exports";
  await call("queue-create", { queue, attributes: { keep_finished: "7d", lease: "1h" } });
  await fill(queue, 1, { keys: ["export-7"] });
  const held = await receive(queue, 1);
  await reader.open(`queue/${queue}`);
  await reader.does("Find", { what: "export-7" }, "Attempt 1 by worker-2", "dialog .job-state");
  assert.doesNotMatch(String(await reader.texts("dialog .why")), /UTC/);
  await settle(queue, "extend", held, () => ({ delay: "1h", progress: "page 3 of 9" }));
  await reader.sees("page 3 of 9", "dialog pre.progress");
  await reader.does("Cancel job", {}, "Cancelled 1 message");
  await reader.does("Find", { what: "export-7" }, "cancelled", "dialog .job-state");
  await remove(reader, queue);
};

exports.the_retries_of_one_error_run_now_in_four_clicks = async (reader) => {
  const queue = "jobs/mail";
  const fail = async (count, reason) => {
    await fill(queue, count);
    await settle(queue, "fail", await receive(queue, count), (i) => ({ delay: "1h", reason: reason(i) }));
  };
  await call("queue-create", { queue, attributes: { lease: "1h" } });
  await fail(150, (i) => `550 mailbox ann${i}@example.org unavailable`);
  await fail(150, (i) => `550 mailbox bob${i}@example.org unavailable`);
  await fail(2, () => "HTTP 404");
  await fail(1, () => "HTTP 503");
  await fill(queue, 1); // The queue then opens on its ready messages, which is the longest way.

  await inFourClicks(reader, async () => {
    await reader.press("Queues");
    await reader.press(queue);
    await reader.sees("Run time");
    await reader.press("303 retrying");
    await reader.press("Retry these now", "550 mailbox * unavailable");
    await reader.sees("Retrying 300 messages", "#outcome");
  });
  await reader.open("cluster", "Waiting for a retry");
  await reader.click(await reader.page.$("[data-key='Waiting for a retry'] a"));
  await reader.press("HTTP 404");
  await reader.sees("Showing only", "#example");
  assert.deepEqual(await reader.texts("[data-head='Last error']"), ["HTTP 404", "HTTP 404"]);
  await reader.inspect();
  await reader.does(["Park these", "HTTP 404"], {}, "Parked 2 messages");
  // The retries that are due belong to the list, so the question must count them.
  await reader.press("Delete all");
  await reader.sees("(301 messages)", "dialog");
  await reader.answer({ confirmed: queue }, "Deleted 301 messages");
  const { ready, parked, scheduled } = await stats(queue);
  assert.deepEqual([ready, parked, scheduled], [1, 2, 0]);

  await call("recur-set", { queue, key: "digest", every: "1d", template: { body: "digest" } });
  await reader.open(`queue/${queue}?tab=recurring`);
  await reader.press("Run now");
  await reader.sees("Sent the message of digest", "#outcome");
  assert.equal((await stats(queue)).ready, 2);
  await remove(reader, queue);
};

exports.slower_jobs_are_seen_in_four_clicks = async (reader) => {
  const queue = "jobs/thumbnails";
  const sampled = (runs) => until(async () => (await call("queue-history", { queue })).samples?.at(-1).runs === runs);
  await call("queue-create", { queue, attributes: { lease: "1h" } });
  await fill(queue, 110);
  await consume(queue, 5, "ack");
  const slow = await receive(queue, 5);
  await sampled(5);
  // These jobs take four times as long as the first ones, however busy the machine is.
  const { run_ms } = (await call("queue-history", { queue })).samples.at(-1);
  await pause((4 * run_ms) / 5 + 100);
  await settle(queue, "ack", slow);
  await receive(queue, 4);
  await sampled(10);

  await inFourClicks(reader, async () => {
    await reader.press("Queues");
    await reader.press(queue);
    await reader.sees("(was ", ".cards .warn");
    await reader.sees("96 (needs ", ".cards");
    await reader.press("History");
    await reader.sees("from delivery to ack or failure");
  });
  await remove(reader, queue);
};

exports.each_kind_has_its_counts_and_one_without_a_worker_is_named = async (reader) => {
  const queue = "jobs/kinds";
  await call("queue-create", { queue, attributes: { retry_initial: "1h" } });
  await fill(queue, 3, { tag: MARKUP });
  await consume(queue, 2, "ack");
  await consume(queue, 1, "fail", "timeout");
  await fill(queue, 1, { tag: "resize" });
  const worker = call("receive", { queues: [queue], filter: "mail", wait: "60s" });
  await until(async () => (await call("explain", { queue })).unserved);
  await reader.open(`queue/${queue}?tab=kinds`, "No worker takes the kind resize.");
  assert.deepEqual((await reader.texts("[data-key=Kinds] td")).slice(0, 3), [MARKUP, "2", "1"]);
  await reader.inspect();
  await fill(queue, 1, { tag: "mail" });
  await worker;
  await remove(reader, queue);
};
