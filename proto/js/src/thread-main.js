// The program of the lease thread. It has its own connection, so a handler that blocks its event loop keeps its lease.

"use strict";

const { writeSync } = require("node:fs");
const { parentPort, workerData } = require("node:worker_threads");
const { SettleKind } = require("../generated/enums.js");
const { openChannel } = require("./channel.js");
const { Consumer } = require("./core/consumer.js");
const { Dispatcher } = require("./core/dispatcher.js");
const { Turns } = require("./core/isolation.js");
const { SharedSlots } = require("./core/shared-slots.js");
const { overdueReason } = require("./policy.js");
const { Slots } = require("./slots.js");

/** @import { Command, Report } from "./channel.js" */

const dispatcher = new Dispatcher(workerData);
/** @type {Map<number, Consumer>} */
const consumers = new Map();
/** @type {Map<string, SharedSlots>} */
const slotsByName = new Map();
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
  const cause = policy.kinds ? "a handler exceeded its time limit" : overdueReason(policy);
  log(policy, `${cause}, and the event loop is blocked. ${effect}`);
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
      slotsByName.delete(policy.kinds?.sharedSlots ?? "");
      report({ worker, type: "ended", error: typeof error === "object" ? plain(error) : error });
    },
  };
}

/** @param {import("./policy.js").Policy} policy */
function sharedSlots({ kinds, concurrency }) {
  const name = kinds?.sharedSlots;
  if (name && !slotsByName.has(name)) {
    slotsByName.set(name, new SharedSlots(concurrency));
  }
  return name ? slotsByName.get(name) : undefined;
}

/** @param {Command} command */
function obey(command) {
  if (command.type === "redirect") {
    return dispatcher.redirect(command.settings);
  }
  const { worker } = command;
  if (command.type === "start") {
    const { policy } = command;
    const consumer = new Consumer(dispatcher, policy, remoteExecutor(command), isolationTurns, sharedSlots(policy));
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
  } else if (command.type === "pausing") {
    consumers.get(worker)?.releaseGroup(command.group);
    report(command); // The program's thread has started none of that group meanwhile.
  } else if (command.type === "responded") {
    consumers.get(worker)?.responded();
  } else {
    consumers.get(worker)?.stop();
  }
}
