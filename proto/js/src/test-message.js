// Messages for a test that calls a handler without a server.

"use strict";

const { randomBytes } = require("node:crypto");
const { InvalidArgument } = require("../generated/errors.js");
const { Delivery } = require("./delivery.js");
const { Message } = require("./message.js");
const { toEntry } = require("./outgoing.js");

/** @import * as api from "../types/testing.js" */

/** @type {any} Stands for the engine. */
const NO_SERVER = new Proxy(
  {},
  {
    get() {
      throw new InvalidArgument("a made-up message has no server; to test this call, send the message and use drain");
    },
  },
);

/** @type {WeakMap<object, Delivery>} */
const deliveries = new WeakMap();

/** @type {typeof api.makeMessage} */
function makeMessage(outgoing, { queue = "test", failures = 0, lastTry = false } = {}) {
  const { body, attributes = {}, keys = [], tag = "", group = "" } = toEntry(outgoing);
  const sent = { body: Buffer.from(body), attributes, keys, tag, group, sentAt: new Date() };
  const ids = { id: randomBytes(16).toString("hex"), receipt: randomBytes(16) };
  const delivery = new Delivery();
  const fields = { ...sent, ...ids, queue, deliveries: failures + 1, failures, lastTry };
  const message = new Message(NO_SERVER, fields, delivery);
  deliveries.set(message, delivery);
  return message;
}

/** @type {typeof api.resultOf} */
function resultOf(message) {
  const result = deliveries.get(message)?.jobResult;
  return result && Buffer.from(result);
}

exports.makeMessage = makeMessage;
exports.resultOf = resultOf;
