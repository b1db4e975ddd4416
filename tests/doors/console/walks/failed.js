// Dead letters, the way that messages are shown, and the reasons why they are not delivered.
const assert = require("node:assert/strict");
const { call, consume, fill, peek, stats, traceback } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

async function fail(queue, count, error, entry) {
  await fill(queue, count, entry);
  await consume(queue, count, "reject", error);
}

exports.dead_letters_are_grouped_and_handled_in_bulk = async (reader) => {
  const [queue, neighbour, dead] = ["many/0060", "many/0061", "many/0062"];
  const counts = async () => {
    const { ready = 0, dead: left = 0 } = await stats(queue);
    return [ready, left];
  };
  const select = async (...rows) => {
    for (const row of rows) {
      await reader.page.click(`[data-key="Dead letters"] tr:nth-child(${row}) input`);
    }
  };
  for (const source of [queue, neighbour]) {
    await call("queue-set", { queue: source, attributes: { dead_letter: dead } });
  }
  await fail(neighbour, 1, "not ours");
  await fail(queue, 60, traceback("TimeoutError"), { keys: ["order-17"] });
  await fail(queue, 3, `${MARKUP}\n    at send (mailer.js:41)`);
  await fail(queue, 2, "disk full");
  await reader.open(`queue/${queue}`, "TimeoutError"); // the first tab that has messages
  assert.deepEqual(await reader.texts("[data-key=Errors] :is(a, .number[data-head])"), [
    "TimeoutError",
    "60",
    MARKUP,
    "3",
    "disk full",
    "2",
  ]);
  await reader.sees("order-17", "[data-head=Key]");
  for (const size of ["phone", "desktop"]) {
    await reader.screen(size, "light");
    assert.ok(await reader.isOnFirstScreen("[data-key='Dead letters'] tbody tr"), size);
  }
  await reader.inspect();

  await select(1, 3);
  await fail(queue, 1, "disk full");
  await reader.sees("66", ".cards .bad"); // a refresh keeps the selection
  await reader.press("Retry selected");
  await reader.sees("Retried 2 messages", "#outcome");
  await select(2);
  await reader.does("Delete selected", {}, "Deleted 1 message");
  assert.deepEqual(await counts(), [2, 63]);

  await reader.press(MARKUP);
  await reader.sees(`${MARKUP}\n    at send`, "#example pre");
  assert.equal((await reader.texts(".pick")).length, 3);
  await reader.inspect();
  await reader.does(["Retry these", MARKUP], {}, "Retried 3 messages");
  await reader.does(["Delete these", "disk full"], {}, "Deleted 3 messages");
  await reader.page.click("#select-all");
  await reader.does("Delete selected", {}, "Deleted 50 messages");
  assert.deepEqual(await counts(), [5, 7]);

  await call("queue-set", { queue, attributes: { max_messages: 8 } });
  await reader.does("Retry all", {}, "Retried 3 messages. 4 skipped because");
  await reader.does("Delete all", { confirmed: queue }, "Deleted 4 messages");
  await reader.sees("No dead letters");

  await reader.open("queues?find=many%2F006", "holds 1 dead letter");
  assert.deepEqual(await reader.texts(`[data-key="${dead}"] [data-head=Ready]`), ["0"]);
  await reader.open("queues?find=many%2F006&order=dead");
  await reader.sees(neighbour, "tbody tr:only-child");
  await reader.open(`queue/${dead}`, `From ${neighbour}: not ours`);
  await reader.press("Retry");
  await reader.sees("Retried 1 message", "#outcome");
  assert.equal((await peek(neighbour)).length, 1);
};

