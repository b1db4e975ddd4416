"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { existsSync, mkdtempSync, rmSync } = require("node:fs");
const { createServer } = require("node:net");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { MessageState, ModifyKind } = require("../generated/enums.js");
const { InFlight, InvalidArgument, MessageNotFound, Timeout } = require("../generated/errors.js");
const { Client } = require("./client.js");
const { dispatcherOf } = require("./kinds/dispatch.js");
const { byQueue, Jobs } = require("./kinds/jobs.js");
const { addTestNode, removeTestNode } = require("./redirect.js");
const { makeMessage, resultOf } = require("./test-message.js");
const { Resetter } = require("./test-reset.js");
const { performance } = require("./timers.js");
const { milliseconds } = require("./values.js");

/** @import * as api from "../types/testing.js" */

const POLL = 2;
const STOP_TIMEOUT = 10_000;

/** The words of HOLDFASTD. docs/clients/README.md has the rules, which the helpers of all languages share. */
function findCommand() {
  const value = process.env.HOLDFASTD ?? "";
  if (existsSync(value)) {
    return [value];
  }
  const words = value.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? ["holdfastd"];
  return words.map((word) => word.replace(/"([^"]*)"|'([^']*)'/g, "$1$2"));
}

async function freePort() {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (probe.address());
  await once(probe.close(), "close");
  return port;
}

/** Resolves to the node's address, and the function that kills it and deletes its data. */
async function startNode() {
  const [program = "", ...words] = findCommand();
  const port = words.some((word) => word.includes("{port}")) ? await freePort() : 0;
  const published = `127.0.0.1:${port}`;
  const options = [
    ...words.map((word) => word.replaceAll("{port}", String(port))),
    ...["--dev", port ? "--advertise" : "--listen", published],
    ...["--peer-listen", "127.0.0.1:0", "--http-listen", "off", "--gateway-listen", "off"],
  ];
  const folder = mkdtempSync(join(tmpdir(), "holdfast-"));
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("HOLDFAST_")));
  env.HOLDFASTD_DATA = join(folder, "data"); // unlike a flag, it does not reach a container
  const node = spawn(program, options, { env });
  let log = "";
  node.stderr.on("data", (chunk) => {
    log = (log + chunk).slice(-4000);
  });
  node.on("error", (error) => {
    log = `${error.message}. Install holdfastd, or set HOLDFASTD to its path or to a command that starts it; see docs/clients/README.md in Holdfast's repository.`;
  });
  const ended = new Promise((resolve) => node.on("close", () => resolve(undefined)));
  const removeData = () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  const stopSignal = words.length > 0 ? "SIGTERM" : "SIGKILL"; // SIGKILL would leave a container running
  const onExit = () => {
    node.kill(stopSignal);
    removeData();
  };
  process.on("exit", onExit);
  const kill = async () => {
    process.off("exit", onExit);
    node.kill(stopSignal);
    await Promise.race([ended, sleep(STOP_TIMEOUT, undefined, { ref: false })]);
    node.kill("SIGKILL");
    node.stdout.destroy(); // a child of the command may hold the pipes
    node.stderr.destroy();
    await ended;
    removeData();
  };
  const ready = new Promise((resolve) => {
    createInterface(node.stdout).on("line", (text) => text.startsWith('{"listen"') && resolve(text));
  });
  const line = await Promise.race([ended, ready]);
  if (!line) {
    await kill();
    throw new Error(`${program} did not start: ${log}`);
  }
  return { address: port ? published : String(JSON.parse(line).listen), kill };
}

/**
 * @param {Client} client
 * @param {string} queue
 */
async function fireAll({ ops }, queue) {
  const ids = [];
  let cursor;
  do {
    const page = await ops.peek({ queue, state: MessageState.SCHEDULED, cursor });
    ids.push(...page.messages.map((message) => message.id));
    cursor = page.cursor;
  } while (cursor.length > 0);
  for (const id of ids) {
    await ops.modify({ queue, kind: ModifyKind.FIRE_NOW, id }).catch((error) => {
      const becameDue = [InFlight, InvalidArgument, MessageNotFound].some((type) => error instanceof type);
      if (!becameDue) {
        throw error;
      }
    });
  }
  return ids.length;
}

/**
 * @param {Client} client
 * @param {Parameters<api.TestServer["drain"]>} args
 */
async function drain(client, ...[name, handler, { timeout = "30s", strict = false, ...options } = {}]) {
  const deadline = performance.now() + milliseconds(timeout, "timeout");
  const queue = client.queue(name);
  /** @type {unknown[]} */
  const errors = [];
  /** @type {import("../types/index.js").WorkOptions["onError"]} */
  const collect = (error, message) => {
    errors.push(error);
    return options.onError?.(error, message);
  };
  const worker = queue.work(handler, strict ? { ...options, onError: collect } : options);
  worker.done.catch(() => {}); // awaited below
  try {
    while (errors.length === 0) {
      const { ready, leased, overdue } = await queue.stats();
      if (ready + leased + overdue === 0) {
        break;
      }
      if (performance.now() > deadline) {
        throw new Timeout(`${name} still has ${ready} ready and ${leased} leased messages`);
      }
      await sleep(POLL);
    }
  } finally {
    await worker.stop();
  }
  await worker.done;
  if (errors.length > 0) {
    throw errors[0];
  }
}

/**
 * @param {Client} client
 * @param {Record<string, import("../types/index.js").Handler<any>>} handlers By queue.
 * @param {api.DrainOptions} [options]
 */
async function drainAll(client, handlers, { timeout = "30s", ...options } = {}) {
  const deadline = performance.now() + milliseconds(timeout, "timeout");
  let wasBusy;
  do {
    wasBusy = false;
    for (const [name, handler] of Object.entries(handlers)) {
      const { ready, leased, overdue } = await client.queue(name).stats();
      if (ready + leased + overdue > 0) {
        wasBusy = true;
        await drain(client, name, handler, { ...options, timeout: deadline - performance.now() });
      }
    }
  } while (wasBusy);
}

/**
 * @param {Client} client
 * @param {Parameters<api.TestServer["drainBundle"]>} args
 */
async function drainBundle(client, ...[bundle, handlers, options]) {
  await drainAll(client, handlers, options);
  return client.queue(bundle.queue).bundle(bundle.name).status();
}

/**
 * @param {Client} client
 * @param {Parameters<api.TestServer["drainJobs"]>} args
 */
async function drainJobs(client, ...[jobs, options]) {
  const groups = [...byQueue(await Jobs.prepare(/** @type {Jobs} */ (jobs)))];
  const handlers = groups.map(([queue, kinds]) => [queue, dispatcherOf(kinds, { gathers: false })]);
  await drainAll(client, Object.fromEntries(handlers), { strict: true, ...options });
}

/** @type {typeof api.startServer} */
async function startServer() {
  const { address, kill } = await startNode();
  const client = new Client({ cluster: address, tls: false });
  const resetter = new Resetter(client);
  addTestNode(address);
  return {
    address,
    client,
    reset: () => resetter.reset(),
    fireAll: (queue) => fireAll(client, queue),
    drain: (name, handler, options) => drain(client, name, /** @type {any} */ (handler), options),
    drainBundle: (bundle, handlers, options) => drainBundle(client, bundle, /** @type {any} */ (handlers), options),
    drainJobs: (jobs, options) => drainJobs(client, jobs, options),
    close: () => client.close().finally(() => kill().finally(() => removeTestNode(address))),
  };
}

exports.makeMessage = makeMessage;
exports.resultOf = resultOf;
exports.startServer = startServer;
