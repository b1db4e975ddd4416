// Gathers the settles of one queue that are ready together into shared requests.

"use strict";

const { Limit, Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { Call, rejection } = require("./call.js");

/** @import { Done, Outcome } from "./call.js" */
/** @import { Fields } from "../codec.js" */
/**
 * @typedef {object} Settle
 * @property {number} kind
 * @property {boolean} untouched
 * @property {boolean} [backoff]
 * @property {number} [isolation]
 * @property {boolean} [freesPlace] The request may carry credit for one more message.
 * @property {Fields} entry
 * @property {Done} done
 */

/**
 * How many of the first settles fit into one request.
 * @param {Settle[]} settles
 */
function fitting(settles) {
  let bytes = 0;
  const excess = settles.findIndex(({ entry }, index) => {
    bytes += entry.result?.length ?? 0;
    return index === Limit.BATCH || bytes > Limit.BATCH_BYTES;
  });
  return excess < 0 ? settles.length : excess;
}

class Settler {
  /** @type {Map<string, Settle[]>} */
  #waiting = new Map();
  #dispatcher;
  #queue;
  #subscription;
  #afterReplies;

  /**
   * @param {import("./dispatcher.js").Dispatcher} dispatcher
   * @param {string} queue
   * @param {import("./subscription.js").Subscription} subscription
   * @param {() => void} afterReplies
   */
  constructor(dispatcher, queue, subscription, afterReplies) {
    this.#dispatcher = dispatcher;
    this.#queue = queue;
    this.#subscription = subscription;
    this.#afterReplies = afterReplies;
  }

  /** @param {Settle} settle Its `done` gets the result of this entry. */
  add(settle) {
    if (this.#waiting.size === 0) {
      setImmediate(() => this.#flush());
    }
    const key = `${settle.kind} ${settle.untouched} ${settle.backoff} ${settle.isolation}`;
    const group = this.#waiting.get(key) ?? [];
    group.push(settle);
    this.#waiting.set(key, group);
  }

  #flush() {
    const groups = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const group of groups) {
      while (group.length > 0) {
        const batch = group.splice(0, fitting(group));
        const { kind, untouched, backoff, isolation } = batch[0];
        const entries = batch.map(({ entry }) => entry);
        const fields = { queue: this.#queue, kind, entries, untouched: untouched || null, backoff, isolation };
        const offered = this.#subscription.offer(fields, batch.filter(({ freesPlace }) => freesPlace).length);
        const request = { op: Op.SETTLE, fields };
        this.#dispatcher.start(
          new Call(request, (outcome) => this.#answered(batch, offered, outcome), this.#dispatcher.deadline()),
        );
      }
    }
  }

  /**
   * @param {Settle[]} batch
   * @param {number} offered
   * @param {Outcome} outcome
   */
  #answered(batch, offered, outcome) {
    batch.forEach(({ done }, index) => {
      if (outcome instanceof HoldfastError) {
        done(outcome);
      } else {
        const fields = outcome.fields.results[index];
        done(fields.status ? rejection(fields.status, fields) : { fields, clockOffset: outcome.clockOffset });
      }
    });
    if (offered > 0) {
      this.#subscription.closeOffer(offered, outcome);
    }
    this.#afterReplies();
  }
}

exports.Settler = Settler;
