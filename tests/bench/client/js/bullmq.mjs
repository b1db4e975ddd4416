// The jobs through BullMQ.

import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { concurrency, count, job, queueName, total } from "./common.mjs";

const connection = new Redis({ host: "127.0.0.1", port: Number(process.env.REDIS_PORT), maxRetriesPerRequest: null });
const queue = new Queue(queueName, { connection, defaultJobOptions: { removeOnComplete: true } });
for (let sent = 0; sent < total; sent += 1000) {
  await queue.addBulk(Array(1000).fill({ name: "count", data: job }));
}
new Worker(queueName, count, { connection, concurrency });
