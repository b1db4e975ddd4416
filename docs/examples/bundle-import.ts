// An import with a progress bar and a final step. If it is killed, start it again: no row is sent twice.
import { Client } from "holdfast-client";

const client = new Client();
const [rows, imports] = [client.queue<number>("rows"), client.queue("imports")];
await Promise.all([rows.ensure({ maxFailures: 100, maxCrashes: 3 }), imports.ensure({ keepFinished: "7d" })]);

const bundle = imports.bundle("prices-march"); // The name and the dedup ids are the same at every start.
await bundle.open({ requireSuccess: true });
for (let first = 0; first < 100; first += 25) {
  const numbers = Array.from({ length: 25 }, (_, n) => first + n);
  const parts = numbers.map((n) => ({ json: n, dedupId: `${bundle.name}/${n}`, bundle }));
  await rows.sendBatch(parts);
}
await bundle.close({ body: "build the index" });

rows.work((row) => console.log("row", row.json()));
imports.work((job) => console.log(job.text(), "of", job.bundleCounts?.succeeded, "rows"));
for (let status = await bundle.status(); status.state === "closed"; status = await bundle.status()) {
  console.log(`[${"#".repeat((50 * status.succeeded) / status.total).padEnd(50)}]`, status.stuck ? "stuck" : "");
  await imports.wait({ key: bundle.name, timeout: "1s" });
}
console.log("the import is", (await imports.wait({ key: bundle.name })).state);
await client.close();
