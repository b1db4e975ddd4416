// Decides whether a send on one connection can still be confirmed in time. All clients follow one rule: see "Overload"
// in docs/clients/README.md, and docs/decisions.md.

"use strict";

const { RateLimited } = require("../../generated/errors.js");

/** @import { Call } from "./call.js" */

const DAMPING = 16;
const RESERVE = 250;
const TOO_SLOW = "the cluster is too slow to confirm this send in time, so it was not sent";

class Admission {
  /** @type {Map<Call, { at: number, open: number }>} Unanswered sends: when written, and how many there were then. */
  #open = new Map();
  #busySince = 0;
  #response = 0; // the time that the last confirmed send took
  #responseOpen = 0;
  #rejectFrom = 0;
  #overloadedUntil = -Infinity;

  /**
   * The error, if the send should not be written.
   * @param {number} now
   * @param {number} deadline
   * @param {number} timeout
   */
  check(now, deadline, timeout) {
    const waited = now - (deadline - timeout);
    const busy = this.#open.size > 0 ? now - this.#busySince : 0;
    const growth = Math.min(Math.max((this.#open.size + 1 + DAMPING) / (this.#responseOpen + DAMPING), 0.5), 2);
    const needed = 1.5 * Math.min(this.#response, Math.max(waited, busy)) * growth + Math.min(waited / 20, RESERVE);
    if (!(this.#response > 0 && now + needed > deadline)) {
      return undefined;
    }
    if (now > this.#overloadedUntil) {
      this.#rejectFrom = now + timeout / 20;
    }
    this.#overloadedUntil = now + timeout;
    const details = { retryAfter: Math.ceil(needed) };
    return now < this.#rejectFrom ? undefined : new RateLimited(TOO_SLOW, { details });
  }

  /**
   * @param {Call} call
   * @param {number} now
   */
  enter(call, now) {
    if (this.#open.size === 0) {
      this.#busySince = now;
    }
    this.#open.set(call, { at: now, open: this.#open.size + 1 });
  }

  /**
   * @param {Call} call
   * @param {number} now
   * @param {boolean} confirmed
   */
  leave(call, now, confirmed) {
    const written = this.#open.get(call);
    this.#open.delete(call);
    if (written && (confirmed || now - written.at > this.#response)) {
      this.#response = now - written.at;
      this.#responseOpen = written.open;
    }
  }
}

exports.Admission = Admission;
