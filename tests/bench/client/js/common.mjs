// What the Node.js load programs share. ../README.md describes their arguments and output.

import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

const BATCH_SIZE = 1000;
const START_INTERVAL_MS = 10;
const TEXT = "x".repeat(130);

export const [mode, queueName] = process.argv.slice(2);
export const [total, concurrency] = process.argv.slice(4).map(Number);
export const progress = { counted: 0, delays: [] };

const nowUs = () => Math.round(performance.now() * 1000);
const newJob = () => ({ id: randomUUID(), sent_us: nowUs(), text: TEXT });

export async function handle(job) {
  if (mode === "start") {
    progress.delays.push(nowUs() - job.sent_us);
  }
  progress.counted++;
}

async function keepSending(send) {
  for (;;) {
    await send(newJob());
    progress.counted++;
  }
}

/** Runs the load with a library's functions to send one job, to send many, and to start a worker. */
export async function run({ send, sendMany, work }) {
  if (mode === "sends") {
    await Promise.all(Array.from({ length: concurrency }, () => keepSending(send)));
  } else if (mode === "jobs") {
    for (let sent = 0; sent < total; sent += BATCH_SIZE) {
      await sendMany(Array.from({ length: BATCH_SIZE }, newJob));
    }
    work();
  } else {
    work();
    for (let sent = 0; sent < total; sent++) {
      await setTimeout(START_INTERVAL_MS);
      await send(newJob());
    }
  }
}

createInterface(process.stdin)
  .on("line", () => console.log([progress.counted, ...progress.delays.splice(0)].join(" ")))
  .on("close", () => process.exit(0));
