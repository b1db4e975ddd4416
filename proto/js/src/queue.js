"use strict";

const { randomBytes } = require("#platform").crypto;
const { ModifyKind, RecurCatchUp, RecurOverlap } = require("../generated/enums.js");
const { QueueExists, Unsupported } = require("../generated/errors.js");
const { durationAttributes, Op } = require("../generated/spec.js");
const { Bundle, toBundleStatus } = require("./bundle.js");
const jobs = require("./jobs.js");
const { Message } = require("./message.js");
const { modify } = require("./modify.js");
const { produce, sendResult, toEntry, withContent } = require("./outgoing.js");
const { choose, invalid, milliseconds } = require("./values.js");
const { Worker } = require("./worker.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */

/** @param {string} name */
const snakeCase = (name) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** @param {api.records.QueueAttributes} attributes */
function queueAttributes(attributes) {
  if (typeof attributes !== "object" || attributes === null) {
    throw invalid("the attributes", "an object such as { maxFailures: 5 }", attributes);
  }
  const pairs = Object.entries(attributes).map(([name, value]) => {
    const key = snakeCase(name);
    const isDuration = durationAttributes.includes(key) && value !== undefined && value !== null;
    return [key, isDuration ? milliseconds(value, name) : value];
  });
  return Object.fromEntries(pairs);
}

/**
 * @template T
 * @implements {api.Queue<T>}
 */
class Queue {
  #engine;
  #thread;

  /**
   * @param {import("./core/engine.js").Engine} engine
   * @param {import("./lease-thread.js").LeaseThread} thread
   * @param {string} name
   */
  constructor(engine, thread, name) {
    if (typeof name !== "string") {
      throw invalid("queue", "a string", name);
    }
    this.#engine = engine;
    this.#thread = thread;
    this.name = name;
  }

  /** @type {api.Queue<T>["create"]} */
  async create(attributes = {}) {
    return !(await this.#call(Op.QUEUE_CREATE, { attributes: queueAttributes(attributes) })).existed;
  }

  /** @type {api.Queue<T>["ensure"]} */
  async ensure(attributes = {}) {
    // Workers call this when they start, which they must be able to do in a full cluster.
    const fields = { attributes: queueAttributes(attributes), ensure: true, reserve: true };
    try {
      return !(await this.#call(Op.QUEUE_CREATE, { ...fields, update: true })).existed;
    } catch (error) {
      if (!(error instanceof Unsupported)) {
        throw error;
      }
    }
    // The cluster is at level 10, so the attributes can only be compared.
    const { existed } = await this.#call(Op.QUEUE_CREATE, fields);
    if (existed) {
      await this.#compare(fields.attributes);
    }
    return !existed;
  }

  /**
   * Rejects unless the queue has these attributes.
   * @param {Record<string, unknown>} attributes
   */
  async #compare(attributes) {
    const named = Object.entries(attributes).filter(([, value]) => value !== undefined);
    const shown = named.length > 0 ? (await this.#call(Op.QUEUE_SHOW, {})).queueInfos[0].attributes : {};
    const [element] = named.find(([name, value]) => String(shown[name]) !== String(value)) ?? [];
    if (element !== undefined) {
      const message =
        `the queue exists with another ${element}, which ensure can change only at cluster level 11: ` +
        "use queue set to change it";
      throw new QueueExists(message, { details: { element, message } });
    }
  }

  /** @type {api.Queue<T>["set"]} */
  async set(attributes, { force } = {}) {
    await this.#call(Op.QUEUE_SET, { attributes: queueAttributes(attributes), force });
  }

  async stats() {
    return (await this.#call(Op.STATS, {})).queueInfos[0];
  }

  /** @type {api.Queue<T>["send"]} */
  async send(body, { signal, ...options } = {}) {
    return sendResult((await this.#produce([withContent(options, { body })], signal))[0]);
  }

  /** @type {api.Queue<T>["sendJson"]} */
  async sendJson(json, { signal, ...options } = {}) {
    return sendResult((await this.#produce([withContent(options, { json })], signal))[0]);
  }

  /** @type {api.Queue<T>["sendBatch"]} */
  async sendBatch(messages, { signal } = {}) {
    if (!Array.isArray(messages)) {
      throw invalid("a batch", "an array", messages);
    }
    const results = messages.length > 0 ? await this.#produce(messages, signal) : [];
    return results.map(sendResult);
  }

  /** @type {api.Queue<T>["status"]} */
  status(target) {
    return jobs.status(this.#engine, this.name, target);
  }

  /** @type {api.Queue<T>["wait"]} */
  wait(target) {
    return jobs.wait(this.#engine, this.name, target);
  }

  /** @type {api.Queue<T>["finished"]} */
  finished(options = {}) {
    return jobs.finished(this.#engine, this.name, options);
  }

  /** @type {api.Queue<T>["bundle"]} */
  bundle(name) {
    return new Bundle(this.#engine, this.name, name);
  }

  /** @type {api.Queue<T>["bundles"]} */
  async bundles(options = {}) {
    return (await this.#call(Op.BUNDLE_LIST, options)).bundles.map(toBundleStatus);
  }

  /** @type {api.Queue<T>["cancel"]} */
  async cancel(target) {
    return (await this.cancelWithReport(target)).cancelled;
  }

  /** @type {api.Queue<T>["cancelWithReport"]} */
  async cancelWithReport(target) {
    const { count, ...rest } = await modify((fields) => this.#call(Op.MODIFY, fields), ModifyKind.CANCEL, target);
    return { cancelled: count, ...rest };
  }

  /** @type {api.Queue<T>["reschedule"]} */
  async reschedule(target) {
    return (await modify((fields) => this.#call(Op.MODIFY, fields), ModifyKind.RESCHEDULE, target)).count;
  }

  /** @type {api.Queue<T>["recur"]} */
  async recur(message, { catchUp, overlap, ...rule }) {
    const reply = await this.#call(Op.RECUR_SET, {
      ...rule,
      template: toEntry(message),
      catchUp: choose(RecurCatchUp, "catchUp", catchUp),
      overlap: choose(RecurOverlap, "overlap", overlap),
    });
    return /** @type {api.records.RecurSetReply} */ (reply);
  }

  /** @type {api.Queue<T>["runRecurring"]} */
  async runRecurring({ key }) {
    return (await this.#call(Op.RECUR_RUN, { key })).id;
  }

  /** @type {api.Queue<T>["removeRecurring"]} */
  async removeRecurring({ key }) {
    await this.#call(Op.RECUR_REMOVE, { key });
  }

  /** @type {api.Queue<T>["setPush"]} */
  async setPush(url, { timeout, ...settings } = {}) {
    const attributes = Object.fromEntries(Object.entries(settings).map(([name, value]) => [snakeCase(name), value]));
    if (timeout !== undefined) {
      Object.assign(attributes, { timeout: milliseconds(timeout, "timeout") });
    }
    await this.#call(Op.PUSH_SET, { attributes: { ...attributes, url } });
  }

  async removePush() {
    await this.#call(Op.PUSH_REMOVE, {});
  }

  /** @type {api.Queue<T>["receive"]} */
  async receive({ signal, ...options } = {}) {
    const fields = { ...options, queues: [this.name], attempt: randomBytes(16) };
    /** @type {Fields[]} */
    const messages = (await this.#engine.call({ op: Op.RECEIVE, fields }, signal)).fields.messages;
    return messages.map((message) => new Message(this.#engine, message));
  }

  /** @type {api.Queue<T>["work"]} */
  work(handler, options = {}) {
    return new Worker(this.#engine, this.#thread, this.name, handler, options);
  }

  /**
   * @param {api.Outgoing<T>[]} messages
   * @param {AbortSignal} [signal]
   */
  #produce(messages, signal) {
    return produce(this.#engine, Op.SEND, { queue: this.name }, messages, signal);
  }

  /**
   * @param {import("./core/call.js").Operation} op
   * @param {Fields} fields
   */
  async #call(op, fields) {
    return (await this.#engine.call({ op, fields: { ...fields, queue: this.name } })).fields;
  }
}

exports.Queue = Queue;
