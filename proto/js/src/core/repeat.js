// What the rejection of a retry says about an earlier attempt whose reply was lost. The retry may be rejected just
// because that attempt succeeded, so a rejection stands only if it proves that the first attempt failed too.

"use strict";

const { GoneReason, ModifyKind } = require("../../generated/enums.js");
const { InvalidArgument, SequenceTooOld, UnknownOutcome } = require("../../generated/errors.js");
const { Op } = require("../../generated/spec.js");
const { decode } = require("../codec.js");

/** @import { HoldfastError } from "../error.js" */
/** @import { Operation, Outcome, Request } from "./call.js" */

/** @type {Operation[]} */
const NUMBERED = [Op.SEND, Op.PUBLISH, Op.TX, Op.TOPIC_PREPARE];
/** @type {Operation[]} */
const LONG_POLLS = [Op.RECEIVE, Op.TOPIC_CHECK];
/** @type {Operation[]} */
const QUERIES = [Op.PING, Op.NODE_STATUS, Op.CONNECTION_LIST, Op.QUEUE_HISTORY, Op.QUEUE_SEARCH];
/** @type {Operation[]} */
const REMOVALS = [Op.TOPIC_DELETE, Op.TOPIC_UNSUBSCRIBE, Op.RECUR_REMOVE, Op.USER_REMOVE, Op.TOKEN_REVOKE];
// The node rejects with these without knowing what became of the first attempt.
const INCONCLUSIVE = ["RateLimited", "DiskLow", "MemoryLow", "AuthFailed", "AccessDenied"];

/** @param {Operation} op */
const isHarmless = (op) => op.kind === "read" || QUERIES.includes(op);

/** @param {unknown} error */
const isSessionGone = (error) =>
  error instanceof SequenceTooOld || (error instanceof InvalidArgument && error.element === "epoch");

/** @param {Error} cause */
function unknownOutcome(cause) {
  return new UnknownOutcome(`the request may or may not have taken effect: ${cause.message}`, { cause });
}

/**
 * @param {Request} request
 * @param {HoldfastError} error
 */
function isRemoved({ op, fields }, { status, details }) {
  if (op === Op.MODIFY && fields.kind === ModifyKind.CANCEL) {
    return status === "MessageNotFound" && (Boolean(fields.key) || details.gone === GoneReason.CANCELLED);
  }
  return op === Op.QUEUE_DELETE ? status === "QueueNotFound" : REMOVALS.includes(op) && status === "NotFound";
}

/**
 * @param {Request} request
 * @param {HoldfastError} error
 * @returns {Outcome}
 */
function judge(request, error) {
  const { op } = request;
  if (isRemoved(request, error)) {
    return { fields: decode(op.reply, new Map()), clockOffset: 0, repeated: true };
  }
  if (INCONCLUSIVE.includes(error.status) || isSessionGone(error) || error.category === "fatal") {
    return unknownOutcome(error);
  }
  // A producer session remembers a success, and no lease outlives its queue.
  const stands = NUMBERED.includes(op) || op === Op.RECEIVE || op === Op.HEARTBEAT || error.status === "Unsupported";
  return stands ? error : unknownOutcome(error);
}

module.exports = { NUMBERED, LONG_POLLS, isHarmless, isSessionGone, unknownOutcome, judge };
