// The notices between the program's thread and the lease thread. Those that arise together share a `postMessage`.

"use strict";

/** @import { Cancellation, Ending } from "./core/consumer.js" */
/** @import { Fields } from "./codec.js" */
/**
 * @typedef {{ code: number, details: Fields }} PlainError An error in a form that can cross threads.
 * @typedef {{ worker: number } & (
 *   | { type: "start", policy: import("./policy.js").Policy }
 *   | { type: "returned", receipt: string, ending: Ending }
 *   | { type: "stop" }
 * )} Command To the lease thread.
 * @typedef {{ worker: number } & (
 *   | { type: "run", packedMessages: Uint8Array }
 *   | { type: "cancel", receipt: string, reason: Cancellation }
 *   | { type: "warning", error: PlainError }
 *   | { type: "ended", error?: PlainError }
 * )} Report From the lease thread.
 */

/**
 * Returns the function that sends a notice.
 * @template Incoming, Outgoing
 * @param {import("node:worker_threads").MessagePort | import("node:worker_threads").Worker} port
 * @param {(notice: Incoming) => void} receive
 * @returns {(notice: Outgoing) => void}
 */
function openChannel(port, receive) {
  /** @type {Outgoing[]} */
  const waiting = [];
  port.on("message", (/** @type {Incoming[]} */ notices) => notices.forEach(receive));
  return (notice) => {
    if (waiting.push(notice) === 1) {
      process.nextTick(() => port.postMessage(waiting.splice(0)));
    }
  };
}

module.exports = { openChannel };
