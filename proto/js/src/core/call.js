// Requests and their outcomes.

"use strict";

const { SettleKind } = require("../../generated/enums.js");
const errors = require("../../generated/errors.js");
const { NO_ROOM } = require("../../generated/reserve.js");
const { Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { performance, setTimeout } = require("../timers.js");

/** @import { Fields, Table } from "../codec.js" */
/**
 * @typedef {object} Operation
 * @property {number} number
 * @property {boolean} readOnly
 * @property {Table} request
 * @property {Table} reply
 * @property {(fields: Fields) => boolean} mayRepeat
 *
 * @typedef {object} Request
 * @property {Operation} op
 * @property {Fields} fields
 * @property {Table} [reply] Decodes the reply, instead of the operation's own table.
 * @property {Buffer[]} [entries] The packed messages of a SEND or PUBLISH, which the producer may regroup.
 * @property {boolean} [failsIfFull] A send is not retried while the queue or the disk is full.
 * @property {(pause: number) => boolean} [mayPause] Asks the handler that makes the request, after each rejection.
 *
 * @typedef {object} Reply
 * @property {Fields} fields
 * @property {number} clockOffset By how much the cluster's clock is ahead of `performance.now()`.
 * @property {boolean} [repeated] The reply to an earlier attempt was lost, so that attempt may have taken effect.
 *
 * @typedef {Reply | HoldfastError} Outcome
 * @typedef {(outcome: Outcome) => void} Done
 */

function ignore() {}

/** The verdict for a job whose handler has met an outage or a lack of room. */
const EXCUSED = Object.freeze({ kind: SettleKind.RELEASE, delay: 1000, backoff: true });

/** @param {unknown} error */
const lacksRoom = (error) => NO_ROOM.some((kind) => error instanceof kind);

const BY_CODE = new Map(Object.values(errors).map((type) => [type.code, type]));

/**
 * @param {Table} table
 * @returns {string[]}
 */
const durationsOf = (table) =>
  Object.entries(table).flatMap(([name, { type, record }]) =>
    record ? durationsOf(record) : type === "duration" ? [name] : [],
  );
const DURATIONS = new Set(Object.values(Op).flatMap((op) => durationsOf(op.request)));

/**
 * The node names an invalid field as the protocol does. This names the option that the caller typed, and its unit.
 * @param {string} message
 * @param {string} element
 */
function inCallersTerms(message, element) {
  const path = element.replace(/^entries\[\d+\]\./, "").replace(/_([a-z])/g, (_, letter) => letter.toUpperCase());
  const isDuration = DURATIONS.has(path.slice(path.lastIndexOf(".") + 1));
  return message.replace(element, () => path).replace(/must be \d+ to \d+(?=:)/, isDuration ? "$& ms" : "$&");
}

/**
 * The error for a reply, or an entry of a reply, whose status is not 0.
 * @param {number} code
 * @param {Fields} details
 * @returns {HoldfastError}
 */
function rejection(code, details) {
  const type = BY_CODE.get(code) ?? HoldfastError;
  const message = details.message || `status ${code}`;
  const namesField = type === errors.InvalidArgument && details.element;
  return new type(namesField ? inCallersTerms(message, details.element) : message, { code, details });
}

/**
 * The pause before the next attempt: exponential with jitter, and at least what the cluster advises.
 * @param {number} failures
 * @param {HoldfastError} error
 */
function backoff(failures, error) {
  return Math.max(Math.min(250 * 2 ** failures, 5000) * (0.25 + 0.75 * Math.random()), error.retryAfter);
}

/**
 * Like setTimeout, which would take a delay above 24 days for 1 ms.
 * @param {number} delay
 * @param {() => void} action
 */
function after(delay, action) {
  return setTimeout(action, Math.min(delay, 2 ** 31 - 1));
}

/** A request with its attempts. `done` runs once, unless the call is abandoned. */
class Call {
  /** @type {import("./link.js").Link | undefined} */
  link;
  /** @type {HoldfastError | undefined} */
  lastError;
  /** @type {NodeJS.Timeout | undefined} */
  pause;
  startedAt = performance.now();
  requestId = 0;
  rejections = 0;
  inDoubt = false;
  abandoned = false;

  /**
   * @param {Request} request
   * @param {Done} done
   * @param {number} deadline
   * @param {object} [options]
   * @param {boolean} [options.backsOff] If false, a temporary rejection ends the call, unless it is in doubt.
   * @param {(reply: Reply) => void} [options.onMore] Makes the call a stream, which ends with its connection.
   * @param {() => void} [options.beforeWrite] May change the request's fields for each attempt.
   */
  constructor(request, done, deadline, { backsOff = true, onMore, beforeWrite } = {}) {
    this.request = request;
    this.done = done;
    this.deadline = deadline;
    this.backsOff = backsOff;
    this.onMore = onMore;
    this.beforeWrite = beforeWrite;
  }
}

exports.EXCUSED = EXCUSED;
exports.ignore = ignore;
exports.lacksRoom = lacksRoom;
exports.rejection = rejection;
exports.backoff = backoff;
exports.after = after;
exports.Call = Call;
