// The kinds of an application, and the worker that runs them. docs/kinds.md describes the stored form of their jobs.

"use strict";

const { randomBytes } = require("#platform").crypto;
const { InvalidArgument } = require("../../generated/errors.js");
const { Limit } = require("../../generated/spec.js");
const { Client } = require("../client.js");
const { serve } = require("../serve.js");
const { invalid, milliseconds } = require("../values.js");
const { dispatcherOf } = require("./dispatch.js");
const { Kind } = require("./kind.js");
const { createForKinds } = require("./queues.js");
const { setSchedules } = require("./schedules.js");

/** @import * as api from "../../types/index.js" */

const CONCURRENCY = 10;

/**
 * @template {{ queue: string }} T
 * @param {readonly T[]} items
 */
function byQueue(items) {
  /** @type {Map<string, T[]>} */
  const groups = new Map(items.map(({ queue }) => [queue, []]));
  for (const item of items) {
    groups.get(item.queue)?.push(item);
  }
  return groups;
}

/** @implements {api.Jobs} */
class Jobs {
  /** @type {Map<string, Kind>} */
  #kinds = new Map();

  /** @param {api.ClientOptions} [options] */
  constructor(options) {
    /** @type {api.Client} */
    this.client = new Client(options);
  }

  /**
   * @param {string} name
   * @param {api.KindOptions} [options]
   * @param {(...args: any[]) => any} [handler]
   * @returns {any}
   */
  kind(name, options = {}, handler = undefined) {
    if (typeof options !== "object") {
      throw invalid("the options of a kind", "an object, which may be empty", options);
    }
    if (this.#kinds.has(name)) {
      throw new InvalidArgument(`there are two kinds named ${name}`);
    }
    const kind = new Kind(this.client, name, options);
    this.#kinds.set(name, kind);
    return handler === undefined ? kind : kind.handle(handler);
  }

  /**
   * @param {string} name
   * @param {api.BatchOptions} options
   * @param {(...args: any[]) => any} handler
   * @returns {any}
   */
  batch(name, { size, within = "1s", ...options }, handler) {
    if (!Number.isInteger(size) || size < 1 || size > Limit.CREDIT) {
      throw invalid("size", `an integer from 1 to ${Limit.CREDIT}`, size);
    }
    const batching = { size, within: Math.max(milliseconds(within, "within"), 0) };
    return Object.assign(this.kind(name, options).handle(handler), { batching });
  }

  /** @type {api.Jobs["sendAll"]} */
  async sendAll(jobs) {
    if (!Array.isArray(jobs) || !jobs.every((job) => typeof job?.queue === "string")) {
      throw invalid("the jobs", "an array of what kind.job returns", jobs);
    }
    const groups = byQueue(jobs);
    await createForKinds(this.client.ops.queueCreate, [...groups.keys()]);
    for (const [name, own] of groups) {
      await this.client.queue(name).sendBatch(own.map(({ queue: _, ...job }) => job));
    }
  }

  /** @param {string} application */
  setSchedules(application) {
    return setSchedules(this.client, application, [...this.#kinds.values()]);
  }

  /** @type {api.Jobs["work"]} */
  async work({ queues, signal, concurrency = CONCURRENCY, ...options } = {}) {
    if ("filter" in options) {
      throw new InvalidArgument("the worker filters by its kinds; use queues to choose among them");
    }
    const kinds = await Jobs.prepare(this, queues);
    const single = byQueue(kinds.filter((kind) => !kind.batching));
    const sharedSlots = single.size > 1 ? randomBytes(8).toString("hex") : undefined;
    const workers = [...single].map(([queue, own]) => {
      return this.client.queue(queue).work(dispatcherOf(own, { sharedSlots }), { ...options, concurrency });
    });
    for (const kind of kinds) {
      if (kind.batching) {
        const own = { ...options, concurrency: kind.batching.size, ahead: 0 };
        workers.push(this.client.queue(kind.queue).work(dispatcherOf([kind], {}), own));
      }
    }
    await serve(workers, { signal });
  }

  close() {
    return this.client.close();
  }

  /**
   * Returns the kinds that have a handler, and creates their queues.
   * @param {Jobs} jobs
   * @param {readonly string[]} [queues]
   */
  static async prepare(jobs, queues) {
    const handled = [...jobs.#kinds.values()].filter((kind) => kind.handler);
    if (queues !== undefined && !Array.isArray(queues)) {
      throw invalid("queues", "an array of names", queues);
    }
    const names = queues ?? handled.map(({ queue }) => queue);
    const unused = names.filter((name) => !handled.some(({ queue }) => queue === name));
    if (unused.length > 0) {
      throw new InvalidArgument(`no kind with a handler has the queue ${unused.join(", ")}`);
    }
    if (names.length === 0) {
      throw new InvalidArgument("no kind has a handler; import the modules that declare them");
    }
    await createForKinds(jobs.client.ops.queueCreate, names);
    return handled.filter(({ queue }) => names.includes(queue));
  }
}

exports.Jobs = Jobs;
exports.byQueue = byQueue;
