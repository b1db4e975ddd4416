// The lease thread's half of a worker: it starts handlers, renews their leases, settles their outcomes, and stops.
//
// A job keeps its place from its delivery until its settle is answered. Only then does its credit go back to the node.

"use strict";

const { MessageState, SettleKind } = require("../../generated/enums.js");
const { Limit, messageRecord } = require("../../generated/spec.js");
const { decode } = require("../codec.js");
const { HoldfastError } = require("../error.js");
const { after } = require("./call.js");
const { Settler } = require("./settler.js");
const { Subscription } = require("./subscription.js");

/** @import { Fields } from "../codec.js" */
/** @import { Outcome, Reply } from "./call.js" */
/**
 * @typedef {"lost" | "gaveUp" | "stopping"} Cancellation
 * @typedef {{ kind: number, delay?: number, reason?: string }} Verdict How to settle a message.
 * @typedef {Verdict | { result: Fields }} Ending `result` is that of a handler that settled its message itself.
 *
 * @typedef {object} Job Its times are those of `performance.now()`.
 * @property {Map<number, unknown>} [undecoded] Until the handler starts.
 * @property {Fields} message The fields of `LEASE_FIELDS`.
 * @property {"waiting" | "running" | "settling" | "ended"} state
 * @property {number} lease
 * @property {number} expiresAt
 * @property {number} giveUpAt
 * @property {boolean} renewing
 * @property {boolean} renewable
 * @property {Job} [follower] The next message of its run.
 * @property {Cancellation} [cancellation]
 *
 * @typedef {object} Executor Runs the handlers on another thread, and reports each to `returned`.
 * @property {(message: Map<number, unknown>) => void} run
 * @property {(receipt: string, reason: Cancellation) => void} cancel
 * @property {(what: string, error: HoldfastError) => void} warn
 * @property {(error?: HoldfastError) => void} ended The worker has stopped, or could not start.
 */

const LEASE_FIELDS = Object.fromEntries(
  ["id", "receipt", "nextVisibleAt", "leasedSince", "follows"].map((name) => [name, messageRecord[name]]),
);
const LEASE_TICK = 100;
const AFTER_CANCEL = 5000; // for how long a stop waits for cancelled handlers

/** @param {HoldfastError} error */
const isGone = (error) => ["StaleReceipt", "MessageNotFound", "QueueNotFound"].includes(error.status);

class Consumer {
  /** @type {Map<string, Job>} By receipt. */
  #jobs = new Map();
  /** @type {Job[]} */
  #startable = [];
  /** @type {NodeJS.Timeout | undefined} */
  #stopTimer;
  /** @type {HoldfastError | undefined} */
  #error;
  #leaseTimer = setInterval(() => this.#watchLeases(), LEASE_TICK);
  #running = 0;
  #stopping = false;
  #unsubscribed = false;
  #ended = false;
  #policy;
  #executor;
  #subscription;
  #settler;

  /**
   * @param {import("./dispatcher.js").Dispatcher} dispatcher
   * @param {import("../policy.js").Policy} policy
   * @param {Executor} executor
   */
  constructor(dispatcher, policy, executor) {
    const { queue, filter, lease } = policy;
    this.#policy = policy;
    this.#executor = executor;
    this.#settler = new Settler(dispatcher, queue, () => this.#advance());
    /** @type {import("./subscription.js").Receiver} */
    const receiver = {
      room: () => policy.capacity - this.#jobs.size,
      deliver: (reply) => this.#deliver(reply),
      warn: executor.warn,
      refused: (error) => {
        this.#error = error;
        this.stop();
      },
    };
    this.#subscription = new Subscription(dispatcher, { queue, filter, lease }, receiver);
  }

  start() {
    this.#subscription.refill();
  }

