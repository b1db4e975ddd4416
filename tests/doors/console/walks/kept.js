// The history of a topic: a consumed message is found, read and delivered again.
const assert = require("node:assert/strict");
const { call, consume, many, peek, tool } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

const PRODUCER_ID = "01AABBCCDDEEFF0011223344556677889A";
// The attribute in which the gateway stores a RocketMQ message's id, as field 3 of its properties.
const NOTE = { base64: Buffer.from(`\x1a${String.fromCharCode(PRODUCER_ID.length)}${PRODUCER_ID}`).toString("base64") };

exports.a_consumed_message_is_found_and_delivered_again = async (reader) => {
  const [topic, mail, stock] = ["shop", "shop:mail", "shop:stock"];
  const bodies = async (queue) => (await peek(queue)).map(({ body }) => body);
  await call("topic-create", { topic });
  await call("topic-history", { topic });
  await many(5, () => call("publish", { topic, entries: Array(250).fill({ body: "earlier" }) }));
  for (const group of ["mail", "stock"]) {
    await tool("group", "create", topic, group);
    await tool("group", "reset", topic, group, "--to", "now", "--skip-older");
  }
  await call("publish", { topic, entries: [{ body: MARKUP, keys: ["order-17"], attributes: { rocketmq: NOTE } }] });
  await consume(mail, 1, "ack");
  await consume(stock, 1, "ack");

  await reader.open(`topic/${topic}?tab=history`, "order-17");
  await reader.does("Find by key or id", { key: "order-18" }, "no such message", "dialog [role=alert]");
  await reader.answer({ key: " order-17 " }, MARKUP, "dialog");
  await reader.inspect();
  await reader.does("Deliver again", { queue: stock }, `again to ${stock}`);
  assert.deepEqual([await bodies(mail), await bodies(stock)], [[], [MARKUP]]);
  await reader.does("Find by key or id", { id: PRODUCER_ID }, MARKUP, "dialog[open]");

  await reader.open(`queue/${mail}?message=${PRODUCER_ID}`);
  await reader.sees("keeps it in its history", "dialog[open]");
  await reader.sees(MARKUP, "dialog");
  await reader.does("Deliver again", {}, `again to ${mail}`);
  await reader.open(`queue/${mail}?message=${PRODUCER_ID}`);
  await reader.sees("The message is ready", "dialog");
  await reader.sees(MARKUP, "dialog");
  assert.deepEqual(await bodies(mail), [MARKUP]);
  await reader.open("topics");
  await call("topic-delete", { topic, force: true });
  for (const queue of [mail, stock, "dlq:mail", "dlq:stock"]) {
    await call("queue-delete", { queue, force: true });
  }
};
