// A topic from its making to its end.
const assert = require("node:assert/strict");
const { call, many, peek, until } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.a_topic_gives_its_queues_copies = async (reader) => {
  await reader.open("topics");
  await reader.does("Create topic", { topic: "news" }, "Created news");
  await reader.does("Publish", { body: "refused" }, "No queue subscribes", "dialog [role=alert]");
  await reader.press("Close");
  await reader.does("Subscribe a queue", { queue: "many/0020", filter: "red" }, "Subscribed");
  await reader.does("Publish", { body: "lost" }, "no subscription matched");
  await reader.sees("1", ".cards .warn");
  await reader.press("Settings");
  await reader.does("Add a label", { label: "owner", text: MARKUP }, "is set");
  await reader.sees(MARKUP);
  await reader.inspect();
  await reader.open("queue/many/0021?tab=topics", "No subscription");
  await reader.does("Subscribe to a topic", { topic: "news", fallback: true }, "Subscribed");
  await reader.press("news");
  await reader.does("Publish", { body: "hello", tag: "blue" }, "to 1 queue");
  assert.equal((await peek("many/0021"))[0].body, "hello");
  await reader.does("Publish", { body: "wanted", tag: "red" }, "to 1 queue");
  await reader.does(["Unsubscribe", "many/0021"], {}, "Unsubscribed");
  await reader.sees("many/0021", "main", false);
  await reader.does("Delete topic", { confirmed: "news" }, "Deleted news");
  await assert.rejects(call("topic-show", { topic: "news" }), /NotFound/);
};

exports.topics_have_pages = async (reader) => {
  await many(51, (i) => call("topic-create", { topic: `t${100 + i}` }));
  await reader.open("topics?find=t1", "t149");
  await reader.press("Next page");
  await reader.sees("t150", "tbody tr:only-child");
};

exports.timers_and_undecided_messages_are_handled = async (reader) => {
  const [topic, queue] = ["held", "many/0022"];
  const bodies = async () => (await peek(queue)).map(({ body }) => body);
  await call("topic-create", { topic });
  await reader.open(`topic/${topic}`);
  await reader.does("Subscribe a queue", { queue, where: "amount >" }, "position 9", "dialog [role=alert]");
  await reader.answer({ where: "amount > 100 OR note = '<img src=x>'" }, "Subscribed");
  await reader.does("Edit", { filter: "*" }, "Subscribed");
  await reader.sees("note = '<img src=x>'", "[data-head=Where]");
  await reader.inspect();

  await reader.press("Timers");
  for (const body of ["moved", MARKUP]) {
    await reader.does("Publish", { body, delay: "1h", timer: true, pairs: "amount=101" }, "The timer is set");
  }
  await reader.inspect();
  await reader.does(["Delete", MARKUP], {}, "Deleted 1 message");
  await reader.does("Reschedule", { delay: "3d" }, "Rescheduled 1 message");
  const { messages } = await call("topic-peek", { topic });
  assert.deepEqual(
    messages.map(({ next_visible_at }) => next_visible_at > Date.now() + 2 * 86400000),
    [true],
  );
  await reader.does("Deliver now", {}, "Delivering 1 message");
  await until(async () => (await bodies()).length === 1);

  for (const body of ["paid", "abandoned"]) {
    await call("topic-prepare", { topic, send: { body, attributes: { amount: 101 } } });
  }
  await reader.press("Undecided");
  await reader.sees("abandoned");
  await reader.inspect();
  await reader.does(["Roll back", "abandoned"], {}, "Rolled back");
  await reader.does(["Commit", "paid"], {}, "Committed to 1 queue");
  await reader.sees("No undecided messages");
  assert.deepEqual(await bodies(), ["moved", "paid"]);

  await reader.press("Settings");
  await reader.does("Change", { check_interval: "2m", max_held: 5 }, "are changed");
  const [{ check_interval, max_held }] = (await call("topic-show", { topic })).topics;
  assert.deepEqual([check_interval, max_held], [120000, 5]);
  await reader.does("Change", { access: "publisher" }, "are changed");
  await reader.sees("only its publisher");
  await reader.does("Change", { access: "shared" }, "are changed");
  await reader.sees("every user who may publish");
};
