// A received message, and the calls that settle it.

"use strict";

const { isUint8Array } = require("#platform").types;
const { GoneReason, MessageState, SettleKind, TxKind } = require("../generated/enums.js");
const { QueueNotFound, TooLarge } = require("../generated/errors.js");
const { Limit, Op } = require("../generated/spec.js");
const { Bundle, countsIn } = require("./bundle.js");
const { rejection } = require("./core/call.js");
const { unknownOutcome } = require("./core/repeat.js");
const { Delivery } = require("./delivery.js");
const { createForKinds, OF_A_KIND } = require("./kinds/queues.js");
const { hooked, stringify, toEntry } = require("./outgoing.js");
const { invalid, milliseconds, rejectUnknown, resultsDropped } = require("./values.js");
const { Later } = require("./verdict.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */
/** @import { Engine } from "./core/engine.js" */

/**
 * @template T
 * @implements {api.Message<T>}
 */
class Message {
  #engine;
  #delivery;
  #details;

  /**
   * @param {Engine} engine
   * @param {Fields} fields
   */
  constructor(engine, fields, delivery = new Delivery()) {
    const details = /** @type {api.records.Message} */ (fields);
    this.#engine = engine;
    this.#delivery = delivery;
    this.#details = details;
    this.id = details.id;
    this.queue = details.queue;
    this.receipt = details.receipt;
    this.body = details.body;
    this.attributes = details.attributes;
    this.keys = details.keys;
    this.tag = details.tag || undefined;
    this.group = details.group || undefined;
    this.deliveries = details.deliveries;
    this.failures = details.failures;
    this.lastTry = details.lastTry;
    this.sentAt = details.sentAt ?? new Date(0);
  }

  get details() {
    return this.#details;
  }

  get bundle() {
    const { bundle, bundleQueue } = this.#details;
    return bundle ? new Bundle(this.#engine, bundleQueue, bundle) : undefined;
  }

  get bundleCounts() {
    return countsIn(this.attributes);
  }

  get signal() {
    return this.#delivery.signal;
  }

  text() {
    return this.body.toString();
  }

  /** @returns {T} */
  json() {
    return JSON.parse(this.text().replace(/^\uFEFF/, ""));
  }

  /** @param {string | Uint8Array} result */
  setResult(result) {
    if (typeof result !== "string" && !isUint8Array(result)) {
      throw invalid("result", "a string or a Uint8Array (use setResultJson for other values)", result);
    }
    const bytes = typeof result === "string" ? Buffer.from(result) : result;
    if (bytes.length > Limit.RESULT) {
      throw new TooLarge(`the result has ${bytes.length} bytes, but the limit is ${Limit.RESULT}`);
    }
    this.#delivery.jobResult = new Uint8Array(bytes);
  }

  /** @param {unknown} value */
  setResultJson(value) {
    this.setResult(stringify(value, "the result"));
  }

  /** @param {string} text */
  setProgress(text) {
    if (typeof text !== "string") {
      throw invalid("progress", "a string", text);
    }
    this.#delivery.setProgress(Buffer.from(text.slice(0, Limit.PROGRESS)).toString());
  }

  /** @type {api.Message<T>["loadCheckpoint"]} */
  loadCheckpoint(initial) {
    const { checkpoint } = this.#details;
    return checkpoint?.length ? JSON.parse(checkpoint.toString()) : initial;
  }

  /** @param {unknown} value */
  async saveCheckpoint(value) {
    const { nextVisibleAt, leasedSince } = this.#details;
    const delay = Math.max(Number(nextVisibleAt ?? 0) - Number(leasedSince ?? 0), 1);
    await this.#request(SettleKind.EXTEND, { delay, checkpoint: Buffer.from(stringify(value, "the checkpoint")) });
    if (this.#delivery.isStopping()) {
      throw new Later(0);
    }
  }

  /** @param {api.Message} message */
  static deliveryOf(message) {
    return /** @type {Message<unknown>} */ (message).#delivery;
  }

  async ack() {
    const { resultDropped } = await this.#settle(SettleKind.ACK, { result: this.#delivery.jobResult });
    if (resultDropped && !this.#engine.queuesWithoutHistory.has(this.queue)) {
      this.#engine.queuesWithoutHistory.add(this.queue);
      console.error("holdfast:", resultsDropped(this.queue).message);
    }
  }

  async fail(reason = "", options = {}) {
    await this.#settle(SettleKind.FAIL, { ...options, reason });
  }

  async release(options = {}) {
    await this.#settle(SettleKind.RELEASE, options);
  }

  async reject(reason = "") {
    await this.#settle(SettleKind.REJECT, { reason });
  }

  /** @param {api.Duration} lease */
  async extend(lease) {
    await this.#request(SettleKind.EXTEND, { delay: milliseconds(lease, "lease"), progress: this.#delivery.progress });
  }

  /** @type {api.Message<T>["finish"]} */
  async finish({ send = [], ...rest } = {}) {
    rejectUnknown(rest);
    const sends = send.map((outgoing) => ({ ...outgoing, queue: outgoing.queue ?? this.queue }));
    return (await Message.transact(this.#engine, { ack: [this], send: sends })).slice(1);
  }

  /**
   * @param {Engine} engine
   * @param {api.Transaction} transaction
   * @returns {Promise<api.records.TxResult[]>}
   */
  static async transact(engine, { ack = [], cancel = [], send = [], ...rest }) {
    rejectUnknown(rest);
    const deliveries = ack.map((message) => {
      if (!(message instanceof Message)) {
        throw invalid("ack", "a list of received messages", message);
      }
      return message.#delivery;
    });
    const sends = send.map(({ queue, ...message }) => ({ queue, kind: TxKind.SEND, send: toEntry(message) }));
    const items = [
      ...ack.map(({ queue, receipt }, index) => {
        return { queue, kind: TxKind.ACK, settle: { receipt, result: deliveries[index].jobResult } };
      }),
      ...cancel.map(({ queue, ...target }) => ({ queue, kind: TxKind.CANCEL, cancel: target })),
      ...sends,
    ];
    const request = () => engine.call({ op: Op.TX, fields: { items } });
    /** @param {unknown} error */
    const withQueues = async (error) => {
      const queues = send.filter((message) => OF_A_KIND in message).map(({ queue }) => queue);
      if (!(error instanceof QueueNotFound) || queues.length === 0) {
        throw error;
      }
      await createForKinds(async (fields) => engine.call({ op: Op.QUEUE_CREATE, fields }), queues);
      return request();
    };
    let commit = async () => (await request().catch(withQueues)).fields.results;
    for (const queue of new Set(sends.map((item) => item.queue))) {
      const entries = sends.filter((item) => item.queue === queue).map((item) => item.send);
      const inner = commit;
      commit = () => hooked(engine, queue, entries, inner);
    }
    const results = commit();
    for (const [index, delivery] of deliveries.entries()) {
      delivery.track(results.then((all) => all[index]));
    }
    return results;
  }

  /**
   * @param {number} kind
   * @param {Fields} entry
   */
  #settle(kind, entry) {
    const result = this.#request(kind, entry);
    this.#delivery.track(result);
    return result;
  }

  /**
   * @param {number} kind
   * @param {Fields} entry
   */
  async #request(kind, entry) {
    const fields = { queue: this.queue, kind, entries: [{ ...entry, receipt: this.receipt }] };
    const reply = await this.#engine.call({ op: Op.SETTLE, fields });
    const [result] = reply.fields.results;
    if (result.status) {
      const error = rejection(result.status, result);
      // The queue remembers acks. Any other receipt may be invalid just because the first attempt succeeded.
      const ambiguous =
        (kind !== SettleKind.ACK && kind !== SettleKind.EXTEND) || result.gone === GoneReason.QUEUE_DELETED;
      if (!(reply.repeated && ambiguous && ["StaleReceipt", "MessageNotFound"].includes(error.status))) {
        throw error;
      }
      const parks = kind === SettleKind.REJECT || kind === SettleKind.PARK;
      if (!result.givenBack || (parks && result.state !== MessageState.PARKED)) {
        throw unknownOutcome(error);
      }
    }
    return result;
  }
}

exports.Message = Message;
