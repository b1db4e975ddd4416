"use strict";

const { spawn } = require("node:child_process");
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { MessageState, ModifyKind } = require("../generated/enums.js");
const { InFlight, InvalidArgument, MessageNotFound, Timeout } = require("../generated/errors.js");
const { Client } = require("./client.js");
const { milliseconds } = require("./values.js");

/** @import * as api from "../types/testing.js" */

const POLL = 10;

/** Resolves to the node's address, and the function that kills it and deletes its data. */
async function startNode() {
  const program = process.env.HOLDFASTD || "holdfastd";
  const folder = mkdtempSync(join(tmpdir(), "holdfast-"));
  const options = ["--dev", "--data", join(folder, "data"), "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"];
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("HOLDFAST_")));
  const node = spawn(program, [...options, "--http-listen", "off", "--gateway-listen", "off"], { env });
  let log = "";
  node.stderr.on("data", (chunk) => {
    log = (log + chunk).slice(-4000);
  });
  node.on("error", (error) => {
    log = `${error.message}. Build it with ./deploy/quickstart in a clone of Holdfast, and set HOLDFASTD to its path.`;
  });
  const ended = new Promise((resolve) => node.on("close", () => resolve(undefined)));
  const removeData = () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  const onExit = () => {
    node.kill("SIGKILL");
    removeData();
  };
  process.on("exit", onExit);
  const kill = async () => {
    process.off("exit", onExit);
    node.kill("SIGKILL");
    await ended;
    removeData();
  };
  const line = await Promise.race([
    ended,
    new Promise((resolve) => createInterface(node.stdout).once("line", resolve)),
  ]);
  if (!line) {
    await kill();
    throw new Error(`${program} did not start: ${log}`);
  }
  return { address: String(JSON.parse(line).listen), kill };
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

/** @type {typeof api.startServer} */
async function startServer() {
  const { address, kill } = await startNode();
  const client = new Client({ cluster: address, tls: false });
  return {
    address,
    client,
    fireAll: (queue) => fireAll(client, queue),

    async drain(name, handler, { timeout = "30s", ...options } = {}) {
      const deadline = performance.now() + milliseconds(timeout, "timeout");
      const queue = client.queue(name);
      const worker = queue.work(/** @type {import("../types/index.js").Handler} */ (handler), options);
      worker.done.catch(() => {}); // awaited below
      try {
        for (
          let stats = await queue.stats();
          stats.ready + stats.leased + stats.overdue > 0;
          stats = await queue.stats()
        ) {
          if (performance.now() > deadline) {
            throw new Timeout(`${name} still has ${stats.ready} ready and ${stats.leased} leased messages`);
          }
          await sleep(POLL);
        }
      } finally {
        await worker.stop();
      }
      await worker.done;
    },

    close: () => client.close().finally(kill),
  };
}

module.exports = { startServer };
