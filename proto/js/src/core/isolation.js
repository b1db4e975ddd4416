// Runs a worker's suspects alone. docs/clients/README.md, "Suspects", gives the rules and their reasons.
//
//   none -> draining -> beginning -> alone -> none, probing
//              |                       `----> ending -> none     The allowance ran out.
//              `--------------------------------------> none     The allowance ran out.
//
// While there is a suspect, the worker takes and starts nothing else. While it is probing, it takes one message at a
// time, because more suspects are likely to follow.

"use strict";

const { Isolation: Mark, Suspicion } = require("../../generated/enums.js");

/** @import { Job } from "./consumer.js" */
/**
 * @typedef {object} Host The worker.
 * @property {(suspect: Job, patient: boolean) => boolean} isDrained Whether the suspect would be alone. Handlers of
 *   ordinary messages count only if `patient`.
 * @property {(suspect: Job, isolation: number, done: () => void) => void} mark Extends the lease with `isolation`.
 * @property {(suspect: Job) => void} start
 * @property {(suspect: Job) => void} enqueue Treats it like any message.
 * @property {() => void} wake It is this worker's turn.
 */

const ALLOWANCE = 10_000;
const ALLOWANCE_RENEWED_AFTER = 60_000;
const PATIENCE = 10_000; // How long a suspect waits for the handlers of ordinary messages.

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
   * @param {Set<Host>} turns Shared by the workers of a client. The first one may run its suspect.
   */
  constructor(host, turns) {
    this.#host = host;
    this.#turns = turns;
  }

  get suspect() {
    return this.#current?.job;
  }

  /**
   * Sees each message that could start next. Returns whether it is isolated.
   * @param {Job} job
   */
  claims(job) {
    if (job.message.suspect) {
      const now = performance.now();
      if (now - this.#lastArrival >= ALLOWANCE_RENEWED_AFTER && !this.#current) {
        this.#allowance = ALLOWANCE;
      }
      this.#lastArrival = now;
      if (!this.#current && (job.message.suspect !== Suspicion.FIRST || this.#allowance > 0)) {
        this.#current = { job, since: now, step: "draining" };
        return true;
      }
    }
    this.probing = false;
    return false;
  }

  /** Takes the next step, if its time has come. */
  advance() {
    const current = this.#current;
    if (!current) {
      return;
    }
    const { job, step } = current;
    const elapsed = performance.now() - current.since;
    const usedUp = job.message.suspect === Suspicion.FIRST && elapsed >= this.#allowance;
    if (step === "draining" && job.state === "waiting") {
      if (usedUp) {
        this.#finish(job, false);
        this.#host.enqueue(job);
      } else if (this.#host.isDrained(job, elapsed < PATIENCE) && this.#takeTurn()) {
        current.step = "beginning";
        this.#host.mark(job, Mark.BEGIN, () => {
          current.step = "alone";
          this.#host.start(job);
        });
      }
    } else if (step === "alone" && job.state === "waiting") {
      this.#host.start(job); // A blocked event loop has kept it from starting.
    } else if (step === "alone" && job.state === "running" && usedUp) {
      current.step = "ending";
      this.#host.mark(job, Mark.END, () => this.#finish(job, false));
    }
  }

  /** @param {Job} job It is settled or lost. */
  ended(job) {
    this.#finish(job, true);
  }

  #takeTurn() {
    const [first] = this.#turns.add(this.#host);
    return first === this.#host;
  }

  /**
   * @param {Job} job
   * @param {boolean} probing
   */
  #finish(job, probing) {
    if (this.#current?.job !== job) {
      return;
    }
    if (job.message.suspect === Suspicion.FIRST) {
      this.#allowance -= performance.now() - this.#current.since;
    }
    this.#current = undefined;
    this.probing = probing;
    this.#turns.delete(this.#host);
    const [next] = this.#turns;
    next?.wake();
  }
}

module.exports = { Isolation };
