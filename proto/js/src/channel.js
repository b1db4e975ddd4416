// The notices between the program's thread and the lease thread. Those that arise together share a `postMessage`.

"use strict";

const { nextTick, setImmediate } = require("./timers.js");

/** @import { Cancellation, Ending } from "./core/consumer.js" */
/** @import { Fields } from "./codec.js" */
/**
 * @typedef {{ code: number, details: Fields }} PlainError An error in a form that can cross threads.
 * @typedef {{ type: "redirect", settings: import("./settings.js").Settings } | { worker: number } & (
 *   | { type: "start", policy: import("./policy.js").Policy, slots: SharedArrayBuffer }
 *   | { type: "returned", receipt: string, ending: Ending }
 *   | { type: "succeeded", receipts: string[] }
 *   | { type: "progress", receipt: string, text: string }
 *   | { type: "paused", receipt: string, pause: number }
 *   | { type: "pausing", group: string }
 *   | { type: "responded" }
 *   | { type: "stop" }
 * )} Command To the lease thread.
 * @typedef {{ worker: number } & (
 *   | { type: "run", packedMessages: Uint8Array, tickets: number[] }
 *   | { type: "cancel", receipt: string, reason: Cancellation }
 *   | { type: "pausing", group: string }
 *   | { type: "warning", error: PlainError }
 *   | { type: "ended", error?: PlainError | "abandoned" }
 * )} Report From the lease thread.
 * @typedef {"now" | "soon" | "mayWait"} Urgency "now" does not need the event loop, which a handler may block. "mayWait"
 *   also waits for the immediates that are already queued.
 */

/**
 * Adds a notice to those that wait. Successes share one, because each object is costly to clone.
 * @param {(Command | Report)[]} waiting
 * @param {Command | Report} notice
 */
function append(waiting, notice) {
  const last = waiting.at(-1);
  if (notice.type === "succeeded" && last?.type === "succeeded" && last.worker === notice.worker) {
    last.receipts.push(...notice.receipts);
  } else {
    waiting.push(notice);
  }
}

/**
 * Returns the function that sends a notice.
 * @template Incoming
 * @template {Command | Report} Outgoing
 * @param {object} port a worker thread, or its parent's port
 * @param {(event: "message", listener: (notices: Incoming[]) => void) => unknown} port.on
 * @param {(notices: Outgoing[]) => void} port.postMessage
 * @param {(notice: Incoming) => void} receive
 * @returns {(notice: Outgoing, urgency?: Urgency) => void}
 */
function openChannel(port, receive) {
  /** @type {Outgoing[]} */
  const waiting = [];
  port.on("message", (notices) => notices.forEach(receive));
  let urgent = false;
  const flush = () => {
    urgent = false;
    if (waiting.length > 0) {
      port.postMessage(waiting.splice(0));
    }
  };
  return (notice, urgency = "soon") => {
    const isFirst = waiting.length === 0;
    append(waiting, notice);
    if (urgency === "now") {
      flush();
    } else if (urgency === "soon" && !urgent) {
      urgent = true;
      nextTick(flush);
    } else if (isFirst) {
      setImmediate(flush);
    }
  };
}

exports.openChannel = openChannel;