exports.a_failed_job_is_counted_once_in_eight_tabs = async (reader) => {
  const queue = "many/0066";
  await call("queue-set", { queue, attributes: { retry: "fixed", retry_initial: "1h", retry_max: "1h" } });
  await fail(queue, 1, "parked for good");
  await fill(queue, 1, { body: "once more" });
  await consume(queue, 1, "fail", "timed out");
  await fill(queue, 1, { body: "tomorrow", delay: "1d" });
  await reader.open(`queue/${queue}`, "timed out");
  assert.equal((await reader.texts("main .tabs a")).length, 8);
  assert.deepEqual(await reader.texts("main nav small"), ["0", "0", "2", "1", "0"]);
  await reader.sees("2 (1 retrying)", ".cards");
  await reader.sees(":", "[data-head='Next attempt'] time");
  await reader.sees("tomorrow", "main", false);
  await reader.inspect();
  await reader.press("All");
  await reader.sees("tomorrow");
  await reader.press("Dead letters");
  await reader.press("Parked");
  await reader.sees("Retry many");
  await reader.open("queues?find=many%2F0066", "2 (1 retrying)");
};

exports.an_open_message_has_a_url = async (reader) => {
  const [queue, { page }] = ["many/0067", reader];
  const isClosed = () =>
    reader.wait(() => !document.querySelector("dialog[open]") && !location.hash.includes("message="));
  await call("queue-set", { queue, attributes: { dead_letter: "many/0068" } });
  await fail(queue, 1, "no stock", { body: "order 18" });
  await reader.open(`queue/${queue}`);
  await reader.press("order 18");
  await reader.sees("no stock", "dialog[open]");
  const url = page.url();
  await page.reload();
  await reader.sees("no stock", "dialog[open]");
  await page.goBack();
  await isClosed();
  await page.goForward();
  await reader.sees("no stock", "dialog[open]");
  await reader.does("Delete", {}, "Deleted 1 message");
  await isClosed();
  await reader.open(url.split("#/")[1]);
  await reader.sees("Ended", "dialog[open] .job-state");
  await reader.press("Close");
  await isClosed();
};

exports.json_is_indented_without_changing_a_value = async (reader) => {
  const queue = "many/0063";
  const body = '{"id":9007199254740993,"price":1.10,"2":[1e400, { }],"note":"a, {b}: \\" \\\\"}';
  await fill(queue, 1, { body, keys: ["order-17"], group: "ann", delay: "1h" });
  await reader.open(`queue/${queue}`, "9007199254740993");
  assert.deepEqual(await reader.texts("[data-head=Key], [data-head=Group]"), ["order-17", "ann"]);
  await reader.screen("phone", "light");
  assert.ok(await reader.isOnFirstScreen("#tab tbody tr"));
  await reader.screen("desktop", "light");
  await reader.press(body);
  await reader.sees("Why is it not delivered?", "dialog .why");
  assert.deepEqual((await reader.texts("pre.body"))[0].split("\n"), [
    "{",
    '  "id": 9007199254740993,',
    '  "price": 1.10,',
    '  "2": [',
    "    1e400,",
    "    {}",
    "  ],",
    '  "note": "a, {b}: \\" \\\\"',
    "}",
  ]);
  await reader.inspect();
  await reader.press("Close");
};

exports.the_cluster_explains_a_queue_a_message_and_a_key = async (reader) => {
  const queue = "many/0064";
  const explanation = async (by) =>
    (await call("explain", { queue, ...by })).explanation.replace(
      `run 'holdfast queue resume ${queue}'`,
      "click Resume",
    );
  await call("queue-set", { queue, attributes: { dead_letter: "many/0065" } });
  await fail(queue, 1, MARKUP, { keys: ["order-17"] });
  const [{ id }] = (await fill(queue, 1, { body: "waiting" })).results;
  await call("pause", { queue, mode: "receive", reason: MARKUP });
  await reader.open(`queue/${queue}`);
  await reader.press("waiting");
  await reader.sees(await explanation({ id }), "dialog .why");
  await reader.press("Close");
  await reader.press("Why is it not delivered?");
  await reader.sees(await explanation(), "dialog");
  await reader.inspect();
  await reader.answer({ what: "order-18" }, await explanation({ key: "order-18" }), "dialog");
  await reader.answer({ what: " order-17 " }, "many/0065", "dialog .why");
  await reader.sees(MARKUP, "dialog pre.error");
  await reader.inspect();
  await reader.press("Close");
};
