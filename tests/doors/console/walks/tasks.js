// Tasks of Celery and Django, and their results.
const assert = require("node:assert/strict");
const { call, consume, fill, peek, stats, traceback } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

const celery = (task, argsrepr, kwargsrepr = "{}") => ({
  body: JSON.stringify({ body: "gASV", headers: { task, argsrepr, kwargsrepr } }),
  attributes: { task },
});

exports.one_task_among_a_thousand_with_the_same_error_is_retried_in_five_clicks = async (reader) => {
  const [queue, error] = ["tasks/celery", traceback("TimeoutError")];
  await call("queue-create", { queue });
  for (const count of [250, 250, 250, 1, 250]) {
    await fill(queue, count, count > 1 ? celery("shop.mail", "(1,)") : celery("shop.charge", `(17, '${MARKUP}')`));
    await consume(queue, count, "reject", error);
  }
  await reader.open("cluster");
  await reader.page.evaluate(() => {
    window.taskClicks = 0;
    addEventListener("click", () => window.taskClicks++);
    dispatchEvent(new Event("refresh"));
  });
  await reader.press(queue);
  await reader.sees("shop.mail(1)");
  await reader.page.click("[name=task]");
  await reader.page.keyboard.type("charge");
  await reader.sees("shop.mail(1)", "main", false);
  await reader.press(`shop.charge(17, '${MARKUP}')`);
  await reader.sees(error, "dialog pre.error");
  await reader.inspect();
  await reader.press("Retry");
  await reader.sees("1 message ready again", "#outcome");
  assert.equal(await reader.page.evaluate(() => window.taskClicks), 4);
  assert.deepEqual(
    (await peek(queue)).map(({ attributes }) => attributes.task),
    ["shop.charge"],
  );

  await consume(queue, 1, "reject", error);
  await reader.does("Find", { what: "mail" }, "Showing the tasks");
  await reader.sees("shop.mail(1)");
  await reader.press("Retry matching");
  await reader.sees("1,000 failed tasks (shop.mail)", "dialog");
  await reader.answer({}, "Retried 1,000 messages");
  assert.equal((await stats(queue)).dead, 1);

  const body = '{"args": [1724442618569203714, ""], "kwargs": {"to": "ann"}}';
  await fill(queue, 1, { body, attributes: { task: "shop.confirm" } });
  await fill(queue, 1, { body: "not JSON", attributes: { task: "shop.confirm" } });
  await reader.open(`queue/${queue}?tab=ready&task=confirm`, 'shop.confirm(1724442618569203714, "", to="ann")');
  await reader.sees("not JSON");
  await reader.inspect();
  await call("queue-delete", { queue, force: true });
};

exports.results_of_tasks_are_no_backlog = async (reader) => {
  const queue = "tasks/results/celery";
  await call("queue-create", { queue });
  await fill(queue, 7, { delay: "1d", ttl: "1ms" });
  await reader.open("queues?find=tasks/results", "holds 7 results");
  assert.deepEqual(await reader.texts(":is([data-head=Ready], [data-head=Scheduled])"), ["0", "0"]);
  await reader.open(`queue/${queue}`, "It needs no consumer");
  await reader.open("topics");
  await call("queue-delete", { queue, force: true });
};
