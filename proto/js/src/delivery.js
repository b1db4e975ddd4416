// What a message and its worker know about one delivery.

"use strict";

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
  #notify;
  aborted = false;
  #signalWasTaken = false;

  /**
   * @param {(text: string) => void} [notify] Passes progress on to the lease thread.
   * @param {() => boolean} [isStopping] Whether its worker has begun to stop.
   */
  constructor(notify, isStopping = () => false) {
    this.#notify = notify;
    this.isStopping = isStopping;
  }

  get signal() {
    this.#signalWasTaken = true;
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  /** Whether the cancellation may have reached the handler, which could then return with its work half done. */
  get wasStopped() {
    return this.aborted && this.#signalWasTaken;
  }

  /** @param {Error} reason */
  abort(reason) {
    if (this.aborted) {
      return;
    }
    this.aborted = true;
    this.#controller ??= new AbortController();
    this.#controller.abort(reason);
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

exports.Delivery = Delivery;
