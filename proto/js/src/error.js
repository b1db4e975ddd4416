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
    /** @type {api.HoldfastError["results"]} */
    this.results = [];
    // This keeps logged errors short.
    Object.defineProperties(this, { details: { enumerable: false }, results: { enumerable: false } });
  }

  get name() {
    return this.status === HoldfastError.status ? "HoldfastError" : this.status;
  }
}

/**
 * The first of the errors, with all results. It is a copy, because concurrent sends can share an error.
 * @param {api.HoldfastError["results"]} results
 */
function batchError(results) {
  const failures = results.filter((result) => result instanceof HoldfastError);
  const [{ message, details, code, cause, constructor: Status }] = failures;
  const stored = results.length - failures.length;
  const note = stored > 0 ? ` (the batch has stored ${stored} of its ${results.length} messages)` : "";
  const options = cause === undefined ? { details, code } : { details, code, cause };
  return Object.assign(new /** @type {typeof HoldfastError} */ (Status)(message + note, options), { results });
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

exports.batchError = batchError;
exports.HandlersAbandoned = HandlersAbandoned;
exports.HoldfastError = HoldfastError;
