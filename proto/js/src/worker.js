// The program's half of a worker: it runs the handlers that the lease thread starts.

"use strict";

const { SettleKind } = require("../generated/enums.js");
const { messageRecord } = require("../generated/spec.js");
const { decode, msgpack } = require("./codec.js");
const { rejection } = require("./core/call.js");
const { Delivery } = require("./delivery.js");
const { Message } = require("./message.js");
const { resolvePolicy } = require("./policy.js");
const { asBuffer, invalid } = require("./values.js");
const { isDeliberate, verdictOf } = require("./verdict.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */
/** @import { Cancellation } from "./core/consumer.js" */

const CANCELLATIONS = {
  lost: "its lease was lost",
  gaveUp: "it ran for longer than giveUpAfter",
  stopping: "the worker is stopping",
};

/** @type {NonNullable<api.WorkOptions["onError"]>} */
function logError(error, message) {
  console.error(message ? `holdfast: message ${message.id} of ${message.queue}:` : "holdfast:", error);
}

/** @implements {api.Worker} */
class Worker {
  /** @type {Map<string, { message: Message<any>, delivery: Delivery }>} By receipt. */
  #running = new Map();
  /** @type {(error?: Error) => void} */
  #end = () => {};
  /** @type {Promise<Error | undefined>} */
  #ended = new Promise((resolve) => {
    this.#end = resolve;
  });
  done = this.#ended.then((error) => (error ? Promise.reject(error) : undefined));
  #engine;
  #thread;
  #handler;
  #onError;
  #id;

  /**
   * @param {import("./core/engine.js").Engine} engine
   * @param {import("./lease-thread.js").LeaseThread} thread
   * @param {string} queue
   * @param {api.Handler<any>} handler
   * @param {api.WorkOptions} options
   */
  constructor(engine, thread, queue, handler, { onError = logError, ...options }) {
    for (const [name, value] of Object.entries({ handler, onError })) {
      if (typeof value !== "function") {
        throw invalid(name, "a function", value);
      }
    }
    this.#engine = engine;
    this.#thread = thread;
    this.#handler = handler;
    this.#onError = onError;
    this.#id = thread.add(resolvePolicy(queue, options), {
      receive: this.#receive.bind(this),
      stop: () => this.stop(),
    });
  }

  async stop() {
    this.#thread.send({ worker: this.#id, type: "stop" });
    await this.#ended;
  }

  /** @param {import("./channel.js").Report} report */
  #receive(report) {
    if (report.type === "run") {
      for (const message of msgpack.unpack(asBuffer(report.packedMessages))) {
        this.#run(decode(messageRecord, message));
      }
    } else if (report.type === "cancel") {
      this.#cancel(report.receipt, report.reason);
    } else if (report.type === "warning") {
      this.#report(rejection(report.error.code, report.error.details));
    } else {
      for (const receipt of this.#running.keys()) {
        this.#cancel(receipt, "stopping");
      }
      this.#end(report.error && rejection(report.error.code, report.error.details));
    }
  }

  /** @param {Fields} fields */
  async #run(fields) {
    const delivery = new Delivery();
    const message = new Message(this.#engine, fields, delivery);
    const { receipt } = message;
    const { hooks } = this.#engine;
    const handle = async () => this.#handler.call(undefined, message);
    this.#running.set(receipt, { message, delivery });
    /** @type {import("./core/consumer.js").Verdict} */
    let verdict = { kind: SettleKind.ACK };
    try {
      await (hooks ? hooks.handling(message, handle) : handle());
    } catch (error) {
      verdict = verdictOf(error);
      if (!isDeliberate(error) && !delivery.aborted) {
        this.#report(error, message);
      }
    }
    await delivery.settling;
    this.#running.delete(receipt);
    const ending = delivery.result ? { result: delivery.result } : verdict;
    this.#thread.send({ worker: this.#id, type: "returned", receipt, ending });
  }

  /**
   * @param {string} receipt
   * @param {Cancellation} reason
   */
  async #cancel(receipt, reason) {
    const job = this.#running.get(receipt);
    if (reason === "lost") {
      await job?.delivery.settling; // a handler that settles its message ends the lease itself
    }
    if (job && !job.delivery.aborted && !(reason === "lost" && job.delivery.result)) {
      const error = new Error(`the handler was cancelled: ${CANCELLATIONS[reason]}`);
      error.name = "AbortError";
      job.delivery.controller.abort(error);
      this.#report(error, job.message);
    }
  }

  /**
   * @param {unknown} error
   * @param {Message<any>} [message]
   */
  async #report(error, message) {
    try {
      await this.#onError(error, message);
    } catch (failure) {
      logError(failure, message);
    }
  }
}

module.exports = { Worker };
