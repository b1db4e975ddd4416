// Handlers that only JavaScript has: those that block the event loop, generators, and its kinds of errors.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { InvalidArgument, Later, MessageState, QueueNotFound, Reject, serve } from "holdfast-client";
import { scenario, until } from "./scenario.js";

const quiet = { onError() {} };
const bodies = (...texts) => texts.map((body) => ({ body }));

async function parkedErrors({ client }) {
  const { messages } = await client.ops.peek({ queue: "q", state: MessageState.PARKED });
  return messages.map((message) => message.lastError);
}

/** Blocks the event loop until the queue's counter has this value. */
function blockUntil(server, counter, value) {
  const cli = join(dirname(process.env.HOLDFASTD), "holdfast");
  const pattern = new RegExp(`"${counter}": ?${value}\\b`);
  const deadline = performance.now() + 60_000;
  while (!pattern.test(execFileSync(cli, ["--cluster", server.address, "--json", "stats", "q"]))) {
    assert.ok(performance.now() < deadline, `${counter} is not ${value}`);
    execFileSync("sleep", ["0.05"]);
  }
}

scenario("a handler's time counts from its own start", { maxFailures: 1 }, async (queue, server) => {
  await queue.sendBatch(bodies(..."0123456789ab"));
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
  await server.drain("q", block, { concurrency: 12, giveUpAfter: "3s", strict: true });
  assert.equal((await queue.stats()).ackedTotal, 12);
});

scenario("a result is settled while the next handler blocks", { maxFailures: 1 }, async (queue, server) => {
  await queue.sendBatch(bodies("ack", "ack", "await acks", "fail", "await the failure"));
  const handle = async (message) => {
    await null;
    assert.notEqual(message.text(), "fail");
    if (message.text().startsWith("await")) {
      blockUntil(server, ...(message.text() === "await acks" ? ["acked_total", 2] : ["parked", 1]));
    }
  };
  await server.drain("q", handle, { concurrency: 5, timeout: "100s", ...quiet });
  assert.equal((await queue.stats()).ackedTotal, 4);
});

scenario("a handler that blocks for good gives back the others", { maxFailures: 1 }, async (queue, server) => {
  await queue.sendBatch(bodies("stuck", "a", "b", "c"));
  const program = `
    const { Client } = require("holdfast-client");
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    new Client().queue("q").work(block, { concurrency: 3, giveUpAfter: 200 });`;
  const child = spawn(process.execPath, ["-e", program], { timeout: 120_000, killSignal: "SIGKILL" });
  try {
    assert.match(String(await once(child.stderr, "data")), /give_up_after \(200ms\), and the event loop is blocked/);
    await until(async () => (await queue.stats()).ready === 3);
  } finally {
    child.kill("SIGKILL");
  }
  assert.deepEqual(await parkedErrors(server), ["the handler exceeded give_up_after (200ms)"]);
  const deliveries = (await queue.receive({ max: 3 })).map((message) => message.deliveries);
  assert.deepEqual(deliveries, [1, 1, 1]);
});

scenario("a generator is never acked", { maxFailures: 1 }, async (queue, server) => {
  const generators = [function* () {}, async function* () {}];
  for (const generator of generators) {
    assert.throws(() => queue.work(generator), InvalidArgument);
  }
  await queue.sendBatch([{ json: 0 }, { json: 1 }]);
  await server.drain("q", (message) => generators[message.json()](), quiet);
  const errors = await parkedErrors(server);
  assert.equal(errors.filter((error) => error.includes("returned a generator")).length, 2);
});

scenario("a verdict that is returned counts as thrown", {}, async (queue, server) => {
  await queue.sendBatch([{ json: 0 }, { json: 1 }]);
  await server.drain("q", (message) => (message.json() ? new Reject("no") : Promise.resolve(new Later("1h"))));
  const { parked, scheduled, ackedTotal } = await queue.stats();
  assert.deepEqual([parked, scheduled, ackedTotal], [1, 1, 0]);
});

scenario("the stored error has every cause", { maxFailures: 1 }, async (queue, server) => {
  const cause = new AggregateError([new Error("ECONNREFUSED ::1"), new Error("ECONNREFUSED 127.0.0.1")]);
  await queue.send("x");
  await server.drain("q", () => Promise.reject(new TypeError("fetch failed", { cause })), quiet);
  assert.match((await parkedErrors(server))[0], /^TypeError: fetch failed\n.*::1\n.*127\.0\.0\.1\n {4}at /s);
});

scenario("a worker that cannot start says so", {}, async (_, { client }) => {
  const reported = [];
  const worker = client.queue("mial").work(() => {}, { onError: (error) => reported.push(error.status) });
  await assert.rejects(worker.done, QueueNotFound);
  assert.deepEqual(reported, ["QueueNotFound"]);
});

scenario("serve ends when it is aborted, and removes its signal handlers", {}, async (queue) => {
  const controller = new AbortController();
  const before = process.listenerCount("SIGTERM");
  await queue.send("x");
  await serve([queue.work(() => controller.abort())], { signal: controller.signal });
  assert.deepEqual([(await queue.stats()).ackedTotal, process.listenerCount("SIGTERM")], [1, before]);
});

scenario("one stop that reaches npm start and its worker is graceful", {}, async (queue) => {
  // The handler signals npm once it has its own signal, and ends 300 ms later. It adds no listener that would last.
  const program = `
    const { once } = require("node:events");
    const { Client, serve } = require("holdfast-client");
    serve([new Client().queue("q").work(async () => {
      const signalled = once(process, "SIGTERM");
      console.log(String(process.pid));
      await signalled;
      process.kill(process.ppid, "SIGTERM");
      await new Promise((resolve) => setTimeout(resolve, 300));
    })]);`;
  mkdirSync("service");
  writeFileSync("service/worker.js", program);
  writeFileSync("service/package.json", JSON.stringify({ scripts: { start: "exec node worker.js" } }));
  await queue.send("x");
  const options = { cwd: "service", stdio: ["ignore", "pipe", "inherit"], timeout: 120_000, killSignal: "SIGKILL" };
  const npm = spawn("npm", ["start", "--silent", "--offline", "--no-update-notifier"], options);
  const [pid] = await once(createInterface(npm.stdout), "line");
  process.kill(Number(pid), "SIGTERM");
  await once(npm, "close");
  assert.equal((await queue.stats()).ackedTotal, 1);
});
