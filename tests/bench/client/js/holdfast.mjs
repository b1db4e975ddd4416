// The loads through the JavaScript client.

import { setTimeout } from "node:timers/promises";
import { Client } from "holdfast-client";
import { concurrency, handle, mode, progress, queueName, run } from "./common.mjs";

const SENDERS = 32;
const HELD = 1024;
const UNHANDLED = 4096;
const PAUSE_MS = 2;
const queue = new Client().queue(queueName);
let gate = Promise.resolve();
let sent = 0;

async function sendBatch(batch) {
  await queue.sendBatch(batch);
  sent += batch.length;
}

async function keepSendingBatches() {
  const batch = Array(32).fill({ body: Buffer.alloc(100, "x") });
  for (;;) {
    gate = gate.then(async () => {
      while (sent > progress.counted + UNHANDLED) {
        await setTimeout(PAUSE_MS);
      }
    });
    await gate;
    await sendBatch(batch);
  }
}

if (mode === "lives") {
  const senders = Array.from({ length: SENDERS }, keepSendingBatches);
  await Promise.all([queue.work(handle, { concurrency: HELD }).done, ...senders]);
} else {
  await run({
    send: (job) => queue.sendJson(job, { key: job.id, dedupId: job.id }),
    sendMany: (jobs) => sendBatch(jobs.map((job) => ({ json: job, key: job.id, dedupId: job.id }))),
    work: () => queue.work((message) => handle(message.json()), { concurrency }),
  });
}
