// Cancelling and rescheduling, for queues and topics.

"use strict";

const { UnknownOutcome } = require("../generated/errors.js");
const { HoldfastError } = require("./error.js");
const { invalid } = require("./values.js");

/** @import { Fields } from "./codec.js" */

/** @param {Fields} target */
function checkTarget(target) {
  if (!target?.key === !target?.id) {
    throw invalid("the target", "an object with either key or id", target);
  }
}

/**
 * Visits all pages of the target's messages. Returns how many were changed, how many were left, and why.
 * @param {(fields: Fields) => Promise<Fields>} call
 * @param {number} kind
 * @param {Fields} target
 */
async function modify(call, kind, target) {
  checkTarget(target);
  let count = 0;
  let left = 0;
  let explanation = "";
  let cursor;
  try {
    do {
      const reply = await call({ ...target, kind, cursor });
      count += reply.count;
      left += reply.skipped;
      explanation = reply.explanation || explanation;
      cursor = reply.more ? reply.cursor : undefined;
    } while (cursor);
  } catch (error) {
    if (count === 0 || !(error instanceof HoldfastError)) {
      throw error;
    }
    // These only say that the last page had nothing to change.
    if (!["MessageNotFound", "InFlight", "InvalidArgument"].includes(error.status)) {
      throw new UnknownOutcome(`only some of the messages were changed: ${error.message}`, { cause: error });
    }
  }
  return { count, left, explanation };
}

exports.checkTarget = checkTarget;
exports.modify = modify;
