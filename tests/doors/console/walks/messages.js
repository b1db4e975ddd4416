// Messages in each of their states, and each thing that is done to them.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { call, consume, fill, launch, peek, stats } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.a_scheduled_message_is_moved_fired_and_cancelled = async (reader) => {
  const queue = "many/0010";
  const day = new Date(Date.now() + 5 * 86400000).toISOString().slice(0, 10);
  await reader.open(`queue/${queue}?tab=scheduled`, "No messages are scheduled");
  await reader.does("Send", { body: MARKUP, delay: "1h", keys: MARKUP, pairs: `note=${MARKUP}\nn=7` }, "Sent as");
  await reader.does("Reschedule", { deliver_at: `${day}T19:00` }, "Rescheduled 1 message");
  await reader.sees("7:00:00", `time[title="${day}T10:00:00.000Z"]`); // the reader is in Tokyo
  await reader.does("Priority", { priority: 2 }, "Changed 1 message");
  const [{ id, priority, attributes }] = await peek(queue, "scheduled");
  assert.deepEqual([priority, attributes], [2, { note: MARKUP, n: 7 }]);
  await reader.does("Find", { what: MARKUP }, `note = ${MARKUP}`, "dialog");
  await reader.inspect();
  await reader.does("Deliver now", {}, "Delivering 1 message");
  await reader.open(`queue/${queue}`, MARKUP);
  await reader.does("Delete", {}, "Deleted 1 message");
  await reader.does("Find", { what: id }, "cancelled", "dialog .job-state");
  await reader.press("Close");
  await fill(queue, 3, { delay: "1h", keys: ["17"] });
  await reader.does("Find", { what: "17" }, "3 messages", "dialog");
  await reader.open(`queue/${queue}?tab=scheduled&from=${day}T00:00`, "No more messages");
  await reader.does("Find", { what: "17" }, "3 messages", "dialog");
  await reader.does("Delete all", {}, "Deleted 3 messages");
};

exports.bytes_are_sent_and_saved_unchanged = async (reader) => {
  await reader.open("queue/many/0011");
  await reader.does("Send", { body: "AP+A", base64: true }, "Sent as");
  await reader.press("base64: AP+A");
  await reader.press("Download body");
  const [{ id }] = await peek("many/0011");
  assert.deepEqual([...fs.readFileSync(await reader.downloaded(id))], [0, 255, 128]);
  await reader.press("Close");
};

exports.a_hung_consumer_is_seen_and_loses_its_messages = async (reader) => {
  const queue = "many/0012";
  await fill(queue, 4);
  await call("receive", { queues: [queue], max: 4, lease: "1h", consumer: "worker-1" });
  await reader.open(`queue/${queue}?tab=leased`);
  await reader.sees("worker-1", "[data-head='Held by']");
  await reader.sees(":", "[data-head=Since] time");
  await reader.inspect();
  await reader.does("Cancel job", {}, "Cancelled 1 message");
  await reader.does("Release", {}, "Released 1 message");
  await reader.does("Release", { all: true }, "Released 2 messages");
  assert.equal((await stats(queue)).ready, 3);
};

exports.a_consumer_is_listed_and_disconnected = async (reader) => {
  await reader.open("queue/many/0013?tab=clients", "No connected client");
  const worker = launch("holdfast", "worker", "many/0013", "--concurrency", "3", "--", "true");
  await reader.sees("3", "[data-head='Free capacity']");
  await reader.inspect();
  await reader.open("queues?find=many%2F0013");
  await reader.sees("1", "[data-head=Clients]");
  worker.kill("SIGSTOP");
  await reader.open("connections?find=many%2F0013", `:${worker.pid}`);
  await reader.does("Disconnect", {}, "Disconnected");
  await reader.sees("No connections match");
  worker.kill("SIGKILL");
};

exports.messages_are_kicked_received_and_replayed = async (reader) => {
  const queue = "many/0014";
  await call("queue-set", { queue, attributes: { retain_acked: "1h" } });
  await fill(queue, 4);
  await consume(queue, 4, "park", MARKUP);
  await reader.open(`queue/${queue}?tab=parked`, MARKUP);
  await reader.inspect();
  await reader.does("Delete", {}, "Deleted 1 message");
  await reader.press("Retry");
  await reader.sees("1 message ready again", "#outcome");
  await reader.does("Retry many", {}, "2 messages ready again");
  await reader.press("Ready");
  for (const kind of ["release", "ack"]) {
    await reader.does("Receive", { max: 5, kind }, "Received 3 messages", "dialog");
    await reader.press("Close");
  }
  await reader.press("Finished");
  await reader.press("Kept for replay");
  await reader.press("Replay");
  await reader.sees("1 message ready again", "#outcome");
  await reader.does("Replay many", {}, "2 messages ready again");
  assert.equal((await stats(queue)).ready, 3);
};

exports.dead_letters_tell_why_and_go_back = async (reader) => {
  const [queue, dead] = ["many/0015", "many/0016"];
  await call("queue-set", { queue, attributes: { dead_letter: dead } });
  const { results } = await fill(queue, 250);
  await consume(queue, 250, "reject", MARKUP);
  await reader.open(`queue/${queue}`);
  await reader.sees("250", ".cards .bad");
  await reader.does(
    "Find",
    { what: results[0].id },
    `Dead-lettered in ${queue} after 1 attempt, the last by worker-1 (rejected)`,
    "dialog",
  );
  await reader.press(dead);
  await reader.sees(`From ${queue}: ${MARKUP}`);
  await reader.does("Redrive dead letters", { dry_run: true }, "Started");
  await reader.sees("250 would be moved");
  await reader.does("Redrive dead letters", { rate: 1 }, "Started");
  await reader.sees("of at most 250 moved");
  await reader.press("Pause", "running");
  await reader.sees("paused");
  await reader.inspect();
  await reader.press("Resume", "paused");
  await reader.press("Stop", "running");
  await reader.sees("cancelled");
  await reader.does("Redrive dead letters", {}, "Started");
  await reader.sees("No messages are ready");
  await reader.open(`queue/${queue}`);
  await reader.does("Move to another queue", { target: "many/0017" }, "Started");
  await reader.sees("No messages are ready");
  assert.equal((await stats("many/0017")).ready, 250);
};
