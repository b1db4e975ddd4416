// What the conformance suite cannot see through a driver: JavaScript's values, mistakes and ways to stop.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import {
  Client,
  Closed,
  ForceRequired,
  InvalidArgument,
  Jobs,
  Later,
  MessageState,
  QueueExists,
} from "holdfast-client";
import { tracing } from "holdfast-client/otel";
import { startServer } from "holdfast-client/testing";
import { scenario, until } from "./scenario.js";

const naming = (word) => (error) => error instanceof InvalidArgument && error.message.includes(word);

test("mistakes in the client's options are named", () => {
  assert.throws(() => new Client("localhost:7400"), naming("cluster"));
  assert.throws(() => new Client({ clutser: "a" }), naming("clutser"));
  assert.throws(() => new Client({ cluster: "http://a:1" }), naming("HOST:PORT"));
  assert.throws(() => new Client({ timeout: "10" }), naming("timeout"));
  const queue = new Client({ tls: { checkServerIdentity() {} } }).queue("q");
  assert.throws(() => queue.work(() => {}), naming("tls"));
  assert.throws(() => queue.work(() => {}, { concurrency: "8" }), naming("concurrency"));
  assert.throws(() => queue.work(() => {}, { giveUpAfter: 0 }), naming("giveUpAfter"));
  assert.throws(() => queue.work(() => {}, { minLife: 5 }), naming("minLife"));
  assert.throws(() => queue.work(() => {}, { concurency: 8 }), naming("concurency"));
});

scenario("a mistake in one send is named, and spares the others", {}, async (queue) => {
  const mistakes = {
    body: queue.send({ to: "ann" }),
    json: queue.sendJson(undefined),
    JSON: queue.sendJson(1n),
    delay: queue.send("x", { delay: "3 days" }),
    ttl: queue.send("x", { ttl: Number.NaN }),
    deliverAt: queue.send("x", { deliverAt: new Date("soon") }),
    dedup_id: queue.send("x", { dedup_id: "d" }),
    "attributes.when": queue.send("x", { attributes: { when: new Date() } }),
    attributes: queue.sendJson(1, { attributes: new Map([["a", 1]]) }),
    "dedupId has 999 bytes": queue.send("x", { dedupId: "d".repeat(999) }),
    "0 to 60000 ms": queue.receive({ wait: "1d" }),
    maxFailures: queue.set({ maxFailures: -1 }),
    priority: queue.send("x", { priority: 17 }),
    "either key or id": queue.cancel("order-17"),
  };
  const checks = Object.entries(mistakes).map(([word, call]) => assert.rejects(call, naming(word)));
  await Promise.all([...checks, queue.send("good")]);
  assert.equal((await queue.stats()).ready, 1);
});

scenario("a change that deletes messages needs force", {}, async (queue) => {
  await queue.send("waits");
  await assert.rejects(queue.set({ retention: "1m" }), ForceRequired);
  await queue.set({ retention: "1m" }, { force: true });
  assert.equal((await queue.stats()).attributes.retention, 60_000);
});

scenario("durations and times", { lease: "1.5m", maxDelay: "400d" }, async (queue) => {
  assert.equal((await queue.stats()).name, "q");
  assert.equal(await queue.create({ lease: 90_000, maxDelay: 400 * 86_400_000 }), false);
  await assert.rejects(queue.create({ lease: "1m 29s", maxDelay: "400d" }), QueueExists);
  const deliverAt = new Date(Date.now() + 100 * 86_400_000);
  assert.deepEqual((await queue.send("x", { deliverAt })).due, deliverAt);
});

scenario("values reach a handler as they were sent", {}, async (queue, server) => {
  const attributes = { ["__proto__"]: "x", big: 2n ** 60n, wide: 2 ** 40, data: Buffer.of(0, 255), none: null };
  const body = new Uint8Array([9, 1, 2, 9]);
  const sent = queue.send(body.subarray(1, 3), { attributes, key: "a", keys: ["b"] });
  body.fill(0);
  const { id } = await sent;
  const seen = [];
  await server.drain("q", (message) => seen.push([message.id, message.body, message.attributes, message.keys]));
  assert.deepEqual(seen, [[id, Buffer.of(1, 2), attributes, ["a", "b"]]]);
});

