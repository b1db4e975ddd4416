// How the end of a handler decides what happens to its message.

"use strict";

const { SettleKind } = require("../generated/enums.js");
const { Limit } = require("../generated/spec.js");
const { describe, milliseconds } = require("./values.js");

/** @import { Duration } from "../types/values.js" */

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
 * `stack` has the name and message of the moment of creation, so only its frames are used.
 * @param {unknown} error
 */
function withStack(error) {
  const stack = error instanceof Error && typeof error.stack === "string" ? error.stack : "";
  const frames = stack.indexOf("\n    at ");
  return describe(error) + (frames < 0 ? "" : stack.slice(frames));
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

  /** @param {Duration} after */
  constructor(after) {
    super("the handler postponed the message");
    this.after = delayOf(after);
  }
}

class Reject extends Error {
  name = "Reject";
}

/** @param {unknown} error */
const isDeliberate = (error) => error instanceof Retry || error instanceof Later || error instanceof Reject;

/**
 * @param {unknown} error What the handler threw.
 * @returns {import("./core/consumer.js").Verdict}
 */
function verdictOf(error) {
  if (error instanceof Later) {
    return { kind: SettleKind.RELEASE, delay: error.after };
  }
  if (error instanceof Reject) {
    return { kind: SettleKind.REJECT, reason: reasonOf(error.message) };
  }
  if (error instanceof Retry) {
    return { kind: SettleKind.FAIL, delay: error.after, reason: reasonOf(error.message) };
  }
  return { kind: SettleKind.FAIL, reason: reasonOf(withStack(error)) };
}

module.exports = { Retry, Later, Reject, isDeliberate, verdictOf };
