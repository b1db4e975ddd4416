// Checks and conversions of the caller's values.

"use strict";

const { inspect } = require("#platform").util;
const { InvalidArgument } = require("../generated/errors.js");

/** @type {Record<string, number>} */
const UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const TERM = /(\d+(?:\.\d+)?)\s*(ms|s|m|h|d)\s*/g;

/**
 * @param {string} name
 * @param {string} expected
 * @param {unknown} value
 */
function invalid(name, expected, value) {
  const shown = inspect(value, { depth: 0, maxStringLength: 40, maxArrayLength: 3 });
  return new InvalidArgument(`${name} must be ${expected}, not ${shown}`, { details: { element: name } });
}

/**
 * @param {unknown} duration
 * @param {string} name
 */
function milliseconds(duration, name) {
  if (typeof duration === "number" && Number.isFinite(duration)) {
    return Math.ceil(duration);
  }
  const text = typeof duration === "string" ? duration.trim() : "";
  if (text === "" || (text !== "0" && text.replace(TERM, "") !== "")) {
    throw invalid(name, 'a number of milliseconds or a duration such as "30s"', duration);
  }
  return Math.round([...text.matchAll(TERM)].reduce((sum, [, count, unit]) => sum + Number(count) * UNITS[unit], 0));
}

/**
 * Throws if there is an option left over, which is probably misspelled.
 * @param {object} rest
 */
function rejectUnknown(rest) {
  for (const name of Object.keys(rest)) {
    throw new InvalidArgument(`unknown option: ${name}`, { details: { element: name } });
  }
}

/**
 * The number of the enum's value that a word names.
 * @param {Record<string, number>} values
 * @param {string} name
 * @param {string | undefined} word
 */
function choose(values, name, word) {
  const value = values[String(word).toUpperCase()];
  if (word !== undefined && value === undefined) {
    throw invalid(name, `one of ${Object.keys(values).join(", ").toLowerCase()}`, word);
  }
  return value;
}

/** @param {string} queue */
function resultsDropped(queue) {
  const problem = `the results of jobs in ${queue} are not stored, because the queue keeps no history`;
  return new InvalidArgument(`${problem}: set its keepFinished`, { details: { element: "result" } });
}

/**
 * Also true for an error of another realm. Under Jest, that is every error of Node.js itself.
 * @param {unknown} value
 * @returns {value is Error}
 */
const isError = (value) => Error.isError(value) || value instanceof Error;

/** @param {unknown} error */
function describe(error) {
  try {
    return isError(error) ? `${error.name}: ${error.message}` : inspect(error);
  } catch {
    return "an error that cannot be converted to text";
  }
}

/** @param {Uint8Array} bytes */
function asBuffer(bytes) {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * The word for a value of an enum, in camel case.
 * @param {Record<string, number>} values
 * @param {number} number
 */
function wordFor(values, number) {
  const name = Object.keys(values).find((each) => values[each] === number) ?? "unknown";
  return name.toLowerCase().replace(/_(.)/g, (_, letter) => letter.toUpperCase());
}

exports.invalid = invalid;
exports.milliseconds = milliseconds;
exports.rejectUnknown = rejectUnknown;
exports.choose = choose;
exports.wordFor = wordFor;
exports.resultsDropped = resultsDropped;
exports.isError = isError;
exports.describe = describe;
exports.asBuffer = asBuffer;