scenario("a batch may exceed a request", {}, async (queue, server) => {
  const numbers = Array.from({ length: 700 }, (_, index) => index);
  await queue.sendBatch(numbers.map((json) => ({ json, attributes: { pad: "x".repeat(json < 60 ? 200_000 : 1) } })));
  const seen = [];
  await server.drain("q", (message) => seen.push(message.json()), { ahead: 50, timeout: "100s" });
  assert.deepEqual(seen, numbers);
});

scenario("anything may be thrown", { retryInitial: "1h" }, async (queue, server) => {
  const thrown = [undefined, Object.create(null), new Error("é".repeat(5000))];
  await queue.sendBatch(thrown.map((_, json) => ({ json })));
  const reported = [];
  await server.drain("q", (message) => Promise.reject(thrown[message.json()]), { onError: (e) => reported.push(e) });
  assert.deepEqual(reported, thrown);
  const { messages } = await server.client.ops.peek({ queue: "q", state: MessageState.SCHEDULED });
  assert.equal(messages.filter((message) => message.failures === 1 && message.lastError).length, 3);
});

scenario("a handler that has settled its message is not cancelled", { lease: "8s" }, async (queue, server) => {
  await queue.send("x");
  const events = [];
  const handle = async (message) => {
    await message.finish();
    await sleep(6000); // past the first renewal, which is rejected
    events.push(message.signal.aborted);
  };
  await server.drain("q", handle, { onError: (error) => events.push(error) });
  assert.deepEqual(events, [false]);
});

scenario("a lease above the queue's limit works", { maxLeaseTotal: "1m" }, async (queue, server) => {
  await queue.send("x");
  await server.drain("q", () => {}, { lease: "2h", grace: "30d" });
  assert.equal((await queue.stats()).ackedTotal, 1);
});

scenario("an aborted call leaves nothing behind", {}, async (queue) => {
  const controller = new AbortController();
  const calls = [queue.send("never", controller), queue.receive({ wait: "50s", signal: controller.signal })];
  controller.abort();
  await Promise.all(calls.map((call) => assert.rejects(call, { name: "AbortError" })));
  await queue.send("x");
  const [message] = await queue.receive({ wait: "50s" });
  assert.deepEqual([message.text(), message.deliveries], ["x", 1]);
});

scenario("close waits for sends, and releases a cancelled handler's message", {}, async (queue, server) => {
  const client = new Client({ cluster: server.address });
  await queue.send("x");
  await new Promise((begun) => {
    const handle = (message) => {
      begun();
      return once(message.signal, "abort");
    };
    client.queue("q").work(handle, { grace: 0, onError() {} });
  });
  const sent = client.queue("q").send("y");
  await client.close();
  await sent;
  await assert.rejects(client.queue("q").send("z"), Closed);
  const { ready, failed } = await queue.stats();
  assert.deepEqual([ready, failed], [2, 0]);
});

scenario("a second delivery links to its send", {}, async (_, server) => {
  const exporter = new InMemorySpanExporter();
  const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
  const client = new Client({ cluster: server.address, hooks: tracing(provider) });
  await client.tx({ send: [{ queue: "q", body: "x" }] });
  await new Promise((done) => {
    client.queue("q").work((message) => (message.deliveries === 1 ? Promise.reject(new Later(0)) : done()));
  });
  await client.close();
  await provider.forceFlush();
  const [send, first, second] = exporter.getFinishedSpans();
  const { spanId } = send.spanContext();
  assert.deepEqual([send.name, first.name, first.status.code], ["send q", "process q", 0]);
  assert.equal(first.parentSpanContext.spanId, spanId);
  assert.deepEqual([second.parentSpanContext?.spanId, second.links[0].context.spanId], [undefined, spanId]);
});

test("a kind keeps its priority if the option is undefined", () => {
  const kind = new Jobs().kind("urgent", { priority: 2 });
  const priorityWith = (priority) => kind.job({}, { priority }).priority;
  assert.deepEqual([priorityWith(undefined), priorityWith(9)], [2, 9]);
});

