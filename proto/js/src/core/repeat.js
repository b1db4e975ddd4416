// What the rejection of a retry says about an earlier attempt whose reply was lost. The retry may be rejected just
// because that attempt succeeded, so a rejection stands only if it proves that the first attempt failed too.
// proto/spec has the rule of each operation.

"use strict";

const { randomBytes } = require("#platform").crypto;
const { ModifyKind } = require("../../generated/enums.js");
const { InvalidArgument, SequenceTooOld, UnknownOutcome } = require("../../generated/errors.js");
const { Op, repeatIsCertain, repeatSucceeded } = require("../../generated/spec.js");
const { blank } = require("../codec.js");

/** @import { HoldfastError } from "../error.js" */
/** @import { Operation, Outcome, Request } from "./call.js" */

/** @type {Operation[]} */
const NUMBERED = [Op.SEND, Op.PUBLISH, Op.TX, Op.TOPIC_PREPARE];
/** @type {Operation[]} */
const LONG_POLLS = [Op.RECEIVE, Op.TOPIC_CHECK, Op.JOB_WAIT];

/** @param {unknown} error */
const isSessionGone = (error) =>
  error instanceof SequenceTooOld || (error instanceof InvalidArgument && error.element === "epoch");

/** @param {Error} cause */
function unknownOutcome(cause) {
  return new UnknownOutcome(`the request may or may not have taken effect: ${cause.message}`, { cause });
}

/**
 * Gives a cancel an attempt id, unless it has one. Nodes store them in order, so it begins with the time.
 * @param {Request} request
 * @returns {Request}
 */
function nameCancel(request) {
  const { op, fields } = request;
  if ((op !== Op.MODIFY && op !== Op.TOPIC_MODIFY) || fields.kind !== ModifyKind.CANCEL || fields.attempt) {
    return request;
  }
  const attempt = randomBytes(16);
  attempt.writeBigUInt64BE(BigInt(Date.now()));
  return { ...request, fields: { ...fields, attempt } };
}

/**
 * @param {Request} request
 * @param {HoldfastError} error
 * @param {number} span All attempts were made within the last `span` milliseconds.
 * @returns {Outcome}
 */
function judge(request, error, span) {
  if ((error.details.attemptWindow ?? 0) > span) {
    return error;
  }
  if (repeatSucceeded(request, error.code, error.details.gone ?? 0)) {
    return { fields: blank(request.op.reply), clockOffset: 0, repeated: true };
  }
  const certain = repeatIsCertain(request, error.code) && error.category !== "fatal" && !isSessionGone(error);
  return certain ? error : unknownOutcome(error);
}

exports.NUMBERED = NUMBERED;
exports.LONG_POLLS = LONG_POLLS;
exports.isSessionGone = isSessionGone;
exports.unknownOutcome = unknownOutcome;
exports.nameCancel = nameCancel;
exports.judge = judge;
