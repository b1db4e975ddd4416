// Slots that the workers of several queues share. docs/clients/worker-rules.md, "Several queues", has the rules.

"use strict";

/**
 * @typedef {object} Member A worker.
 * @property {() => number} running How many slots it uses.
 * @property {() => number} places How many jobs it holds that do not wait behind another of their run.
 * @property {() => boolean} startNext Starts a job that waits for a slot. Returns false if it has none.
 */

// A job that gets no slot is released after this time, so that an idle worker can take it.
const SHORTEST_WAIT = 200;
const LONGEST_WAIT = 10_000;

class SharedSlots {
  /** @type {Member[]} The one whose turn is next comes first. */
  #members = [];
  #size;

  /** @param {number} size */
  constructor(size) {
    this.#size = size;
  }

  /** @param {Member} member */
  join(member) {
    this.#members.push(member);
  }

  get hasFree() {
    return this.#members.reduce((sum, member) => sum + member.running(), 0) < this.#size;
  }

  /**
   * A member gets the places that the others leave, and always an equal share, so that none starves.
   * @param {number} places Those of the member.
   * @param {number} capacity
   */
  room(places, capacity) {
    const share = Math.max(Math.floor(capacity / this.#members.length), 1);
    return Math.max(capacity - this.#members.reduce((sum, member) => sum + member.places(), 0), share - places);
  }

  /** Gives the free slots to the members in turn. */
  fill() {
    while (this.hasFree) {
      const served = this.#members.findIndex((member) => member.startNext());
      if (served < 0) {
        return;
      }
      this.#members.push(...this.#members.splice(served, 1));
    }
  }
}

/**
 * How long a job waits for a slot. It grows while its queue gets none, because each release costs a command.
 * @param {number} starvedFor
 */
const patience = (starvedFor) => Math.min(Math.max(starvedFor / 2, SHORTEST_WAIT), LONGEST_WAIT);

exports.SharedSlots = SharedSlots;
exports.patience = patience;
