// What the type declarations must accept and reject. This is compiled, not run.

import { Client, HoldfastError, type Message, QueueFull, QueueNotFound } from "holdfast-client";
import { tracing } from "holdfast-client/otel";
import { startServer } from "holdfast-client/testing";

const client = new Client({ hooks: tracing() });
const mail = client.queue<{ to: string }>("mail");

mail.work((message: Message<{ to: string }>) => client.tx({ ack: [message], send: [{ queue: "log", json: 1 }] }));
for (const result of await mail.sendBatch([{ json: { to: "ann" } }, { body: "text", delay: "1s" }])) {
  console.log(result.id);
}
export const outcomes = (error: QueueFull) => error.results.map((r) => (r instanceof HoldfastError ? r.status : r.id));
export const retryAfter = (error: QueueFull | QueueNotFound) => (error instanceof QueueFull ? 0 : error.retryAfter);
(await client.ops.peek({ queue: "mail" })).messages[0].sentAt?.getTime();
export const timedOut = (await mail.wait({ key: "k", timeout: "1m" })).attempts[0].outcome === "timedOut";
const server = await startServer();
await server.drainBundle(mail.bundle("b"), { mail: (message: Message<{ to: string }>) => message.json().to, log() {} });

new Client({ cluster: process.env.CLUSTER, token: process.env.TOKEN });
await mail.send("text", { key: process.env.KEY, delay: undefined });
await mail.receive({ filter: process.env.FILTER });

// @ts-expect-error: a bundle is given by its handle
await mail.send("text", { bundle: "b" });
// @ts-expect-error: a job in this state has not ended
await mail.finished({ state: "running" });
// @ts-expect-error: not the queue's type
await mail.sendJson({ to: 1 });
// @ts-expect-error: not a body
await mail.send({ to: "ann" });
// @ts-expect-error: no such choice
await mail.create({ retry: "sometimes" });
// @ts-expect-error: the queue is required
await client.ops.peek({});
// @ts-expect-error: no new time
await mail.reschedule({ key: "k" });
