// An import with a progress bar, a bad row that is repaired, and a final step.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "holdfast-client";

const client = new Client();
const [rows, imports] = [client.queue<number>("rows"), client.queue("imports")];
await Promise.all([rows.ensure({ maxFailures: 1 }), imports.ensure()]);
const table = ["1", "2", "three", "4"];

const bundle = imports.bundle(`import-${randomUUID()}`);
await bundle.open();
await rows.sendBatch(table.map((_, number) => ({ json: number, bundle })));
await bundle.close({ body: "build the index" });

rows.work((row) => BigInt(table[row.json()]));
imports.work((job) => console.log(job.text(), job.bundleCounts?.succeeded, "rows"));
for (let status = await bundle.status(); status.state !== "finished"; status = await bundle.status()) {
  console.log(`[${"#".repeat(status.succeeded).padEnd(status.total)}] ${status.dead} dead`);
  if (status.dead > 0) {
    table[2] = "3"; // Repair the row, and retry it.
    await client.ops.kick({ queue: "rows", id: (await bundle.parts())[0].id });
  }
  await sleep(100);
}
await imports.wait({ key: bundle.name });
await client.close();
