// The handlers that have exceeded their time limit and not yet returned. They no longer have a slot or a message.

"use strict";

const AFTER_CANCEL = 5000; // within which a handler is expected to end when it is cancelled
const BLOCKED_AFTER = 1000;

class Overdue {
  /** @type {Map<string, number>} By receipt, when the time limit ended. */
  #since = new Map();
  /** @type {number | undefined} When the program's thread was sent a cancellation that it has not confirmed. */
  #silentSince;

  /**
   * @param {string} receipt
   * @param {number} now
   */
  add(receipt, now) {
    this.#since.set(receipt, now);
    this.#silentSince ??= now;
  }

  /** @param {string} receipt */
  returned(receipt) {
    this.#since.delete(receipt);
  }

  /** The event loop of the handlers has run. */
  responded() {
    this.#silentSince = undefined;
  }

  /** @param {number} now */
  blocksEventLoop(now) {
    return now - (this.#silentSince ?? now) >= BLOCKED_AFTER;
  }

  /** @param {number} now */
  abandoned(now) {
    return [...this.#since.values()].filter((since) => now - since >= AFTER_CANCEL).length;
  }
}

exports.AFTER_CANCEL = AFTER_CANCEL;
exports.Overdue = Overdue;
