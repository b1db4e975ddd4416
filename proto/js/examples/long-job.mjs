// A job that outlasts its lease, and ends by queueing the next step. Stop the program with Ctrl-C.

import { setTimeout as sleep } from "node:timers/promises";
import { Client, serve } from "holdfast-client";

/** @param {import("holdfast-client").Message} message */
async function encode(message) {
  await sleep(5000, undefined, { signal: message.signal }); // the work; the worker renews the lease meanwhile
  await message.finish({ send: [{ queue: "encoded", body: message.body }] });
  console.log(`encoded ${message.text()} in delivery ${message.deliveries}`);
}

const client = new Client();
const videos = client.queue("videos");
await videos.ensure({ lease: "3s" });
await client.queue("encoded").ensure();
await videos.send("holiday.mov");

const worker = videos.work(encode, { concurrency: 4, giveUpAfter: "1h" });
await serve([worker]);
