// Checks the arguments of a kind with a validator that follows Standard Schema, such as zod.

"use strict";

const { isObject } = require("../codec.js");

/** @import * as api from "../../types/kinds.js" */
/** @typedef {{ value: any, problem?: undefined } | { problem: string }} Checked */

/**
 * @param {api.SchemaResult<unknown>} result
 * @returns {Checked}
 */
function describe(result) {
  if (!result.issues) {
    return { value: result.value };
  }
  const [{ message, path = [] }] = result.issues;
  const field = path.map((step) => String(typeof step === "object" ? step.key : step)).join(".");
  return { problem: `${field ? `the field ${field}` : "it"} is invalid: ${message}` };
}

/**
 * @param {api.Schema | undefined} schema
 * @param {string} body
 * @returns {Checked | Promise<Checked>} A promise only if the validator is asynchronous.
 */
function checkBody(schema, body) {
  let value;
  try {
    value = JSON.parse(body.trim() || "{}");
  } catch {
    return { problem: "it is not JSON" };
  }
  if (!isObject(value)) {
    return { problem: "it must be an object" };
  }
  const result = schema?.["~standard"].validate(value) ?? { value };
  return result instanceof Promise ? result.then(describe) : describe(result);
}

exports.checkBody = checkBody;
