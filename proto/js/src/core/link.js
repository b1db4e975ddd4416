// One connection to a node, which matches replies to requests.

"use strict";

const { AuthFailed, Closed, IoError, NotLeader, ProtocolError } = require("../../generated/errors.js");
const { LEVEL_NEEDED } = require("../../generated/levels.js");
const { errorRecord, Op } = require("../../generated/spec.js");
const { decode } = require("../codec.js");
const { HoldfastError } = require("../error.js");
const { Reader } = require("../reader.js");
const { performance, queueMicrotask } = require("../timers.js");
const { describe } = require("../values.js");
const { Admission } = require("./admission.js");
const { rejection } = require("./call.js");
const { encodeFrame, FrameReader } = require("./frames.js");
const { checkLevel } = require("./level.js");
const { dial, socketError } = require("./socket.js");

/** @import { Done, Operation, Request } from "./call.js" */

/** The connection ended before the reply came. */
class Lost extends Closed {}

class Link {
  open = true;
  loggedIn = false;
  /** It has logged in with a token from a file, which may hold another by now. */
  hasTokenFile = false;
  /** For how long a reply was awaited and nothing came. The finder counts this. */
  silence = 0;
  pinged = false;
  /** It has been idle since the node was last heard, so a firewall may have dropped it without a sign. */
  wasIdle = false;
  /** The cluster level that the node has last reported. `send` refuses a request that needs more. */
  level = 1;
  sends = new Admission();
  /** @type {Map<number, { op: Operation, reply: import("../codec.js").Table, done: Done, sentAt: number }>} */
  #pending = new Map();
  /** @type {Buffer[]} */
  #output = [];
  #reader = new FrameReader();
  #clockOffset = -Infinity;
  #lastId = 0;
  #onEnd;

  /**
   * @param {string} address
   * @param {import("../settings.js").Settings} settings
   * @param {(link: Link) => void} onConnect
   * @param {(link: Link, error: HoldfastError) => void} onEnd
   */
  constructor(address, settings, onConnect, onEnd, relay = false) {
    this.address = address;
    this.relay = relay;
    this.route = relay ? `via ${address}` : address;
    this.#onEnd = onEnd;
    this.socket = dial(address, settings, () => onConnect(this));
    this.socket.on("data", (/** @type {Buffer} */ chunk) => this.#received(chunk));
    this.socket.on("error", (error) => this.fail(socketError(this.socket, error)));
    this.socket.on("close", () => this.fail(new IoError("the node closed the connection")));
  }

  /**
   * Queues a request and returns its id. Requests that are made together share a write.
   * @param {Request} request
   * @param {Done} done
   */
  send(request, done) {
    const id = ++this.#lastId;
    const pieces = encodeFrame(id, request);
    if (this.level < LEVEL_NEEDED) {
      checkLevel(request.op.number, pieces.slice(1), this.level);
    }
    if (this.#output.length === 0) {
      queueMicrotask(() => this.#flush());
    }
    this.#output.push(...pieces);
    this.#pending.set(id, {
      op: request.op,
      reply: request.reply ?? request.op.reply,
      done,
      sentAt: performance.now(),
    });
    return id;
  }

  /** @param {number} id */
  forget(id) {
    this.#pending.delete(id);
  }

  /**
   * Ends the connection. Each unanswered request ends with `Lost`.
   * @param {HoldfastError} error
   */
  fail(error) {
    if (!this.open) {
      return;
    }
    this.open = false;
    this.socket.destroy();
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    this.#onEnd(this, error);
    for (const { done } of pending) {
      done(new Lost(`${this.address}: ${error.message}`));
    }
  }

  #flush() {
    const output = this.#output;
    this.#output = [];
    if (this.open) {
      this.socket.write(Buffer.concat(output));
    }
  }

  /** @param {Buffer} chunk */
  #received(chunk) {
    this.silence = 0;
    this.pinged = false;
    this.wasIdle = false;
    let replies;
    try {
      replies = this.#reader.read(chunk).map((message) => this.#decode(message));
    } catch (error) {
      return this.fail(error instanceof ProtocolError ? error : new ProtocolError(`bad reply: ${describe(error)}`));
    }
    for (const { id, outcome } of replies) {
      const pending = this.#pending.get(id);
      if (id === 0 && outcome instanceof HoldfastError) {
        this.fail(outcome);
      } else if (pending && outcome) {
        if (outcome instanceof HoldfastError || pending.op !== Op.SUBSCRIBE || !outcome.fields.more) {
          this.#pending.delete(id);
        }
        pending.done(outcome);
      }
    }
  }

  /** @param {Buffer} message */
  #decode(message) {
    const reader = new Reader(message);
    reader.array();
    const id = reader.value();
    const status = reader.value();
    const [, , stamp] = reader.value();
    if (status !== 0) {
      // The node closes the connection of a login that has ended, so the request gets a new login.
      const code = status === AuthFailed.code && this.hasTokenFile ? NotLeader.code : status;
      return { id, outcome: rejection(code, decode(errorRecord, reader)) };
    }
    const pending = this.#pending.get(id);
    if (!pending) {
      return { id };
    }
    // The reply was stamped between its request and now. The estimate moves only as far as that requires, so a reply
    // that has waited in the socket does not pass for a fresh one.
    this.#clockOffset = Math.min(Math.max(this.#clockOffset, stamp - performance.now()), stamp - pending.sentAt);
    return { id, outcome: { fields: decode(pending.reply, reader), clockOffset: this.#clockOffset } };
  }
}

exports.Lost = Lost;
exports.Link = Link;
