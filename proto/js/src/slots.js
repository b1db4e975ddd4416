// The progress of a worker's handlers, in memory that both threads share. A handler that blocks the event loop also
// holds up the notices, but the lease thread must still know which handlers have begun and which have succeeded.
//
// A ticket stands for one use of one slot. A change with an old ticket has no effect.

"use strict";

const Progress = { NONE: 0, OFFERED: 1, RUNNING: 2, SUCCEEDED: 3 };
const STATES = 4;
const TICKETS = 2 ** 28;

class Slots {
  #cells;

  /** @param {SharedArrayBuffer} memory */
  constructor(memory) {
    this.#cells = new Int32Array(memory);
  }

  /** @param {number} count */
  static allocate(count) {
    return new SharedArrayBuffer(count * Int32Array.BYTES_PER_ELEMENT);
  }

  /** The first ticket of each slot. */
  firstTickets() {
    return [...this.#cells.keys()];
  }

  /**
   * The next ticket of the same slot.
   * @param {number} ticket
   */
  nextTicket(ticket) {
    return ticket < TICKETS ? ticket + this.#cells.length : ticket % this.#cells.length;
  }

  /** @param {number} ticket */
  offer(ticket) {
    Atomics.store(this.#cells, ticket % this.#cells.length, ticket * STATES + Progress.OFFERED);
  }

  /** @param {number} ticket */
  progress(ticket) {
    return Atomics.load(this.#cells, ticket % this.#cells.length) % STATES;
  }

  /**
   * Returns false if the slot was not in the state `from`.
   * @param {number} ticket
   * @param {number} from
   * @param {number} to
   */
  change(ticket, from, to) {
    const base = ticket * STATES;
    return Atomics.compareExchange(this.#cells, ticket % this.#cells.length, base + from, base + to) === base + from;
  }
}

exports.Progress = Progress;
exports.Slots = Slots;
