"use strict";

const { Decision, ModifyKind } = require("../generated/enums.js");
const { Op } = require("../generated/spec.js");
const { modify } = require("./modify.js");
const { hooked, produce, toEntry, withContent } = require("./outgoing.js");
const { handlersRoom } = require("./reserve.js");

/** @import * as api from "../types/index.js" */

/**
 * @template T
 * @implements {api.Topic<T>}
 */
class Topic {
  #engine;

  /**
   * @param {import("./core/engine.js").Engine} engine
   * @param {string} name
   */
  constructor(engine, name) {
    this.#engine = engine;
    this.name = name;
  }

  async create() {
    return !(await this.#engine.call({ op: Op.TOPIC_CREATE, fields: { topic: this.name } })).fields.existed;
  }

  /** @type {api.Topic<T>["subscribe"]} */
  async subscribe(queue, options = {}) {
    await this.#engine.call({ op: Op.TOPIC_SUBSCRIBE, fields: { ...options, topic: this.name, queue } });
  }

  /** @type {api.Topic<T>["publish"]} */
  async publish(body, { signal, ...options } = {}) {
    return this.#publish(withContent(options, { body }), signal);
  }

  /** @type {api.Topic<T>["publishJson"]} */
  async publishJson(json, { signal, ...options } = {}) {
    return this.#publish(withContent(options, { json }), signal);
  }

  /** @type {api.Topic<T>["publishWhenDue"]} */
  async publishWhenDue(message, { signal } = {}) {
    return this.#publish(message, signal, true);
  }

  /** @type {api.Topic<T>["cancel"]} */
  async cancel(target) {
    return (await modify((fields) => this.#call(Op.TOPIC_MODIFY, fields), ModifyKind.CANCEL, target)).count;
  }

  /** @type {api.Topic<T>["reschedule"]} */
  async reschedule(target) {
    return (await modify((fields) => this.#call(Op.TOPIC_MODIFY, fields), ModifyKind.RESCHEDULE, target)).count;
  }

  /** @type {api.Topic<T>["prepare"]} */
  async prepare(message, { signal } = {}) {
    const send = toEntry(message);
    const room = handlersRoom(Op.TOPIC_PREPARE);
    const prepare = () => this.#call(Op.TOPIC_PREPARE, { send, ...room }, signal);
    return (await hooked(this.#engine, this.name, [send], prepare)).id;
  }

  /** @type {api.Topic<T>["commit"]} */
  async commit(id) {
    await this.#call(Op.TOPIC_DECIDE, { id, kind: Decision.COMMIT });
  }

  /** @type {api.Topic<T>["rollback"]} */
  async rollback(id) {
    await this.#call(Op.TOPIC_DECIDE, { id, kind: Decision.ROLLBACK });
  }

  /** @type {api.Topic<T>["check"]} */
  async check({ signal, ...options } = {}) {
    return (await this.#call(Op.TOPIC_CHECK, options, signal)).messages;
  }

  /**
   * @param {import("./core/call.js").Operation} op
   * @param {import("./codec.js").Fields} fields
   * @param {AbortSignal} [signal]
   */
  async #call(op, fields, signal) {
    return (await this.#engine.call({ op, fields: { ...fields, topic: this.name } }, signal)).fields;
  }

  /**
   * @param {api.Outgoing<T>} message
   * @param {AbortSignal} [signal]
   * @param {true} [routeWhenDue]
   */
  async #publish(message, signal, routeWhenDue) {
    const [result] = await produce(this.#engine, Op.PUBLISH, { topic: this.name, routeWhenDue }, [message], signal);
    return { topicMessageId: result.topicMessageId, count: result.count, duplicate: result.duplicate };
  }
}

exports.Topic = Topic;
