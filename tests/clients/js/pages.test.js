// The programs of docs/clients/javascript.md, which `check` has compiled, and the examples.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { startServer } from "holdfast-client/testing";

/** Runs a program on a new node. It must print `expected` and exit with 0, if need be after `signal`. */
async function run(t, args, expected, signal) {
  const server = await startServer();
  const env = { ...process.env, HOLDFAST_CLUSTER: server.address };
  const options = { env, stdio: ["ignore", "pipe", "inherit"], timeout: 120_000, killSignal: "SIGKILL" };
  const child = spawn(process.execPath, args, options);
  t.after(() => server.close());
  let output = "";
  child.stdout.on("data", (chunk) => {
    output += chunk;
    if (signal && output.includes(expected) && !child.killed) {
      child.kill(signal);
    }
  });
  assert.deepEqual(await once(child, "close"), [0, null], output);
  assert.ok(output.includes(expected), output);
  return server.client;
}

test("the first lines", async (t) => {
  const client = await run(t, ["page1.js"], "mail to bob\n", "SIGTERM");
  const { ackedTotal, scheduled, failed } = await client.queue("mail").stats();
  assert.deepEqual([ackedTotal, scheduled, failed], [1, 0, 0]);
});

test("a result", async (t) => {
  await run(t, ["page2.js"], "3 pages\n");
});

test("the page's test", async (t) => {
  await run(t, ["page3.js"], "a reminder arrives");
});

test("order timeout", async (t) => {
  const client = await run(t, ["examples/order-timeout.mjs"], "order-2 was not paid in time\n", "SIGINT");
  assert.equal((await client.queue("order-timeouts").stats()).scheduled, 0);
});

test("long job", async (t) => {
  const client = await run(t, ["examples/long-job.mjs"], "encoded holiday.mov in delivery 1\n", "SIGTERM");
  assert.equal((await client.queue("encoded").stats()).ready, 1);
});

test("an import as a bundle", async (t) => {
  const client = await run(t, ["bundle-import.js"], "build the index of 100 rows\nthe import is done\n");
  assert.equal((await client.queue("rows").stats()).ackedTotal, 100);
  assert.equal((await client.queue("imports").stats()).ackedTotal, 1);
  assert.ok(readFileSync("bundle-import.ts", "utf8").split("\n").length <= 30);
});

test("a web page with a job's progress, its result and a cancel button", async (t) => {
  const server = await startServer();
  const env = { ...process.env, HOLDFAST_CLUSTER: server.address, PORT: "0" };
  const options = { env, stdio: ["ignore", "pipe", "inherit"], timeout: 120_000, killSignal: "SIGKILL" };
  const child = spawn(process.execPath, ["examples/job-page.mjs"], options);
  t.after(() => server.close().finally(() => child.kill("SIGKILL")));
  const home = String(await once(child.stdout, "data")).trim();
  const start = async () => (await fetch(home, { method: "POST" })).url;
  const status = async (page, isWanted) => {
    const job = await (await fetch(`${page}/status`)).json();
    return isWanted(job) ? job : status(page, isWanted);
  };
  const hasEnded = ({ state }) => state !== "waiting" && state !== "running";

  const cancelled = await start();
  assert.equal((await fetch(cancelled, { method: "DELETE" })).status, 200);
  assert.equal((await status(cancelled, hasEnded)).state, "cancelled");
  const finished = await start();
  assert.match(await (await fetch(finished)).text(), /<button id="cancel">/);
  assert.match((await status(finished, ({ text }) => text)).text, /^page \d+ of 10$/);
  assert.deepEqual(await status(finished, hasEnded), { state: "done", text: "Your report has 10 pages." });
  child.kill("SIGTERM");
  assert.deepEqual(await once(child, "close"), [0, null]);
});

test("a program ends after its last worker, without closing its client", async (t) => {
  const program = `
    import { Client } from "holdfast-client";
    const queue = new Client().queue("q");
    await queue.create();
    for (const body of ["one", "two"]) {
      await queue.send(body);
      const worker = queue.work((message) => { console.log(message.text()); worker.stop(); });
      await worker.done;
    }`;
  await run(t, ["--input-type=module", "-e", program], "one\ntwo\n");
});
