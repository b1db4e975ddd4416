// Decides how far the sends of a handler may use the cluster's reserve for workers.
//
// Only acks make room in a cluster that a backlog has filled, and a job is acked only after its sends. So a send that
// finds no room is repeated with the reserve. A handler that sends a lot may be the cause of the backlog. Beyond an
// allowance, it therefore waits for room like any producer. If such handlers occupied all slots, no room would come, so
// a wait that has timed out ends with a last attempt, and renews the allowance.

"use strict";

const { AsyncLocalStorage } = require("#platform").asyncHooks;
const { AccessDenied, QueueFull } = require("../generated/errors.js");
const { WITH_OVERFILL, WITH_RESERVE } = require("../generated/reserve.js");
const { lacksRoom } = require("./core/call.js");

/** @import { Fields } from "./codec.js" */
/** @import { Request } from "./core/call.js" */

// A handler may use the reserve until it has exceeded both of these.
const MOST_MESSAGES = 16;
const MOST_BYTES = 256 << 10;

/** @param {unknown} result */
const isQueueLimit = (result) => result instanceof QueueFull && result.element !== "max_total_bytes";

/** What one run of a handler has taken from the reserve. */
class Allowance {
  #messages = 0;
  #bytes = 0;
  #ownQueue;
  #onPause;
  /** The handler has exceeded its time limit. It would be abandoned if its calls went on waiting. */
  isGivenUp = false;

  /**
   * @param {string} ownQueue Room in it may depend on the handler's own ack, so the handler does not wait for that.
   * @param {(pause: number) => void} onPause A call of the handler was rejected, and is repeated after this time.
   */
  constructor(ownQueue, onPause) {
    this.#ownQueue = ownQueue;
    this.#onPause = onPause;
  }

  /** @param {number} pause */
  mayPause = (pause) => {
    this.#onPause(pause);
    return !this.isGivenUp;
  };

  /**
   * Makes a SEND or PUBLISH, and resolves to a record or an error for each entry.
   * @param {Request & { entries: Buffer[] }} request
   * @param {(request: Request) => Promise<Fields[]>} call
   */
  async send({ op, fields, entries }, call) {
    const results = await call({ op, fields, entries, failsIfFull: true });
    const rejected = () => entries.filter((_, index) => lacksRoom(results[index]));
    /** @type {(room: { reserve: boolean, overfill: boolean }, failsIfFull: boolean) => Promise<void>} */
    const repeat = async (room, failsIfFull) => {
      const places = [...results.keys()].filter((index) => lacksRoom(results[index]));
      const again = await call({
        op,
        fields: { ...fields, ...roomFields(op, room) },
        entries: rejected(),
        failsIfFull,
      });
      for (const [index, result] of again.entries()) {
        // Overfilling needs the permission to receive.
        if (!(room.overfill && result instanceof AccessDenied)) {
          results[places[index]] = result;
        }
      }
    };
    if (results.some(lacksRoom)) {
      await repeat({ reserve: this.#take(rejected()), overfill: fields.queue === this.#ownQueue }, false);
    }
    if (results.some(lacksRoom) && !this.isGivenUp) {
      this.#messages = 0;
      this.#bytes = 0;
      const overfill = results.some(isQueueLimit);
      await repeat({ reserve: true, overfill }, true);
      // A full budget or disk can have hidden that the queue is full too.
      if (!overfill && results.some(isQueueLimit)) {
        await repeat({ reserve: true, overfill: true }, true);
      }
    }
    return results;
  }

  /** @param {Buffer[]} entries */
  #take(entries) {
    this.#messages += entries.length;
    this.#bytes += entries.reduce((sum, entry) => sum + entry.length, 0);
    return this.#messages <= MOST_MESSAGES || this.#bytes <= MOST_BYTES;
  }
}

/** @type {import("node:async_hooks").AsyncLocalStorage<Allowance>} */
const currentAllowance = new AsyncLocalStorage();

/**
 * Those of the two fields that are wanted, and that the operation has.
 * @param {Request["op"]} op
 * @param {{ reserve: boolean, overfill: boolean }} wanted
 */
const roomFields = (op, { reserve, overfill }) => ({
  reserve: (reserve && WITH_RESERVE.has(op.number)) || undefined,
  overfill: (overfill && WITH_OVERFILL.has(op.number)) || undefined,
});

/**
 * The fields with which a handler's request that has no allowance, such as a prepare, asks for all room that it can.
 * @param {Request["op"]} op
 */
const handlersRoom = (op) => (currentAllowance.getStore() ? roomFields(op, { reserve: true, overfill: true }) : {});

exports.Allowance = Allowance;
exports.currentAllowance = currentAllowance;
exports.handlersRoom = handlersRoom;
