// How the end of a handler decides what happens to its message.

"use strict";

const { SettleKind } = require("../generated/enums.js");
const { OUTAGE } = require("../generated/reserve.js");
const { Limit } = require("../generated/spec.js");
const { EXCUSED, lacksRoom } = require("./core/call.js");
const { describe, isError, milliseconds, rejectUnknown } = require("./values.js");

/** @import { Duration } from "../types/values.js" */

const MAX_CAUSES = 32;

/** @param {unknown} error */
const isExcuse = (error) => lacksRoom(error) || OUTAGE.some((kind) => error instanceof kind);

// Settles share requests, so an invalid value in one would reject the others too.

/** @param {Duration} after */
const delayOf = (after) => Math.min(Math.max(milliseconds(after, "after"), 0), Limit.DELAY_HARD_MS);

/**
 * Both ends of a long text are sent. The node shortens it further, and marks the cut.
 * @param {string} text
 */
function reasonOf(text) {
  const ends = text.length > 2 * Limit.ERROR ? text.slice(0, Limit.ERROR) + text.slice(-Limit.ERROR) : text;
  return Buffer.from(ends).toString();
}

/**
 * The error and those inside it, depth first: causes, the errors of an AggregateError, and those of a SuppressedError.
 * @param {unknown} thrown
 */
function unwrap(thrown) {
  const found = new Set();
  /** @param {any} error */
  const visit = (error) => {
    if (found.has(error) || found.size > MAX_CAUSES) {
      return;
    }
    found.add(error);
    if (isError(error)) {
      const { cause, errors, error: last, suppressed } = /** @type {any} */ (error);
      const inner = [cause, ...(Array.isArray(errors) ? errors : []), ...(suppressed ? [last, suppressed] : [])];
      inner.filter((each) => each !== undefined).forEach(visit);
    }
  };
  attempt(() => visit(thrown));
  return [...found];
}

/**
 * A handler can throw anything, even an object whose properties throw.
 * @template R
 * @param {() => R} inspection
 */
function attempt(inspection) {
  try {
    return inspection();
  } catch {
    return undefined;
  }
}

/**
 * `stack` has the name and message of the moment of creation, so only its frames are used.
 * @param {unknown} error
 */
function withCausesAndStack(error) {
  const stack = attempt(() => (isError(error) ? String(error.stack) : "")) ?? "";
  const frames = stack.indexOf("\n    at ");
  return unwrap(error).map(describe).join("\ncaused by: ") + (frames < 0 ? "" : stack.slice(frames));
}

class Retry extends Error {
  name = "Retry";

  /** @param {Duration} after */
  constructor(after, reason = "the handler asked for a retry") {
    super(reason);
    this.after = delayOf(after);
  }
}

class Later extends Error {
  name = "Later";

  /**
   * @param {Duration} after
   * @param {{ wholeGroup?: boolean }} [options]
   */
  constructor(after, { wholeGroup = false, ...rest } = {}) {
    super("the handler postponed the message");
    rejectUnknown(rest);
    this.wholeGroup = wholeGroup;
    this.after = delayOf(after);
  }
}

class Reject extends Error {
  name = "Reject";
}

/**
 * @param {unknown} value
 * @returns {value is Retry | Later | Reject}
 */
const isVerdict = (value) =>
  attempt(() => value instanceof Retry || value instanceof Later || value instanceof Reject) ?? false;

/** @param {unknown} error */
const findVerdict = (error) => unwrap(error).find(isVerdict);

/**
 * @param {unknown} error What the handler threw.
 * @returns {import("./core/consumer.js").Verdict}
 */
function verdictOf(error) {
  const asked = findVerdict(error);
  if (!asked && attempt(() => unwrap(error).some(isExcuse))) {
    return EXCUSED;
  }
  if (!asked) {
    return { kind: SettleKind.FAIL, reason: reasonOf(withCausesAndStack(error)) };
  }
  if (asked instanceof Later) {
    return { kind: SettleKind.RELEASE, delay: asked.after, pauseGroup: asked.wholeGroup ? true : undefined };
  }
  const [, ...causes] = unwrap(asked);
  const reason = reasonOf([attempt(() => String(asked.message)), ...causes.map(describe)].join("\ncaused by: "));
  return asked instanceof Retry
    ? { kind: SettleKind.FAIL, delay: asked.after, reason }
    : { kind: SettleKind.REJECT, reason };
}

exports.Retry = Retry;
exports.Later = Later;
exports.Reject = Reject;
exports.attempt = attempt;
exports.findVerdict = findVerdict;
exports.isVerdict = isVerdict;
exports.verdictOf = verdictOf;
