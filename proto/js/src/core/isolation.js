// Runs a worker's suspects alone. docs/clients/worker-rules.md, "Suspects", gives the rules and their reasons.
//
//   none -> draining -> beginning -> alone -> none, probing
//              |                       |----> ending -> none     The allowance ran out.
//              |                       `--------------> none     The same, but a persistent suspect keeps its turn.
//              `--------------------------------------> none     The allowance ran out.
//
// While there is a suspect, the worker takes and starts nothing else. While it is probing, it takes one message at a
// time, because more suspects are likely to follow.

"use strict";

const { Isolation: Mark, Suspicion } = require("../../generated/enums.js");
const { Limit } = require("../../generated/spec.js");

/** @import { Job } from "./consumer.js" */
/**
 * @typedef {object} Host The worker.
 * @property {(suspect: Job, alone: boolean) => boolean} isReady Whether a slot is free. With `alone`, also whether
 *   nothing can arrive, and all other messages are settled.
 * @property {(suspect: Job, isolation: number, done: () => void) => void} mark Extends the lease with `isolation`.
 * @property {(suspect: Job) => void} start
 * @property {(job: Job) => void} enqueue Starts it when a slot is free.
 * @property {(suspect: Job, delay: number) => void} defer Gives it back unstarted, and still a suspect.
 */

const ALLOWANCE = 10_000; // for how long a worker's suspects keep other messages waiting
const ALLOWANCE_RENEWED_AFTER = 60_000;
const DEFERRAL = 5000; // after which a suspect returns that could not run
const PERSISTENT_DELIVERIES = 3; // without a failure, including the present one

/**
 * It has been excused twice. Unless it is charged from now on, a job that kills its worker late would never fail.
 * @param {Job} job
 */
const isPersistent = ({ message }) =>
  message.suspect >= Suspicion.REPEATED && message.deliveries - message.failures >= PERSISTENT_DELIVERIES;

/** The suspects that the workers of one client run: either one that a crash is charged to, or excused ones. */
class Turns {
  /** @type {Job | undefined} */
  charged;
  /** @type {Set<Job>} */
  excused = new Set();

  get isFree() {
    return !this.charged && this.excused.size === 0;
  }

  /** @param {Job} job */
  leave(job) {
    this.excused.delete(job);
    if (this.charged === job) {
      this.charged = undefined;
    }
  }
}

class Isolation {
  /** @type {{ job: Job, since: number, step: "draining" | "beginning" | "alone" | "ending" } | undefined} */
  #current;
  probing = false;
  #allowance = ALLOWANCE;
  #lastArrival = -Infinity;
  #host;
  #turns;

  /**
   * @param {Host} host
   * @param {Turns} turns
   */
  constructor(host, turns) {
    this.#host = host;
    this.#turns = turns;
  }

  get suspect() {
    return this.#current?.job;
  }

  /** The suspect, if it lacks only a slot to start. */
  get awaitsSlot() {
    return this.#current?.step === "alone" && this.#current.job.state === "waiting" ? this.#current.job : undefined;
  }

  /**
   * Takes each message that could start next. Returns whether it is isolated.
   * @param {Job} job
   */
  take(job) {
    if (job.message.suspect) {
      const now = performance.now();
      if (now - this.#lastArrival >= ALLOWANCE_RENEWED_AFTER && !this.#current) {
        this.#allowance = ALLOWANCE;
      }
      this.#lastArrival = now;
      if (!this.#current && (this.#allowance > 0 || this.#takesTurnAnyway(job))) {
        this.#current = { job, since: now, step: "draining" };
        return true;
      }
    }
    this.probing = false;
    this.#admitOrDefer(job);
    return false;
  }

  /** Takes the next step, if its time has come. */
  advance() {
    const current = this.#current;
    if (!current) {
      return;
    }
    const { job, step } = current;
    const usedUp = performance.now() - current.since >= this.#allowance;
    if (step === "draining" && job.state === "waiting") {
      if (usedUp && !this.#takesTurnAnyway(job)) {
        this.#finish(job, false);
        this.#admitOrDefer(job);
      } else if (this.#turns.isFree && this.#host.isReady(job, !usedUp)) {
        this.#turns.charged = job;
        current.step = "beginning";
        this.#host.mark(job, Mark.BEGIN, () => {
          current.step = "alone";
          this.#host.start(job);
        });
      }
    } else if (step === "alone" && job.state === "waiting") {
      this.#host.start(job); // A blocked event loop has kept it from starting.
    } else if (usedUp && job.state === "settling") {
      this.#finish(job, false);
    } else if (usedUp && step === "alone" && isPersistent(job)) {
      // On its last try it stays alone, because a crash that another message caused would make it a dead letter.
      if (!job.message.lastTry) {
        this.#finish(job, false);
      }
    } else if (usedUp && step === "alone") {
      current.step = "ending";
      job.extraLease = Math.min(Math.max(job.lease, ALLOWANCE), Limit.LEASE_MAX_MS - job.lease);
      this.#host.mark(job, Mark.END, () => this.#retracted(job));
    }
  }

  /** @param {Job} job It is settled or lost. */
  ended(job) {
    if (job.message.suspect) {
      this.#turns.leave(job);
      this.#finish(job, true);
    }
  }

  /**
   * Whether it can have the turn although the allowance is used up.
   * @param {Job} job
   */
  #takesTurnAnyway(job) {
    return isPersistent(job) && this.#turns.isFree;
  }

  /** @param {Job} job While another is isolated, the worker gives it back. */
  #admitOrDefer(job) {
    if (job.message.suspect && !this.#current) {
      if (this.#turns.charged || isPersistent(job)) {
        return this.#host.defer(job, DEFERRAL);
      }
      this.#turns.excused.add(job);
    }
    this.#host.enqueue(job);
  }

  /** @param {Job} job */
  #retracted(job) {
    if (this.#turns.charged === job) {
      this.#turns.charged = undefined;
      this.#turns.excused.add(job);
      this.#finish(job, false);
    }
  }

  /**
   * @param {Job} job
   * @param {boolean} probing
   */
  #finish(job, probing) {
    if (this.#current?.job === job) {
      this.#allowance -= performance.now() - this.#current.since;
      this.#current = undefined;
      this.probing = probing;
    }
  }
}

exports.Isolation = Isolation;
exports.Turns = Turns;
