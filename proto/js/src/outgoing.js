// Messages that are to be sent.

"use strict";

const { isUint8Array } = require("#platform").types;
const { InvalidArgument } = require("../generated/errors.js");
const { sendEntryRecord } = require("../generated/spec.js");
const { encode, isObject, msgpack } = require("./codec.js");
const { batchError, HoldfastError } = require("./error.js");
const { currentAllowance } = require("./reserve.js");
const { describe, invalid, milliseconds } = require("./values.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */
/** @import { Engine } from "./core/engine.js" */

/** @param {unknown} value */
function stringify(value, what = "the message") {
  let text;
  try {
    text = JSON.stringify(value);
  } catch (cause) {
    throw new InvalidArgument(`cannot encode ${what} as JSON: ${describe(cause)}`, { cause });
  }
  if (text === undefined) {
    throw invalid("json", "a JSON value", value);
  }
  return text;
}

/** @param {api.RetryPolicy} policy */
function inMilliseconds({ initial, max, steps, ...rest }) {
  return {
    ...rest,
    initial: initial && milliseconds(initial, "retryPolicy.initial"),
    max: max && milliseconds(max, "retryPolicy.max"),
    steps: Array.isArray(steps) ? steps.map((step) => milliseconds(step, "retryPolicy.steps")) : steps,
  };
}

/**
 * Completes a message. V8 takes ten times as long for `{ ...options, body }`.
 * @template {object} Options
 * @template {object} Content
 * @param {Options} options A copy of the caller's.
 * @param {Content} content
 */
const withContent = (options, content) => Object.assign(options, content);

/**
 * The message as an entry of SEND.
 * @param {api.Outgoing<unknown>} message
 * @returns {Fields}
 */
function toEntry(message) {
  if (!isObject(message)) {
    throw invalid("a message", "an object with body or json", message);
  }
  const { body, json, key, bundle, ...entry } = /** @type {Fields} */ (message);
  if (entry.attributes && !isObject(entry.attributes)) {
    throw invalid("attributes", "a plain object", entry.attributes);
  }
  if (body === undefined && "json" in message) {
    entry.body = Buffer.from(stringify(json));
    entry.attributes = { "content-type": "application/json", ...entry.attributes };
  } else if (json !== undefined) {
    throw new InvalidArgument("a message has either body or json, not both");
  } else if (typeof body === "string" || isUint8Array(body)) {
    entry.body = typeof body === "string" ? Buffer.from(body) : body;
  } else {
    throw invalid("body", "a string or a Uint8Array (send other values as JSON)", body);
  }
  if (key !== undefined && key !== null) {
    if (typeof key !== "string") {
      throw invalid("key", "a string", key);
    }
    entry.keys = entry.keys === undefined || entry.keys === null ? [key] : [key].concat(entry.keys);
  }
  if (bundle !== undefined && bundle !== null) {
    if (typeof bundle.name !== "string" || typeof bundle.queue !== "string") {
      throw invalid("bundle", "a handle from queue.bundle(name) or message.bundle", bundle);
    }
    entry.bundle = bundle.name;
    entry.bundleQueue = bundle.queue;
  }
  if (isObject(entry.retryPolicy)) {
    entry.retryPolicy = inMilliseconds(entry.retryPolicy);
  }
  return entry;
}

/**
 * Runs `send` inside the client's hook, which may add attributes to the entries.
 * @template R
 * @param {Engine} engine
 * @param {string} destination
 * @param {Fields[]} entries
 * @param {() => Promise<R>} send
 */
function hooked({ hooks }, destination, entries, send) {
  if (!hooks) {
    return send();
  }
  for (const entry of entries) {
    entry.attributes = { ...entry.attributes };
  }
  const attributes = entries.map((entry) => entry.attributes);
  return hooks.sending(destination, attributes, send);
}

/** @param {api.SendResult} result */
const sendResult = ({ id, due, duplicate, replaced }) => ({ id, due, duplicate, replaced });

/**
 * Sends or publishes, and resolves to a record for each message. If any fails, the first error is thrown.
 * @param {Engine} engine
 * @param {import("./core/call.js").Operation} op
 * @param {{ queue: string } | { topic: string, routeWhenDue?: true }} fields
 * @param {api.Outgoing<unknown>[]} messages
 * @param {AbortSignal} [signal]
 * @returns {Promise<any[]>}
 */
function produce(engine, op, fields, messages, signal) {
  const records = messages.map(toEntry);
  return hooked(engine, "queue" in fields ? fields.queue : fields.topic, records, async () => {
    const entries = records.map((record) => msgpack.pack(encode(sendEntryRecord, record)));
    /** @type {(request: import("./core/call.js").Request) => Promise<Fields[]>} */
    const call = async (request) => (await engine.call(request, signal)).fields.results;
    const request = { op, fields, entries };
    /** @type {any[]} */
    const results = await (currentAllowance.getStore()?.send(request, call) ?? call(request));
    if (results.some((result) => result instanceof HoldfastError)) {
      throw batchError(results.map((result) => (result instanceof HoldfastError ? result : sendResult(result))));
    }
    return results;
  });
}

exports.stringify = stringify;
exports.withContent = withContent;
exports.toEntry = toEntry;
exports.hooked = hooked;
exports.produce = produce;
exports.sendResult = sendResult;
