// The loads through BullMQ.

import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { concurrency, handle, queueName, run } from "./common.mjs";

const connection = new Redis({ host: "127.0.0.1", port: Number(process.env.REDIS_PORT), maxRetriesPerRequest: null });
const queue = new Queue(queueName, { connection });

await run({
  send: (job) => queue.add("load", job, { jobId: job.id }),
  sendMany: (jobs) => queue.addBulk(jobs.map((job) => ({ name: "load", data: job, opts: { jobId: job.id } }))),
  work: () => new Worker(queueName, (job) => handle(job.data), { connection, concurrency }),
});
