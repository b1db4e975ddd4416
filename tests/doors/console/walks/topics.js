// A topic from its making to its end.
const assert = require("node:assert/strict");
const { call, many, peek } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.a_topic_gives_its_queues_copies = async (reader) => {
  await reader.open("topics");
  await reader.does("Make a topic", { topic: "news" }, "Made news");
  await reader.does("Publish", { body: "lost" }, "no queue took it");
  await reader.sees("1", ".cards .warn");
  await reader.does("Subscribe a queue", { queue: "many/0020", filter: "red" }, "Subscribed");
  await reader.does("Add a label", { label: "owner", text: MARKUP }, "is set");
  await reader.sees(MARKUP);
  await reader.inspect();
  await reader.open("queue/many/0021?tab=topics", "No subscription");
  await reader.does("Subscribe to a topic", { topic: "news", fallback: true }, "Subscribed");
  await reader.press("news");
  await reader.does("Publish", { body: "hello", tag: "blue" }, "a copy: 1");
  assert.equal((await peek("many/0021"))[0].body, "hello");
  await reader.does("Publish", { body: "wanted", tag: "red" }, "a copy: 1");
  await reader.does(["Unsubscribe", "many/0021"], {}, "Unsubscribed");
  await reader.sees("many/0021", "main", false);
  await reader.does("Delete", { confirmed: "news" }, "Deleted news");
  await assert.rejects(call("topic-show", { topic: "news" }), /NotFound/);
};

exports.topics_have_pages = async (reader) => {
  await many(51, (i) => call("topic-create", { topic: `t${100 + i}` }));
  await reader.open("topics?find=t1", "t149");
  await reader.press("Next page");
  await reader.sees("t150", "tbody tr:only-child");
};