test("a missing holdfastd is explained", async (t) => {
  const program = process.env.HOLDFASTD;
  t.after(() => Object.assign(process.env, { HOLDFASTD: program }));
  process.env.HOLDFASTD = "./no-such-program";
  await assert.rejects(startServer(), /ENOENT.*set HOLDFASTD/);
});

scenario("topics hold timers and prepared messages", {}, async (queue, { client }) => {
  const orders = client.topic("orders");
  const attributes = { amount: 200 };
  await orders.create();
  await Promise.all([
    // This publish must not share a request with the timers.
    assert.rejects(orders.publish("unrouted", { attributes, delay: "1h" }), { status: "NoSubscriber" }),
    ...["moved", "cancelled"].map((key) => orders.publishWhenDue({ body: key, key, delay: "1h", attributes })),
  ]);
  const kept = await orders.prepare({ body: "kept", attributes });
  const dropped = await orders.prepare({ body: "dropped", attributes });
  await orders.subscribe("q", { where: "amount > 100" });
  await orders.publish("small", { attributes: { amount: 1 } });
  assert.equal((await queue.stats()).sent, 0);

  await orders.commit(kept);
  await orders.rollback(dropped);
  await assert.rejects(orders.commit(dropped), { status: "AlreadyDecided" });
  assert.equal(await orders.cancel({ key: "cancelled" }), 1);
  assert.equal(await orders.reschedule({ key: "moved", delay: 0 }), 1);
  for (const body of ["kept", "moved"]) {
    assert.equal((await queue.receive({ wait: "1m" }))[0].text(), body);
  }

  await client.ops.topicSet({ topic: "orders", checkAfter: 0 });
  const forgotten = await orders.prepare({ json: 1 });
  assert.equal((await orders.check({ max: 5, wait: "1m" }))[0].id, forgotten);
});

scenario("a queue has a push target", {}, async (queue, { client }) => {
  await queue.setPush("http://127.0.0.1:9/jobs", { timeout: "5s", rejectOn: "400" });
  assert.equal((await client.ops.pushList()).targets[0].attributes.timeout, 5000);
  await queue.removePush();
  assert.deepEqual((await client.ops.pushList()).targets, []);
});

test("a client without an address uses the test node, whenever it was created", async (t) => {
  const real = await startServer();
  t.after(() => real.close());
  await real.client.queue("q").create();
  const early = new Client().queue("q");
  await early.send("before the test");
  const seen = [];
  const worker = early.work((message) => seen.push(message.text()), { onError() {} });
  t.after(() => worker.stop());
  await until(() => seen.length === 1);

  const server = await startServer();
  t.after(() => server.close());
  assert.equal(await early.ensure(), true);
  await early.send("early");
  await new Client({ tls: true, token: "for the real cluster" }).queue("q").send("late");
  await until(() => seen.length === 3);
  assert.equal(process.env.HOLDFAST_CLUSTER, server.address);
  const explicit = new Client({ cluster: real.address }).queue("q");
  assert.deepEqual([(await explicit.stats()).sent, (await server.client.queue("q").stats()).sent], [1, 2]);
});

scenario("a strict drain reports an unexpected error, and no verdict", { retryInitial: 0 }, async (queue, server) => {
  await queue.send("x");
  const fail = () => assert.fail("a bug");
  await assert.rejects(server.drain("q", fail, { strict: true }), /a bug/);
  await server.fireAll("q");
  await server.drain("q", () => Promise.reject(new Later("1h")), { strict: true });
  assert.equal((await queue.stats()).scheduled, 1);
});

scenario("a bundle drains with added parts and its final job", {}, async (queue, server) => {
  const rows = server.client.queue("rows");
  await rows.create();
  const bundle = queue.bundle("import");
  await bundle.open();
  await rows.send("folder", { bundle });
  await bundle.close({ body: "final" });
  const counts = [];
  const handlers = {
    q: (job) => counts.push(job.bundleCounts),
    rows: (row) => row.text() === "folder" && row.finish({ send: [{ body: "file", bundle: row.bundle }] }),
  };
  assert.equal((await server.drainBundle(bundle, handlers, { strict: true })).state, "finished");
  assert.deepEqual(counts, [{ bundle: "import", succeeded: 2, dead: 0, removed: 0 }]);
  await assert.rejects(rows.send("x", { bundle: "import" }), naming("queue.bundle"));
});
