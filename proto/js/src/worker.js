// The program's half of a worker: it runs the handlers that the lease thread starts.

"use strict";

const { isGeneratorFunction, isGeneratorObject } = require("#platform").types;
const { SettleKind } = require("../generated/enums.js");
const { messageRecord } = require("../generated/spec.js");
const { decode } = require("./codec.js");
const { rejection } = require("./core/call.js");
const { Delivery } = require("./delivery.js");
const { HandlersAbandoned } = require("./error.js");
const { Message } = require("./message.js");
const { isLastTry, knownKinds, overdueReason, resolvePolicy } = require("./policy.js");
const { Reader } = require("./reader.js");
const { Allowance, currentAllowance } = require("./reserve.js");
const { Progress, Slots } = require("./slots.js");
const { performance, setImmediate } = require("./timers.js");
const { asBuffer, describe, invalid } = require("./values.js");
const { findVerdict, isVerdict, verdictOf } = require("./verdict.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */
/** @import { Cancellation } from "./core/consumer.js" */

const QUICK = 1; // The ack of a handler that took fewer milliseconds waits to share a notice with others.
const GENERATOR = "a generator's code does not run when it is called";

/** @type {NonNullable<api.WorkOptions["onError"]>} */
function logError(error, message) {
  const prefix = message ? `holdfast: message ${message.id} of ${message.queue}:` : "holdfast:";
  try {
    console.error(prefix, error);
  } catch {
    console.error(prefix, describe(error));
  }
}

/**
 * @param {string} text
 * @param {api.CancelCause} cause
 */
const abortError = (text, cause) => Object.assign(new Error(text, { cause }), { name: "AbortError" });

/** @param {unknown} result What a handler has returned. It is passed on, unless it is a verdict or a mistake. */
function checked(result) {
  if (typeof result !== "object") {
    return result;
  }
  if (isVerdict(result)) {
    throw result;
  }
  if (isGeneratorObject(result)) {
    throw new TypeError(`the handler returned a generator: ${GENERATOR}`);
  }
  return result;
}

/** @implements {api.Worker} */
class Worker {
  /** @type {Map<string, { message: Message<any>, delivery: Delivery, allowance: Allowance }>} By receipt. */
  #running = new Map();
  /** @type {(error?: Error) => void} */
  #end = () => {};
  /** @type {Promise<Error | undefined>} */
  #ended = new Promise((resolve) => {
    this.#end = resolve;
  });
  done = this.#ended.then((error) => (error ? Promise.reject(error) : undefined));
  /** @type {Set<string>} Groups whose pause the lease thread may not know of yet. */
  #pausing = new Set();
  #queuedStarts = 0;
  #stopping = false;
  #isStopping = () => this.#stopping;
  #engine;
  #thread;
  #policy;
  #slots;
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
    if (isGeneratorFunction(handler)) {
      throw invalid("handler", `an ordinary or async function (${GENERATOR})`, handler);
    }
    this.#policy = resolvePolicy(queue, options, knownKinds.get(handler));
    const memory = Slots.allocate(this.#policy.concurrency);
    this.#slots = new Slots(memory);
    this.#engine = engine;
    this.#thread = thread;
    this.#handler = handler;
    this.#onError = onError;
    this.#id = thread.add(this.#policy, memory, {
      receive: this.#receive.bind(this),
      stop: () => this.stop(),
    });
  }

  async stop() {
    this.#stopping = true;
    this.#thread.send({ worker: this.#id, type: "stop" });
    await this.#ended;
  }

  /** @param {import("./channel.js").Report} report */
  #receive(report) {
    if (report.type === "run") {
      const reader = new Reader(asBuffer(report.packedMessages));
      for (const ticket of report.tickets) {
        // Each has an immediate of its own, so that a handler that blocks has ended before the next one begins.
        this.#queuedStarts++;
        setImmediate(this.#run, decode(messageRecord, reader), ticket);
      }
    } else if (report.type === "cancel") {
      this.#cancel(report.receipt, report.reason);
    } else if (report.type === "pausing") {
      this.#pausing.delete(report.group);
    } else if (report.type === "warning") {
      this.#report(rejection(report.error.code, report.error.details));
    } else {
      this.#finish(report.error);
    }
  }

  /** @param {import("./channel.js").PlainError | "abandoned"} [cause] */
  #finish(cause) {
    const { queue, concurrency } = this.#policy;
    const error =
      cause === "abandoned" ? new HandlersAbandoned(queue, concurrency) : cause && rejection(cause.code, cause.details);
    this.#stopping = true;
    for (const receipt of this.#running.keys()) {
      this.#cancel(receipt, "stopping");
    }
    if (error) {
      this.#report(error);
    }
    this.#end(error);
  }

  /** @type {(fields: Fields, ticket: number) => Promise<void>} */
  #run = async (fields, ticket) => {
    this.#queuedStarts--;
    const isPaused = this.#pausing.size > 0 && this.#pausing.has(fields.group);
    if (this.#stopping || isPaused || !this.#slots.change(ticket, Progress.OFFERED, Progress.RUNNING)) {
      return; // The lease thread takes it back.
    }
    const delivery = new Delivery((text) => {
      this.#thread.send({ worker: this.#id, type: "progress", receipt, text }, "now");
    }, this.#isStopping);
    fields.lastTry = isLastTry(this.#policy, fields);
    const message = new Message(this.#engine, fields, delivery);
    const { receipt } = message;
    const { hooks } = this.#engine;
    const allowance = new Allowance(message.queue, (pause) => {
      this.#thread.send({ worker: this.#id, type: "paused", receipt, pause }, "now");
    });
    const handle = () => currentAllowance.run(allowance, this.#handler, message);
    const begunAt = this.#queuedStarts > 0 ? performance.now() : 0;
    this.#running.set(receipt, { message, delivery, allowance });
    /** @type {import("./core/consumer.js").Verdict} */
    let verdict;
    try {
      if (hooks) {
        await hooks.handling(message, async () => checked(await handle()));
      } else {
        checked(await handle());
      }
      verdict = delivery.wasStopped
        ? { kind: SettleKind.RELEASE }
        : { kind: SettleKind.ACK, jobResult: delivery.jobResult };
    } catch (error) {
      verdict = verdictOf(error);
      if (!findVerdict(error) && !delivery.aborted) {
        this.#report(error, message);
      }
    }
    if (delivery.settling) {
      await delivery.settling;
    }
    this.#running.delete(receipt);
    if (verdict.pauseGroup && message.group) {
      this.#pausing.add(message.group);
      this.#thread.send({ worker: this.#id, type: "pausing", group: message.group });
    }
    delivery.flushProgress();
    // The lease thread may ack on the evidence of the slot alone, which cannot hold a result.
    const succeeded =
      verdict.kind === SettleKind.ACK &&
      !verdict.jobResult &&
      !delivery.result &&
      this.#slots.change(ticket, Progress.RUNNING, Progress.SUCCEEDED);
    if (succeeded) {
      const mayWait = this.#queuedStarts > 0 && performance.now() - begunAt < QUICK;
      this.#thread.send({ worker: this.#id, type: "succeeded", receipts: [receipt] }, mayWait ? "mayWait" : "soon");
    } else {
      // For that reason, a result must leave before another handler can block this thread. A pause must be quick too.
      const isUrgent = verdict.jobResult || verdict.pauseGroup;
      const ending = delivery.result ? { result: delivery.result } : verdict;
      this.#thread.send({ worker: this.#id, type: "returned", receipt, ending }, isUrgent ? "now" : "soon");
    }
  };

  /**
   * @param {string} receipt
   * @param {Cancellation} reason
   */
  async #cancel(receipt, reason) {
    const job = this.#running.get(receipt);
    if (reason === "gaveUp" || reason === "gaveUpWaiting") {
      const option = this.#policy.kinds ? "the kind's timeLimit" : "giveUpAfter";
      const advice =
        reason === "gaveUp" ? `raise ${option} if it needs longer` : "it waited for the cluster, and will run again";
      const error = abortError(
        `${overdueReason(this.#policy, job?.message.tag)} and was cancelled; ${advice}`,
        "gaveUp",
      );
      if (job) {
        job.allowance.isGivenUp = true;
      }
      this.#thread.send({ worker: this.#id, type: "responded" });
      job?.delivery.abort(error);
      return this.#report(error, job?.message); // A handler that blocked the event loop has returned by now.
    }
    if (reason === "cancelled") {
      return job?.delivery.abort(abortError("the job was cancelled", "cancelled"));
    }
    if (reason === "lost") {
      await job?.delivery.settling; // a handler that settles its message ends the lease itself
    }
    if (job && !job.delivery.aborted && !(reason === "lost" && job.delivery.result)) {
      const why = reason === "lost" ? "its lease was lost" : "the worker is stopping";
      const error = abortError(`the handler was cancelled: ${why}`, reason === "lost" ? "leaseLost" : "stopping");
      job.delivery.abort(error);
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

exports.Worker = Worker;