  /** Takes no more messages, and cancels the handlers after the grace period. */
  stop() {
    if (this.#stopping) {
      return;
    }
    this.#stopping = true;
    this.#stopTimer = after(this.#policy.grace, () => this.#cancelAll());
    this.#subscription.stop(() => {
      this.#unsubscribed = true;
      for (const job of this.#inState("waiting")) {
        this.#release(job);
      }
      this.#advance();
    });
  }

  /**
   * @param {string} receipt
   * @param {Ending} ending
   */
  returned(receipt, ending) {
    const job = this.#jobs.get(receipt);
    if (job?.state !== "running") {
      return; // a stop has left it to its lease
    }
    this.#running--;
    if ("result" in ending) {
      this.#settled(job, { fields: ending.result, clockOffset: 0 });
      return this.#advance();
    }
    // A cancelled handler may have returned before its work was done, so its verdict does not count.
    if (job.cancellation === "gaveUp") {
      this.#settle(job, { kind: SettleKind.FAIL, reason: "the handler ran for longer than giveUpAfter" });
    } else {
      this.#settle(job, job.cancellation ? { kind: SettleKind.RELEASE } : ending);
    }
    this.#startHandlers();
  }

  /** @param {Reply} reply */
  #deliver({ fields, clockOffset }) {
    /** @type {Job | undefined} */
    let previous;
    for (const undecoded of fields.messages) {
      const message = decode(LEASE_FIELDS, undecoded);
      let job = this.#jobs.get(message.receipt);
      if (!job) {
        const expiresAt = message.nextVisibleAt - clockOffset;
        const lease = message.leasedSince ? message.nextVisibleAt - message.leasedSince : expiresAt - performance.now();
        job = {
          undecoded,
          message,
          state: "waiting",
          lease,
          expiresAt,
          giveUpAt: Infinity,
          renewing: false,
          renewable: true,
        };
        this.#jobs.set(message.receipt, job);
        if (previous && message.follows) {
          previous.follower = job;
        } else {
          this.#startable.push(job);
        }
      }
      previous = job;
    }
    this.#startHandlers();
  }

  #advance() {
    this.#startHandlers();
    this.#subscription.refill();
    if (this.#unsubscribed && this.#jobs.size === 0 && !this.#ended) {
      this.#ended = true;
      clearInterval(this.#leaseTimer);
      clearTimeout(this.#stopTimer);
      this.#executor.ended(this.#error);
    }
  }

  #startHandlers() {
    const { concurrency, minLifeShare, giveUpAfter } = this.#policy;
    while (this.#startable.length > 0 && this.#running < concurrency && !this.#stopping) {
      const job = this.#startable.shift();
      if (job?.state !== "waiting" || !job.undecoded) {
        continue;
      }
      const now = performance.now();
      if (job.expiresAt - now < job.lease * minLifeShare) {
        this.#release(job);
      } else {
        job.state = "running";
        job.giveUpAt = now + giveUpAfter;
        this.#running++;
        this.#executor.run(job.undecoded);
        job.undecoded = undefined;
      }
    }
  }

  /**
   * Gives back a message that was not started, without counting its delivery.
   * @param {Job} job
   */
  #release(job) {
    this.#settle(job, { kind: SettleKind.RELEASE }, true);
  }

  /**
   * @param {Job} job
   * @param {Verdict} verdict
   */
  #settle(job, verdict, untouched = false) {
    const { kind, delay, reason } = verdict;
    const { receipt, id } = job.message;
    /** @param {Outcome} outcome */
    const done = (outcome) => {
      if (outcome instanceof HoldfastError) {
        const temporary = ["retriable", "unknown"].includes(outcome.category);
        if (temporary && !this.#stopping && performance.now() < job.expiresAt) {
          return this.#settle(job, verdict, untouched);
        }
        if (!(isGone(outcome) && (untouched || job.cancellation))) {
          this.#executor.warn(`the outcome of message ${id} of ${this.#policy.queue} was not confirmed`, outcome);
        }
      }
      this.#settled(job, outcome);
    };
    job.state = "settling";
    this.#settler.add({ kind, untouched, entry: { receipt, delay, reason }, done });
  }

  /**
   * @param {Job} job
   * @param {Outcome} outcome
   */
  #settled(job, outcome) {
    this.#drop(job);
    if (job.follower?.state !== "waiting") {
      return;
    }
    const { state, late } = outcome instanceof HoldfastError ? { state: undefined, late: false } : outcome.fields;
    if (state === MessageState.DELETED && !late) {
      this.#startable.push(job.follower);
    } else if (state === MessageState.READY || state === MessageState.SCHEDULED) {
      this.#forgetRun(job.follower);
    } else {
      this.#release(job.follower);
    }
  }

  /**
   * The cluster has taken back this message and those that follow it.
   * @param {Job | undefined} first
   */
  #forgetRun(first) {
    for (let job = first; job?.state === "waiting"; job = job.follower) {
      this.#drop(job);
    }
  }

  /** @param {Job} job */
  #drop(job) {
    job.state = "ended";
    this.#jobs.delete(job.message.receipt);
  }

  /** Leases are renewed by receipt: a heartbeat would also keep alive deliveries that never arrived. */
  #watchLeases() {
    const now = performance.now();
    const dueShare = this.#policy.intervalShare + this.#policy.minLifeShare;
    for (const job of this.#jobs.values()) {
      if (job.state === "settling") {
        continue;
      }
      if (now >= job.giveUpAt) {
        this.#cancel(job, "gaveUp");
      } else if (now >= job.expiresAt + (job.renewable ? Limit.GRACE_MS : 0)) {
        this.#lose(job); // a new leader prolongs leases, so an overdue one may be valid until now
      } else if (job.renewable && !job.renewing && job.expiresAt - now <= job.lease * dueShare) {
        job.renewing = true;
        const entry = { receipt: job.message.receipt, delay: job.lease };
        this.#settler.add({ kind: SettleKind.EXTEND, untouched: false, entry, done: this.#renewed.bind(this, job) });
      }
    }
    this.#advance();
  }

  /**
   * @param {Job} job
   * @param {Outcome} outcome
   */
  #renewed(job, outcome) {
    job.renewing = false;
    if (!(outcome instanceof HoldfastError)) {
      job.expiresAt = outcome.fields.nextVisibleAt - outcome.clockOffset;
      job.renewable &&= !outcome.fields.capped;
    } else if (isGone(outcome)) {
      this.#lose(job);
    } else if (job.state === "waiting" || job.state === "running") {
      job.renewable &&= outcome.category !== "client";
      if (outcome.status !== "LeaseCapReached") {
        this.#executor.warn(`cannot renew the lease of message ${job.message.id} of ${this.#policy.queue}`, outcome);
      }
    }
  }

  /** @param {Job} job */
  #lose(job) {
    if (job.state === "running") {
      job.renewable = false;
      this.#cancel(job, "lost");
    } else {
      this.#forgetRun(job);
    }
  }

  /**
   * @param {Job} job
   * @param {Cancellation} reason
   */
  #cancel(job, reason) {
    if (!job.cancellation) {
      job.cancellation = reason;
      this.#executor.cancel(job.message.receipt, reason);
    }
  }

  #cancelAll() {
    for (const job of this.#inState("running")) {
      job.cancellation ??= "stopping";
      this.#executor.cancel(job.message.receipt, "stopping");
    }
    this.#stopTimer = after(AFTER_CANCEL, () => {
      for (const job of this.#inState("running")) {
        this.#drop(job); // its lease will expire
      }
      this.#advance();
    });
  }

  /** @param {Job["state"]} state */
  #inState(state) {
    return [...this.#jobs.values()].filter((job) => job.state === state);
  }
}

module.exports = { Consumer };
