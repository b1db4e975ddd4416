"use strict";

const { publicOperations } = require("../generated/spec.js");
const { Engine } = require("./core/engine.js");
const { LeaseThread } = require("./lease-thread.js");
const { Message } = require("./message.js");
const { Queue } = require("./queue.js");
const { followTestNodes } = require("./redirect.js");
const { resolveSettings } = require("./settings.js");
const { Topic } = require("./topic.js");
const { invalid } = require("./values.js");

/** @import * as api from "../types/index.js" */

/** @implements {api.Client} */
class Client {
  /** @type {Promise<void> | undefined} */
  #closing;
  #engine;
  #thread;

  /** @param {api.ClientOptions} options */
  constructor(options = {}) {
    if (typeof options !== "object" || Array.isArray(options)) {
      throw invalid("the options", 'an object such as { cluster: "HOST:PORT" }', options);
    }
    const { hooks, ...rest } = options;
    const settings = resolveSettings(rest);
    this.#engine = new Engine(settings, hooks);
    this.#thread = new LeaseThread(settings);
    if (!options.cluster) {
      followTestNodes(this.#engine);
      followTestNodes(this.#thread);
    }
    const methods = Object.entries(publicOperations).map(([name, op]) => [
      name,
      async (request = {}) => (await this.#engine.call({ op, fields: { ...request } })).fields,
    ]);
    /** @type {api.records.Ops} */
    this.ops = Object.fromEntries(methods);
  }

  /** @type {api.Client["queue"]} */
  queue(name) {
    return new Queue(this.#engine, this.#thread, name);
  }

  /** @type {api.Client["topic"]} */
  topic(name) {
    return new Topic(this.#engine, name);
  }

  /** @type {api.Client["tx"]} */
  tx(transaction) {
    return Message.transact(this.#engine, transaction);
  }

  close() {
    this.#closing ??= this.#thread.close().then(() => this.#engine.close());
    return this.#closing;
  }
}

exports.Client = Client;
