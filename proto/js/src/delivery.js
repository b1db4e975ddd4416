// What a message and its worker know about one delivery.

"use strict";

/** @import { Fields } from "./codec.js" */

class Delivery {
  /** @type {Fields | undefined} The result of the program's own settle. */
  result;
  /** @type {Promise<unknown> | undefined} The program's own settle, while it is under way. It never rejects. */
  settling;
  /** @type {AbortController | undefined} Made on demand, because that is slow. */
  #controller;

  get controller() {
    this.#controller ??= new AbortController();
    return this.#controller;
  }

  get aborted() {
    return this.#controller?.signal.aborted ?? false;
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
