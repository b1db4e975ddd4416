// Kinds that take many jobs in one call. Each job has an ordinary handler, with its own lease and outcome. That of the
// first job gathers the batch and makes the call, and the others wait for it.

"use strict";

const { Message } = require("../message.js");
const { clearTimeout, performance, setTimeout } = require("../timers.js");
const { isVerdict, Later } = require("../verdict.js");

/** @import * as api from "../../types/index.js" */
/** @typedef {{ size: number, within: number }} Batching */
/** @typedef {{ jobs: BatchJob[], messages: api.Message[], wake: () => void, done?: Promise<void> }} Batch */

const STOP_CHECK = 100;

class BatchJob {
  /** @type {{ error: unknown } | undefined} */
  failure;

  /**
   * @param {unknown} args
   * @param {string} id
   */
  constructor(args, id) {
    this.args = args;
    this.id = id;
  }

  /** @param {unknown} error */
  fail(error) {
    this.failure = { error };
  }
}

class Gatherer {
  /** @type {Batch | undefined} */
  #open;
  #batching;
  #handler;

  /**
   * @param {Batching} batching
   * @param {(jobs: BatchJob[], first: api.Message) => unknown} handler
   */
  constructor(batching, handler) {
    this.#batching = batching;
    this.#handler = handler;
  }

  /**
   * @param {unknown} args
   * @param {api.Message} message
   */
  async run(args, message) {
    const job = new BatchJob(args, message.id);
    const batch = this.#open ?? { jobs: [], messages: [], wake: () => {} };
    batch.messages.push(message);
    this.#open = batch.jobs.push(job) < this.#batching.size ? batch : undefined;
    if (!this.#open) {
      batch.wake();
    }
    batch.done ??= this.#lead(batch, message);
    await batch.done;
    if (job.failure) {
      throw job.failure.error;
    }
  }

  /**
   * @param {Batch} batch
   * @param {api.Message} first
   */
  async #lead(batch, first) {
    const delivery = Message.deliveryOf(first);
    const closesAt = performance.now() + this.#batching.within;
    while (this.#open === batch && performance.now() < closesAt && !delivery.isStopping() && !delivery.aborted) {
      await new Promise((resolve) => {
        const timer = setTimeout(resolve, Math.min(closesAt - performance.now(), STOP_CHECK));
        batch.wake = () => resolve(clearTimeout(timer));
      });
    }
    if (this.#open === batch) {
      this.#open = undefined;
    }
    // The call leaves out the cancelled jobs. The first job's cancellation would be the call's own.
    for (const [index, message] of batch.messages.entries()) {
      if (delivery.aborted || Message.deliveryOf(message).aborted) {
        batch.jobs[index].fail(new Later(0));
      }
    }
    const jobs = batch.jobs.filter((job) => !job.failure);
    try {
      const result = jobs.length > 0 ? await this.#handler(jobs, first) : undefined;
      if (isVerdict(result)) {
        throw result;
      }
    } catch (error) {
      for (const job of batch.jobs) {
        job.failure ??= { error };
      }
    }
    // The call may have ended early, through no fault of the other jobs.
    for (const job of delivery.aborted ? batch.jobs.slice(1) : []) {
      job.fail(new Later(0));
    }
  }
}

exports.Gatherer = Gatherer;
