// The jobs of the JavaScript client, declared as a kind.

import { Jobs } from "holdfast-client";
import { concurrency, handle, queueName, run } from "./common.mjs";

const jobs = new Jobs();
const load = jobs.kind("load", { queue: queueName }, handle);

await run({
  send: (job) => load.send(job, { key: job.id, dedupId: job.id }),
  sendMany: (many) => jobs.sendAll(many.map((job) => load.job(job, { key: job.id, dedupId: job.id }))),
  work: () => jobs.work({ concurrency }),
});
