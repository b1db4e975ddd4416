// The package in the projects that people have: CommonJS, Jest, TypeScript and bundles.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { scenario } from "./scenario.js";

const tools = process.env.HOLDFAST_TOOLS;
const esbuild = createRequire(`${tools}/js-hosts/`)("esbuild");

/** Writes a CommonJS project. It finds the package in the folder above. */
function project(folder, files) {
  mkdirSync(folder);
  for (const [name, text] of Object.entries({ "package.json": "{}", ...files })) {
    writeFileSync(`${folder}/${name}`, text);
  }
}

/** Returns the output of a program, which must exit with `status`. */
function node(cwd, args, status = 0) {
  const result = spawnSync(process.execPath, args, { cwd, encoding: "utf8", timeout: 110_000 });
  assert.equal(result.status, status, result.stdout + result.stderr);
  return result.stdout + result.stderr;
}

test("require and import give the same objects", async () => {
  for (const name of ["holdfast-client", "holdfast-client/otel", "holdfast-client/testing"]) {
    const imported = await import(name);
    for (const [key, value] of Object.entries(createRequire(import.meta.url)(name))) {
      assert.equal(imported[key], value, key);
    }
    node(".", ["-e", `require("${name}")`]);
  }
});

test("Jest with its default settings, and with fake timers", () => {
  const suite = `
    const { readFile } = require("node:fs/promises");
    const { Client, MessageState } = require("holdfast-client");
    const { startServer } = require("holdfast-client/testing");
    const queue = new Client().queue("q");
    test("a handler", async () => {
      const server = await startServer();
      try {
        await queue.ensure({ maxFailures: 1 });
        await queue.sendJson({ file: "missing" }, { attributes: { n: 1, raw: new Uint8Array(1) } });
        await server.drain("q", (message) => readFile(message.json().file), { onError() {} });
        const { messages } = await server.client.ops.peek({ queue: "q", state: MessageState.PARKED });
        expect(messages[0].lastError).toMatch(/^Error: ENOENT/);
        expect(messages[0].attributes).toMatchObject({ n: 1, raw: Buffer.of(0) });
      } finally {
        await server.close();
      }
    }, 100_000);`;
  project("jest", {
    "queue.test.js": suite,
    "fake-timers.test.js": suite.replace("const queue", "jest.useFakeTimers(); const queue"),
  });
  node("jest", [`${tools}/js-hosts/node_modules/jest/bin/jest.js`, "--cacheDirectory=cache"]);
});

scenario("Jest with the page's files resets its node, and leaves the real cluster alone", {}, async (real) => {
  const page = readFileSync(`${process.env.HOLDFAST_SOURCE}/docs/clients/javascript.md`, "utf8");
  const files = [...page.matchAll(/^```js\n(\/\/ (\S+), in Jest's (\w+)\n.*?)^```/gms)];
  const jest = Object.fromEntries(files.map(([, , name, setting]) => [setting, [`./${name}`]]));
  project("jest-shared", {
    ...Object.fromEntries(files.map(([, text, name]) => [name, text])),
    "package.json": JSON.stringify({ jest: { ...jest, testTimeout: 100_000 } }),
    "app.js": `
      const client = new (require("holdfast-client").Client)();
      const queue = client.queue("q");
      const events = client.topic("events");
      const ready = queue.send("at import").catch(async () => {
        await queue.ensure({ keepFinished: "1h" });
        await events.create();
        await events.subscribe("q");
      });
      module.exports = { client, queue, events, ready };`,
    "app.test.js": `
      const { makeMessage, resultOf } = require("holdfast-client/testing");
      const { client, queue, events, ready } = require("./app.js");
      beforeAll(() => ready);
      afterAll(() => client.close());
      test.each([1, 2, 3])("run %d sees only its own jobs", async () => {
        expect(await queue.stats()).toMatchObject({ scheduled: 0, finished: 0 });
        await queue.send("sent", { dedupId: "same" });
        await events.publish("published", { dedupId: "other" });
        const seen = [];
        await holdfast.drain("q", (message) => seen.push(message.text()), { strict: true });
        expect(seen).toEqual(["sent", "published"]);
        const bundle = queue.bundle("import");
        expect(await bundle.open()).toBe(true);
        await queue.send("part", { bundle, delay: "1h" });
        await bundle.close({ body: "final" });
        await client.ops.pause({ queue: "q", mode: 3 });
      });
      test("a made-up message", async () => {
        const message = makeMessage({ json: { to: "ann" }, key: "k" }, { failures: 2 });
        expect([message.json().to, message.keys, message.deliveries]).toEqual(["ann", ["k"], 3]);
        message.setResult("done");
        expect(String(resultOf(message))).toBe("done");
        await expect(message.ack()).rejects.toThrow("has no server");
        await expect(message.finish()).rejects.toThrow("has no server");
      });`,
  });
  node("jest-shared", [`${tools}/js-hosts/node_modules/jest/bin/jest.js`, "--cacheDirectory=cache"]);
  assert.equal((await real.stats()).sent, 0);
});

test("TypeScript in a CommonJS project", () => {
  const program = `
    import { Client, QueueFull } from "holdfast-client";
    import { startServer } from "holdfast-client/testing";
    console.log(new Client().queue("q").name, QueueFull.code > 0, typeof startServer);`;
  project("typescript", { "main.ts": program });
  const options = ["--strict", "--module", "nodenext", "--types", "node", "--skipLibCheck", "main.ts"];
  node("typescript", [`${tools}/js-client/node_modules/typescript/bin/tsc`, ...options]);
  assert.equal(node("typescript", ["main.js"]), "q true function\n");
});

for (const [format, outfile] of Object.entries({ cjs: "bundle.cjs", esm: "bundle.mjs" })) {
  scenario(`a bundle in the format ${format} sends, and says what a worker needs`, {}, async (queue) => {
    const program = `
      import { Client } from "holdfast-client";
      const queue = new Client().queue("q");
      queue.send("x").then(() => {
        const worker = queue.work(() => void worker.stop());
      });`;
    project(format, { "main.js": program });
    const options = { entryPoints: [`${format}/main.js`], outfile: `${format}/${outfile}`, format, bundle: true };
    await esbuild.build({ ...options, platform: "node" });
    assert.match(node(format, [outfile], 1), /mark the package as external/);
    // Next.js copies the thread's first file beside the bundle.
    copyFileSync("node_modules/holdfast-client/src/thread-main.js", `${format}/thread-main.js`);
    assert.match(node(format, [outfile], 1), /serverExternalPackages/);
    await esbuild.build({ ...options, platform: "node", external: ["holdfast-client"] });
    node(format, [outfile]);
    const { sent, ackedTotal } = await queue.stats();
    assert.deepEqual([sent, ackedTotal], [3, 1]);
  });
}
