// Idempotent sends: the producer session, its numbers, and the gathering of messages into requests.
//
// A send is split into parts, one for each message. Consecutive parts for the same destination share a request, which
// keeps its number through all attempts. A rejected part is sent again in another request, under a new number.

"use strict";

const { randomFillSync } = require("#platform").crypto;
const { InvalidArgument, NoLeader, Timeout, TooLarge, Unsupported } = require("../../generated/errors.js");
const { Limit, Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { after, Call, rejection } = require("./call.js");
const { FanOut } = require("./fan-out.js");
const { isSessionGone } = require("./repeat.js");
const { setImmediate } = require("../timers.js");

/** @import { Done, Outcome, Request } from "./call.js" */
/**
 * @typedef {object} Send A caller's request. If it has `entries`, its reply's `results` are records or errors.
 * @property {Request} request
 * @property {Done} done
 * @property {number} deadline
 * @property {unknown[]} results
 * @property {number} unfinished
 * @property {boolean} written
 * @property {boolean} abandoned
 *
 * @typedef {object} Part
 * @property {Send} send
 * @property {number} index
 * @property {Buffer | undefined} entry Undefined: the whole request, which cannot be split.
 * @property {number} order
 * @property {number} rejections
 * @property {boolean} alone
 *
 * @typedef {{ id: Buffer, epoch: number, next: number, unanswered: Set<number> }} Session
 */

const DEADLINE_SPREAD = 100; // parts share a request, and so its deadline, only if theirs are this close
const REOPEN_AFTER = 10_000; // for how long sends are unnumbered after the cluster refused a session
const CLOSE_WITHIN = 1000;
const SESSION_IDLE = 30 * 60_000; // half of the time for which the cluster remembers an unused session
const OPEN_BYTES = 16 << 20; // beyond this, messages wait here, where they can still fail unsent

/**
 * @param {Part} part
 * @param {any} result
 */
function finish({ send, index, entry }, result) {
  send.results[index] = result;
  if (--send.unfinished === 0) {
    send.done(entry ? { fields: { results: send.results }, clockOffset: 0 } : result);
  }
}

/**
 * Whether the cluster will still remember the oldest unanswered number after the next one.
 * @param {Session} session
 */
function hasRoom({ next, unanswered: [oldest = next] }) {
  return next - oldest < Limit.SESSION_WINDOW - 1;
}

/**
 * @param {Part} first
 * @param {Part} part
 */
function mayShare({ send: first, alone }, { send, alone: otherAlone }) {
  const [a, b] = [first.request.fields, send.request.fields];
  const sameDestination = a.queue === b.queue && a.topic === b.topic && a.routeWhenDue === b.routeWhenDue;
  const sameRoom = a.reserve === b.reserve && a.overfill === b.overfill;
  return (
    sameDestination && sameRoom && !alone && !otherAlone && Math.abs(send.deadline - first.deadline) <= DEADLINE_SPREAD
  );
}

/** @type {Set<Producer>} Those with a session, which is closed when the program ends without closing its client. */
const withSession = new Set();
process.on("beforeExit", () => {
  for (const producer of withSession) {
    producer.closeSession();
  }
});

/**
 * Whether a whole request may have been rejected because of one message, or of the bundle that it joins.
 * @param {HoldfastError} error
 */
function blamesOneEntry(error) {
  return (
    error.element === "bundle_queue" || [InvalidArgument, TooLarge, Unsupported].some((type) => error instanceof type)
  );
}

class Producer {
  /** @type {Part[]} */
  #waiting = [];
  /** @type {Session | undefined} */
  #session;
  #usedAt = 0; // by the wall clock, which also runs while the machine is suspended
  #fanOut = new FanOut();
  #order = 0;
  #openBytes = 0;
  #opening = false;
  #scheduled = false;
  #unsorted = false;
  #unnumberedUntil = -Infinity;
  #dispatcher;

  /** @param {import("./dispatcher.js").Dispatcher} dispatcher */
  constructor(dispatcher) {
    this.#dispatcher = dispatcher;
  }

  /**
   * @param {Request} request
   * @param {Done} done
   */
  start(request, done) {
    const entries = request.entries ?? [undefined];
    const deadline = this.#dispatcher.deadline();
    /** @type {Send} */
    const send = { request, done, deadline, results: [], unfinished: entries.length, written: false, abandoned: false };
    entries.forEach((entry, index) => {
      this.#waiting.push({ send, index, entry, order: this.#order++, rejections: 0, alone: !entry });
    });
    this.#schedule();
    return send;
  }

  /** A later send opens a new session. */
  async closeSession() {
    const session = this.#session;
    this.#session = undefined;
    withSession.delete(this);
    if (session && this.#dispatcher.finder.leader) {
      const request = { op: Op.SESSION_CLOSE, fields: { session: session.id, epoch: session.epoch } };
      const deadline = this.#dispatcher.now() + CLOSE_WITHIN;
      await new Promise((done) => this.#dispatcher.start(new Call(request, done, deadline, { backsOff: false })));
    }
  }

  #schedule() {
    if (this.#waiting.length > 0 && !this.#scheduled) {
      this.#scheduled = true;
      setImmediate(() => this.#flush());
    }
  }

  #flush() {
    this.#scheduled = false;
    if (Date.now() - this.#usedAt > SESSION_IDLE) {
      this.#session = undefined; // In a forgotten session, a send whose connection breaks has an unknown outcome.
    }
    this.#usedAt = Date.now();
    const parts = this.#waiting.filter((part) => !part.send.abandoned);
    if (this.#unsorted) {
      this.#unsorted = false;
      parts.sort((a, b) => a.order - b.order);
    }
    if (parts.length > 0 && !this.#session && this.#dispatcher.now() > this.#unnumberedUntil) {
      this.#waiting = parts;
      return this.#open();
    }
    this.#waiting = []; // a write that fails at once may put parts back
    let start = 0;
    while (start < parts.length && this.#openBytes < OPEN_BYTES && (!this.#session || hasRoom(this.#session))) {
      const { topic } = parts[start].send.request.fields;
      const most = topic ? this.#fanOut.most(topic) : Limit.BATCH;
      let end = start + 1;
      let size = parts[start].entry?.length ?? 0;
      for (; end < parts.length && end - start < Limit.BATCH && mayShare(parts[start], parts[end]); end++) {
        size += parts[end].entry?.length ?? 0;
        if (size > Limit.BATCH_BYTES || (end - start >= most && parts[end].send !== parts[end - 1].send)) {
          break;
        }
      }
      this.#write(parts.slice(start, end));
      start = end;
    }
    this.#waiting = this.#waiting.concat(parts.slice(start));
  }

  /** @param {Part[]} parts */
  #write(parts) {
    const { request, deadline } = parts[0].send;
    const session = this.#session;
    const sequence = session ? session.next++ : 0;
    session?.unanswered.add(sequence);
    const fields = session
      ? { ...request.fields, session: session.id, epoch: session.epoch, sequence }
      : request.fields;
    const entries = request.entries && parts.map((part) => /** @type {Buffer} */ (part.entry));
    for (const part of parts) {
      part.send.written = true;
    }
    const size = entries?.reduce((sum, entry) => sum + entry.length, 0) ?? 0;
    this.#openBytes += size;
    /** @type {Done} */
    const done = (outcome) => {
      this.#openBytes -= size;
      session?.unanswered.delete(sequence);
      this.#schedule();
      return outcome instanceof HoldfastError ? this.#failed(parts, session, outcome) : this.#answered(parts, outcome);
    };
    this.#dispatcher.start(new Call({ op: request.op, fields, entries }, done, deadline, { backsOff: false }));
  }

  /**
   * @param {Part[]} parts
   * @param {import("./call.js").Reply} reply
   */
  #answered(parts, reply) {
    if (!parts[0].entry) {
      return finish(parts[0], reply);
    }
    const { topic } = parts[0].send.request.fields;
    if (topic) {
      this.#fanOut.learn(topic, reply.fields.results);
    }
    /** @type {[Part, HoldfastError][]} */
    const rejected = [];
    parts.forEach((part, index) => {
      const result = reply.fields.results[index];
      if (result.status) {
        rejected.push([part, rejection(result.status, result)]);
      } else {
        finish(part, result);
      }
    });
    this.#retryOrFail(rejected);
  }

  /**
   * @param {Part[]} parts
   * @param {Session | undefined} session
   * @param {HoldfastError} error
   */
  #failed(parts, session, error) {
    if (this.#session === session && [error, error.cause].some(isSessionGone)) {
      this.#session = undefined;
    }
    if (isSessionGone(error)) {
      this.#putBack(parts);
    } else if (parts.length > 1 && blamesOneEntry(error)) {
      // One invalid message rejects its whole request. Find it, so that the others do not fail with it.
      this.#putBack(parts.map((part) => ({ ...part, alone: true })));
    } else {
      this.#retryOrFail(parts.map((part) => [part, error]));
    }
  }

  /** @param {[Part, HoldfastError][]} rejected */
  #retryOrFail(rejected) {
    /** @type {Part[]} */
    const again = [];
    let pause; // one for all, so that they keep their order
    for (const [part, error] of rejected) {
      const ownPause = this.#dispatcher.pauseBefore(part.send.request, part.send.deadline, part.rejections++, error);
      if (ownPause === undefined) {
        finish(part, error);
      } else {
        pause ??= ownPause;
        again.push(part);
      }
    }
    if (pause !== undefined) {
      after(pause, () => this.#putBack(again));
    }
  }

  /** @param {Part[]} parts */
  #putBack(parts) {
    this.#waiting.push(...parts);
    this.#unsorted = true;
    this.#schedule();
  }

  #open() {
    if (!this.#opening) {
      this.#opening = true;
      const fields = { session: Buffer.alloc(16) };
      // Each attempt has its own id. One that arrives late would otherwise invalidate the epoch.
      const options = { backsOff: false, beforeWrite: () => randomFillSync(fields.session) };
      /** @type {Done} */
      const done = (outcome) => this.#opened(fields.session, outcome);
      this.#dispatcher.start(new Call({ op: Op.SESSION_OPEN, fields }, done, this.#waiting[0].send.deadline, options));
    }
  }

  /**
   * @param {Buffer} id
   * @param {Outcome} outcome
   */
  #opened(id, outcome) {
    this.#opening = false;
    if (outcome instanceof HoldfastError) {
      // No message was written yet, so their outcome is certain even if that of the opening is not.
      this.#notOpened(outcome.cause instanceof HoldfastError ? outcome.cause : outcome);
    } else {
      this.#session = { id, epoch: outcome.fields.epoch, next: 1, unanswered: new Set() };
      withSession.add(this);
    }
    this.#schedule();
  }

  /** @param {HoldfastError} error */
  #notOpened(error) {
    const now = this.#dispatcher.now();
    const timedOut = error instanceof NoLeader || error instanceof Timeout;
    if (!timedOut && this.#dispatcher.finder.leader) {
      this.#unnumberedUntil = now + REOPEN_AFTER;
      return;
    }
    for (const part of this.#waiting.splice(0)) {
      if (timedOut && part.send.deadline > now) {
        this.#waiting.push(part);
      } else {
        finish(part, error);
      }
    }
  }
}

exports.Producer = Producer;
