// The program of the lease thread. It has its own connection, so a handler that blocks its event loop keeps its lease.

"use strict";

const { writeSync } = require("node:fs");
const { parentPort, workerData } = require("node:worker_threads");
const { SettleKind } = require("../generated/enums.js");
const { openChannel } = require("./channel.js");
const { Consumer } = require("./core/consumer.js");
const { Dispatcher } = require("./core/dispatcher.js");
const { Turns } = require("./core/isolation.js");
const { Slots } = require("./slots.js");

/** @import { Command, Report } from "./channel.js" */

const dispatcher = new Dispatcher(workerData);
/** @type {Map<number, Consumer>} */
const consumers = new Map();
const isolationTurns = new Turns();
/** @type {(report: Report) => void} */
const report = openChannel(/** @type {import("node:worker_threads").MessagePort} */ (parentPort), obey);

/** @param {import("./error.js").HoldfastError} error */
const plain = (error, message = error.message) => ({ code: error.code, details: { ...error.details, message } });

/**
 * Writes to stderr directly, because `console` and `onError` need the program's event loop.
 * @param {import("./policy.js").Policy} policy
 * @param {string} text
 */
function log({ queue }, text) {
  try {
    writeSync(2, `holdfast: worker of ${queue}: ${text}.\n`);
  } catch {
    // There is nowhere else to report it.
  }
}

/** @param {import("./policy.js").Policy} policy */
function logBlocked(policy) {
  const effect = "The worker takes no messages until it returns; restart the process if it does not";
  log(policy, `${policy.overdueReason}, and the event loop is blocked. ${effect}`);
}

/**
 * Messages that start together cross threads as the node has encoded them, which is much cheaper than cloning objects.
 * @param {Command & { type: "start" }} command
 * @returns {import("./core/consumer.js").Executor}
 */
function remoteExecutor({ worker, policy, slots }) {
  /** @type {Buffer[]} */
  const starting = [];
  /** @type {number[]} */
  const tickets = [];
  const flush = () => {
    if (starting.length > 0) {
      // A copy, or all of Node's pool of buffers might be cloned.
      const packedMessages = new Uint8Array(Buffer.concat(starting.splice(0)));
      report({ worker, type: "run", packedMessages, tickets: tickets.splice(0) });
    }
  };
  return {
    slots: new Slots(slots),
    run: (message, ticket) => {
      tickets.push(ticket);
      if (starting.push(message) === 1) {
        process.nextTick(flush);
      }
    },
    cancel: (receipt, reason) => {
      flush();
      report({ worker, type: "cancel", receipt, reason });
    },
    warn: (what, error) => report({ worker, type: "warning", error: plain(error, `${what}: ${error.message}`) }),
    isolates: (id) => log(policy, `message ${id} runs alone, because its last lease expired; other jobs wait`),
    blocked: () => logBlocked(policy),
    ended: (error) => {
      consumers.delete(worker);
      report({ worker, type: "ended", error: typeof error === "object" ? plain(error) : error });
    },
  };
}

/** @param {Command} command */
function obey(command) {
  if (command.type === "redirect") {
    return dispatcher.redirect(command.settings);
  }
  const { worker } = command;
  if (command.type === "start") {
    const consumer = new Consumer(dispatcher, command.policy, remoteExecutor(command), isolationTurns);
    consumers.set(worker, consumer);
    consumer.start();
  } else if (command.type === "returned") {
    consumers.get(worker)?.returned(command.receipt, command.ending);
  } else if (command.type === "succeeded") {
    for (const receipt of command.receipts) {
      consumers.get(worker)?.returned(receipt, { kind: SettleKind.ACK });
    }
  } else if (command.type === "progress") {
    consumers.get(worker)?.progressed(command.receipt, command.text);
  } else if (command.type === "paused") {
    consumers.get(worker)?.paused(command.receipt, command.pause);
  } else if (command.type === "responded") {
    consumers.get(worker)?.responded();
  } else {
    consumers.get(worker)?.stop();
  }
}
