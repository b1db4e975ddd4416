// A kind of job, and the calls of its producers.

"use strict";

const { randomBytes } = require("#platform").crypto;
const { InvalidArgument, MessageNotFound, QueueNotFound, Timeout } = require("../../generated/errors.js");
const { Limit } = require("../../generated/spec.js");
const { stringify } = require("../outgoing.js");
const { invalid, milliseconds, rejectUnknown } = require("../values.js");
const { checkBody } = require("./arguments.js");
const { createForKinds, OF_A_KIND } = require("./queues.js");

/** @import { Client, JobStatus } from "../../types/index.js" */
/** @import * as api from "../../types/kinds.js" */
/** @typedef {api.Kind<any, any, any>} AnyKind */

const NAME = /^\w[\w.:/-]*$/;
const MOST_TRIES = 1_000_000;

class JobFailed extends Error {
  name = "JobFailed";

  /**
   * @param {string} message
   * @param {JobStatus} job
   */
  constructor(message, job) {
    super(message);
    this.job = job;
  }
}

/** @implements {AnyKind} */
class Kind {
  /** @type {((...args: any[]) => unknown) | undefined} */
  handler;
  /** @type {import("./batch.js").Batching | undefined} */
  batching;
  #client;
  #queue;
  #priority;

  /**
   * @param {Client} client
   * @param {string} name
   * @param {api.KindOptions & { args?: api.Schema }} options
   */
  constructor(client, name, { queue = "default", args, tries, timeLimit, priority, every, cron, zone, ...rest }) {
    rejectUnknown(rest);
    if (typeof name !== "string" || !NAME.test(name) || name.length > Limit.TAG) {
      throw invalid("the name of a kind", `1 to ${Limit.TAG} letters, digits and . _ - : /`, name);
    }
    if (tries !== undefined && !(Number.isInteger(tries) && tries >= 1 && tries <= MOST_TRIES)) {
      throw invalid("tries", `an integer from 1 to ${MOST_TRIES}`, tries);
    }
    if (args !== undefined && typeof args?.["~standard"]?.validate !== "function") {
      throw invalid("args", "a validator that follows Standard Schema, such as one of zod", args);
    }
    this.limits = { tries, timeLimit: timeLimit === undefined ? undefined : milliseconds(timeLimit, "timeLimit") };
    if (this.limits.timeLimit !== undefined && this.limits.timeLimit <= 0) {
      throw invalid("timeLimit", "at least 1 millisecond", timeLimit);
    }
    this.name = name;
    this.queue = queue;
    this.schema = args;
    this.schedule = every === undefined && cron === undefined ? undefined : { every, cron, zone };
    this.#client = client;
    this.#queue = client.queue(queue);
    this.#priority = priority;
  }

  /** @param {api.KindHandler<any, any>} handler */
  handle(handler) {
    if (typeof handler !== "function") {
      throw invalid("handler", "a function", handler);
    }
    if (this.handler) {
      throw new InvalidArgument(`the kind ${this.name} already has a handler`);
    }
    this.handler = handler;
    return this;
  }

  /** @param {unknown} args */
  #body(args) {
    const body = stringify(args ?? {}, `the arguments of ${this.name}`);
    const checked = checkBody(this.schema, body);
    if (checked instanceof Promise) {
      checked.catch(() => {}); // Only the worker waits for an asynchronous validator.
    } else if (checked.problem) {
      throw new InvalidArgument(`the arguments of ${this.name} are invalid: ${checked.problem}`);
    }
    return body;
  }

  /**
   * @param {unknown} args
   * @param {api.JobOptions} [options]
   */
  outgoing(args, options = {}) {
    if ("tag" in options) {
      throw new InvalidArgument("a kind sets the tag itself");
    }
    const attributes = { "content-type": "application/json", ...options.attributes };
    const own = { tag: this.name, attributes, body: this.#body(args), priority: options.priority ?? this.#priority };
    return Object.assign({}, options, own);
  }

  /** @type {AnyKind["job"]} */
  job(args, options) {
    return Object.assign(this.outgoing(args, options), { queue: this.queue, [OF_A_KIND]: true });
  }

  /** @type {AnyKind["send"]} */
  async send(args, { signal, ...options } = {}) {
    const jobs = [this.outgoing(args, options)];
    const [{ id }] = await this.#queue.sendBatch(jobs, { signal }).catch(async (error) => {
      if (!(error instanceof QueueNotFound)) {
        throw error;
      }
      await createForKinds(this.#client.ops.queueCreate, [this.queue]);
      return this.#queue.sendBatch(jobs, { signal });
    });
    return this.sent(id);
  }

  /** @type {AnyKind["sent"]} */
  sent(id) {
    return { id, result: async (options) => this.#resultOf(id, await this.#queue.wait({ ...options, id })) };
  }

  /**
   * @param {string} id
   * @param {JobStatus} job
   */
  #resultOf(id, job) {
    const problem = `the job ${id} of ${this.queue} is`;
    if (["waiting", "running", "retrying"].includes(job.state)) {
      throw new Timeout(`${problem} still ${job.state}`);
    }
    if (job.state === "unknown") {
      throw new JobFailed(`${problem} unknown; the queue's keepFinished says how long it remembers`, job);
    }
    if (job.state !== "done") {
      throw new JobFailed(`${problem} ${job.state}${job.lastError ? `: ${job.lastError}` : ""}`, job);
    }
    return job.result.length > 0 ? JSON.parse(job.result.toString()) : undefined;
  }

  /** @type {AnyKind["cancel"]} */
  async cancel(target) {
    try {
      const own = { ...target, tag: "key" in target ? this.name : undefined };
      return await this.#queue.cancel({ ...own, includeReady: true, revoke: true });
    } catch (error) {
      if (error instanceof MessageNotFound || error instanceof QueueNotFound) {
        return 0;
      }
      throw error;
    }
  }

  /** @type {AnyKind["openBundle"]} */
  async openBundle(name = randomBytes(16).toString("hex"), options = undefined) {
    const bundle = this.#queue.bundle(name);
    await createForKinds(this.#client.ops.queueCreate, [this.queue]);
    await bundle.open(options);
    return bundle;
  }

  /** @type {AnyKind["closeBundle"]} */
  async closeBundle(bundle, args, options) {
    if (bundle.queue !== this.queue) {
      const problem = `the final job of ${bundle.name} goes to ${bundle.queue}, but ${this.name} to ${this.queue}`;
      throw new InvalidArgument(problem);
    }
    await bundle.close(this.outgoing(args, options));
  }

  /** @type {AnyKind["outboxRow"]} */
  outboxRow(args) {
    return { queue: this.queue, tag: this.name, body: this.#body(args), priority: this.#priority ?? null };
  }
}

exports.JobFailed = JobFailed;
exports.Kind = Kind;
