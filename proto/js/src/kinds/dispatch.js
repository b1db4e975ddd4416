// The handler that a worker calls for the kinds of one queue.

"use strict";

const { isGeneratorObject } = require("#platform").types;
const { knownKinds } = require("../policy.js");
const { describe } = require("../values.js");
const { isVerdict, Reject } = require("../verdict.js");
const { checkBody } = require("./arguments.js");
const { Gatherer } = require("./batch.js");

/** @import * as api from "../../types/index.js" */
/** @import { Kind } from "./kind.js" */

/** @param {Kind} kind */
function limitsOf({ limits: { tries, timeLimit }, batching }) {
  return { tries, timeLimit: timeLimit && timeLimit + (batching?.within ?? 0) };
}

/**
 * @param {Kind} kind
 * @param {boolean} gathers
 * @returns {(args: unknown, message: api.Message) => unknown}
 */
function callOf({ batching, handler }, gathers) {
  const call = /** @type {(...args: any[]) => unknown} */ (handler);
  const gatherer = batching && new Gatherer(gathers ? batching : { size: 1, within: 0 }, call);
  return gatherer ? gatherer.run.bind(gatherer) : call;
}

/**
 * @param {Kind[]} kinds They have handlers.
 * @param {{ sharedSlots?: string, gathers?: boolean }} options Without `gathers`, each batch has one job.
 * @returns {api.Handler}
 */
function dispatcherOf(kinds, { sharedSlots, gathers = true }) {
  const byName = new Map(kinds.map((kind) => [kind.name, { kind, call: callOf(kind, gathers) }]));
  /** @param {api.Message} message */
  const dispatch = async (message) => {
    const { kind, call } = /** @type {NonNullable<ReturnType<typeof byName.get>>} */ (byName.get(message.tag ?? ""));
    const { tries = Infinity } = kind.limits;
    if (message.failures >= tries) {
      throw new Reject(`it has used up its tries (${tries}); its last error was: ${message.details.lastError}`);
    }
    const checking = checkBody(kind.schema, message.text());
    const checked = checking instanceof Promise ? await checking : checking;
    if (checked.problem !== undefined) {
      throw new Reject(`the body of ${kind.name} is invalid: ${checked.problem}`);
    }
    const result = await call(checked.value, message);
    if (result === undefined || isVerdict(result) || isGeneratorObject(result)) {
      return result;
    }
    try {
      message.setResultJson(result);
    } catch (error) {
      // A retry would only repeat the work.
      throw new Reject(`${kind.name} has done its work, but its result cannot be stored: ${describe(error)}`);
    }
  };
  knownKinds.set(dispatch, { limits: new Map(kinds.map((kind) => [kind.name, limitsOf(kind)])), sharedSlots });
  return dispatch;
}

exports.dispatcherOf = dispatcherOf;
