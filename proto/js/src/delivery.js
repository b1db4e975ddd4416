// What a message and its worker know about one delivery.

"use strict";

const { AFTER_CANCEL } = require("./core/overdue.js");
const { clearTimeout, performance, setTimeout } = require("./timers.js");

/** @import { Fields } from "./codec.js" */

const NOTICE_INTERVAL = 100; // A handler may set its progress in a tight loop, and each notice crosses threads.

class Delivery {
  /** @type {Uint8Array | undefined} What the ack is to carry. */
  jobResult;
  /** @type {string | undefined} */
  progress;
  /** @type {Fields | undefined} The result of the program's own settle. */
  result;
  /** @type {Promise<unknown> | undefined} The program's own settle, while it is under way. It never rejects. */
  settling;
  /** @type {AbortController | undefined} Made on demand, because that is slow. */
  #controller;
  /** @type {NodeJS.Timeout | undefined} Set while the lease thread does not have the latest progress. */
  #noticeTimer;
  #nextNoticeAt = 0;
  #cancelSeenAt = -Infinity;
  #notify;
  aborted = false;

  /** @param {(text: string) => void} [notify] Passes progress on to the lease thread. */
  constructor(notify) {
    this.#notify = notify;
  }

  get signal() {
    this.#seeCancel();
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  /** Whether a handler that returns now does so because it was told to, with its work perhaps half done. */
  get obeysCancel() {
    return this.aborted && performance.now() - this.#cancelSeenAt < AFTER_CANCEL;
  }

  /** @param {Error} reason */
  abort(reason) {
    if (this.aborted) {
      return;
    }
    this.aborted = true;
    if (this.#controller) {
      this.#seeCancel(); // The handler may be listening.
    }
    this.#controller ??= new AbortController();
    this.#controller.abort(reason);
    // It may also have kept the signal, to look at it between its steps.
    Object.defineProperty(this.#controller.signal, "aborted", { get: () => this.#seeCancel() });
  }

  #seeCancel() {
    if (this.aborted) {
      this.#cancelSeenAt = performance.now();
    }
    return this.aborted;
  }

  /** @param {string} text */
  setProgress(text) {
    this.progress = text;
    if (this.#notify) {
      this.#noticeTimer ??= setTimeout(() => this.flushProgress(), NOTICE_INTERVAL).unref();
      if (performance.now() >= this.#nextNoticeAt) {
        this.flushProgress();
      }
    }
  }

  flushProgress() {
    if (this.#noticeTimer) {
      clearTimeout(this.#noticeTimer);
      this.#noticeTimer = undefined;
      this.#nextNoticeAt = performance.now() + NOTICE_INTERVAL;
      this.#notify?.(this.progress ?? "");
    }
  }

  /** @param {Promise<Fields>} settle */
  track(settle) {
    const mine = Promise.allSettled([settle, this.settling]).then(([outcome]) => {
      if (outcome.status === "fulfilled") {
        this.result = outcome.value;
      }
      if (this.settling === mine) {
        this.settling = undefined;
      }
    });
    this.settling = mine;
  }
}

module.exports = { Delivery };
