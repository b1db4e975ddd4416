// The application of ../README.md.

import { existsSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { JobFailed, Jobs, Later, Reject } from "holdfast-client";
import { z } from "zod/mini";

const jobs = new Jobs({ timeout: "60s" });
const say = (line) => writeSync(1, `${line}\n`);

const Order = z.object({
  order: z.int(),
  to: z.string(),
  items: z.array(z.object({ sku: z.string(), count: z.int() })),
  note: z.nullish(z.string()),
});
const echo = jobs.kind("echo", { args: Order, priority: 3 }, ({ order, to, items }) => {
  return { order, to, count: items.reduce((sum, item) => sum + item.count, 0), by: "js" };
});
const newer = jobs.kind("newer");
const times = process.env.NO_NIGHTLY ? {} : { cron: "0 3 * * *", zone: "Europe/Berlin" };
jobs.kind("nightly", { queue: "reports", ...times }, () => {});

const fail = jobs.kind("fail", { queue: "bad", tries: 3 }, (_, job) => {
  say(`last try ${job.lastTry}`);
  throw new Error("the mail server is down");
});
jobs.kind("hang", { queue: "bad", tries: 1, timeLimit: 300 }, (_, { signal }) => sleep(3_600_000, null, { signal }));

async function hold({ name, wait_ms: wait }, job) {
  say(`begin ${name}`);
  while (!existsSync(name)) {
    await sleep(5);
  }
  if (wait && job.deliveries === 1) {
    throw new Later(wait, { wholeGroup: true });
  }
  say(`end ${name}`);
}
const [holdA, holdB, holdC] = ["a", "b", "c"].map((queue) => jobs.kind(`hold_${queue}`, { queue }, hold));

jobs.kind("import_rows", { queue: "imports", tries: 2 }, async ({ rows }, job) => {
  const start = job.loadCheckpoint(0);
  say(`resume ${start}`);
  for (let row = start; row < rows; row += 100) {
    say(`rows ${row}`);
    await sleep(5);
    await job.saveCheckpoint(row + 100);
    say(`saved ${row + 100}`);
  }
});

jobs.batch("index", { queue: "search", size: 5, within: process.env.BATCH_WAIT * 1000 }, (batch) => {
  say(`batch ${JSON.stringify(batch.map((job) => job.args.n).sort((a, b) => a - b))}`);
  batch.find((job) => job.args.n === 3)?.fail(new Reject("3 is not welcome"));
  if (batch.some((job) => job.args.n < 0)) {
    throw new Error("the index is down");
  }
});

async function send() {
  const options = { delay: "1h", key: "later", group: "ann", attributes: { region: "eu" } };
  await echo.send({ order: 1, to: "ann", items: [] }, options);
  await echo.send({ order: 2, to: "bob", items: [] }, { delay: "1h", key: "paid" });
  const paid = { key: "paid" };
  say(`cancelled ${await echo.cancel(paid)} ${await echo.cancel(paid)} ${await fail.cancel(paid)}`);
  await jobs.client.tx({ send: [holdA.job({ name: "in a transaction" })] });
  const bundle = await holdC.openBundle("import");
  await jobs.sendAll(["part 1", "part 2"].map((name) => holdB.job({ name }, { bundle })));
  await holdC.closeBundle(bundle, { name: "final" });
  say(`row ${JSON.stringify(echo.outboxRow({ order: 3, to: "eve", items: [] }))}`);
  const cancelled = await newer.send({}, { key: "gone" });
  await newer.cancel({ key: "gone" });
  await cancelled.result().catch((error) => say(`failed ${error instanceof JobFailed && error.job.state === "cancelled"}`));
}

const [command, first, second] = process.argv.slice(2);
if (command === "work") {
  await jobs.work({ concurrency: Number(first), ahead: Number(second) });
} else if (command === "ask") {
  const items = [
    { sku: "a", count: 2 },
    { sku: "b", count: 3 },
  ];
  const sent = await echo.send({ order: 17, to: 'Zoë "<a>"', items });
  say(JSON.stringify(await sent.result()));
} else if (command === "send") {
  await send();
} else {
  await jobs.setSchedules(first);
}
