// The program of the lease thread. It has its own connection, so a handler that blocks its event loop keeps its lease.

"use strict";

const { parentPort, workerData } = require("node:worker_threads");
const { openChannel } = require("./channel.js");
const { msgpack } = require("./codec.js");
const { Consumer } = require("./core/consumer.js");
const { Dispatcher } = require("./core/dispatcher.js");

/** @import { Command, Report } from "./channel.js" */

const dispatcher = new Dispatcher(workerData);
/** @type {Map<number, Consumer>} */
const consumers = new Map();
/** @type {(report: Report) => void} */
const report = openChannel(/** @type {import("node:worker_threads").MessagePort} */ (parentPort), obey);

/** @param {import("./error.js").HoldfastError} error */
const plain = (error, message = error.message) => ({ code: error.code, details: { ...error.details, message } });

/**
 * Messages that start together cross threads as one msgpack array, which is much cheaper than cloning objects.
 * @param {number} worker
 * @returns {import("./core/consumer.js").Executor}
 */
function remoteExecutor(worker) {
  /** @type {Map<number, unknown>[]} */
  const starting = [];
  const flush = () => {
    if (starting.length > 0) {
      // A copy, or all of msgpackr's buffer would be cloned.
      report({ worker, type: "run", packedMessages: new Uint8Array(msgpack.pack(starting.splice(0))) });
    }
  };
  return {
    run: (message) => {
      if (starting.push(message) === 1) {
        process.nextTick(flush);
      }
    },
    cancel: (receipt, reason) => {
      flush();
      report({ worker, type: "cancel", receipt, reason });
    },
    warn: (what, error) => report({ worker, type: "warning", error: plain(error, `${what}: ${error.message}`) }),
    ended: (error) => {
      consumers.delete(worker);
      report({ worker, type: "ended", error: error && plain(error) });
    },
  };
}

/** @param {Command} command */
function obey(command) {
  const { worker } = command;
  if (command.type === "start") {
    const consumer = new Consumer(dispatcher, command.policy, remoteExecutor(worker));
    consumers.set(worker, consumer);
    consumer.start();
  } else if (command.type === "returned") {
    consumers.get(worker)?.returned(command.receipt, command.ending);
  } else {
    consumers.get(worker)?.stop();
  }
}
