// The maker's Node.js client sends, receives and deletes a batch, and throws for a batch of which nothing was stored.
//
// usage: node node.js ENDPOINT ID SECRET      the queue "three" exists and takes three messages
const assert = require("node:assert/strict");
const Client = require("@alicloud/mns");

async function main(endpoint, accessKeyId, accessKeySecret) {
  const client = new Client("0", { region: "local", endpoint, accessKeyId, accessKeySecret });
  const texts = ["a", "b", "c"];
  const batch = texts.map((MessageBody) => ({ MessageBody }));
  await client.batchSendMessage("three", batch);
  await assert.rejects(client.batchSendMessage("three", batch), /QpsLimitExceeded/);
  const { body: messages } = await client.batchReceiveMessage("three", 16);
  const bodies = messages.map((message) => message.MessageBody);
  const receipts = messages.map((message) => message.ReceiptHandle);
  assert.deepEqual(bodies, texts);
  await client.batchDeleteMessage("three", receipts);
  await assert.rejects(client.receiveMessage("three"), /MessageNotExist/);
}

main(...process.argv.slice(2));
