"use strict";

/** @import * as api from "../types/error.js" */
/** @import { ErrorDetails } from "../generated/records.js" */

/** @implements {api.HoldfastError} */
class HoldfastError extends Error {
  static code = -1;
  static status = "Unknown";
  static category = "fatal";

  /**
   * @param {string} message
   * @param {{ details?: Partial<ErrorDetails>, code?: number, cause?: unknown }} [options]
   */
  constructor(message, options = {}) {
    super(message, options);
    this.code = options.code ?? new.target.code;
    this.status = new.target.status;
    this.category = new.target.category;
    this.details = options.details ?? {};
    this.element = this.details.element ?? "";
    this.retryAfter = this.details.retryAfter ?? 0;
    Object.defineProperty(this, "details", { enumerable: false }); // keeps logged errors short
  }

  get name() {
    return this.status === HoldfastError.status ? "HoldfastError" : this.status;
  }
}

class HandlersAbandoned extends Error {
  name = "HandlersAbandoned";

  /**
   * @param {string} queue
   * @param {number} count
   */
  constructor(queue, count) {
    const handlers = count === 1 ? "its handler is" : `${count} handlers are`;
    super(
      `the worker of ${queue} has stopped, because ${handlers} still running long after give_up_after: ` +
        "restart the process, and make handlers end when message.signal is aborted",
    );
  }
}

module.exports = { HandlersAbandoned, HoldfastError };
