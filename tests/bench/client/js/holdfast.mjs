// The load through the JavaScript client.

import { setTimeout } from "node:timers/promises";
import { Client } from "holdfast-client";
import { concurrency, count, counts, job, mode, queueName, total } from "./common.mjs";

const SENDERS = 32;
const HELD = 1024;
const UNHANDLED = 4096;
const PAUSE_MS = 2;
const queue = new Client().queue(queueName);
let gate = Promise.resolve();

async function send(batch) {
  const error = (await queue.sendBatch(batch)).find((result) => result instanceof Error);
  if (error) {
    throw error;
  }
  counts.sent += batch.length;
}

async function keepSending() {
  const batch = Array(32).fill({ body: Buffer.from(job) });
  for (;;) {
    gate = gate.then(async () => {
      while (counts.sent > counts.handled + UNHANDLED) {
        await setTimeout(PAUSE_MS);
      }
    });
    await gate;
    await send(batch);
  }
}

if (mode === "lives") {
  await Promise.all([queue.work(count, { concurrency: HELD }).done, ...Array.from({ length: SENDERS }, keepSending)]);
} else {
  while (counts.sent < total) {
    await send(Array(1000).fill({ json: job }));
  }
  await queue.work((message) => count(message.json()), { concurrency }).done;
}
