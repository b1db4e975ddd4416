// A stream of messages from one queue, which continues across failovers and errors.
//
// The stream also reports cancelled jobs. So a receiver without room subscribes too, with no credit.
//
// Credit goes to the node in a CREDIT request, or as an offer in a settle. An offer counts only when the settle's
// response reports it, which happens before any message uses it. The next stream begins only when no offer is open, so
// that it has the credit to get a lost delivery again.
//
// A stop needs the leader to confirm the end of the stream. If the stream is lost instead, one more without credit
// makes the leader release what was on its way.

"use strict";

const { randomBytes } = require("#platform").crypto;
const { NotLeader, Timeout } = require("../../generated/errors.js");
const { Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { after, backoff, Call, ignore } = require("./call.js");
const { Lost } = require("./link.js");

/** @import { Fields } from "../codec.js" */
/** @import { Operation, Outcome, Reply } from "./call.js" */
/**
 * @typedef {object} Receiver
 * @property {(freed: number) => number} room How many more messages it can hold, once `freed` places have become free.
 * @property {(reply: Reply) => void} deliver Takes messages, which use up room.
 * @property {() => boolean} listens Whether it wants to hear of cancels, even without room.
 * @property {(ids: string[]) => void} cancelled These messages were cancelled. Other receivers may hold some of them.
 * @property {() => void} subscribed Cancels are reported from now on, but earlier ones were missed.
 * @property {() => void} drained The stream has ended after `end`.
 * @property {(error: HoldfastError) => void} refused The first attempt failed for a lasting reason. There is no other.
 * @property {(what: string, error: HoldfastError) => void} warn
 */

/** The messages stay as they came, because the program's thread decodes them. */
const DELIVERY = { ...Op.SUBSCRIBE.reply, messages: { ...Op.SUBSCRIBE.reply.messages, type: "undecoded" } };

class Subscription {
  /** @type {Call | undefined} */
  #call;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** The latest reply has shown that the queue has no rate limit. */
  mayPrefetch = false;
  #mayHaveLost = false; // A stream has ended without the leader's word that nothing was lost.
  #endsLostStream = false;
  #ending = false;
  #confirmed = false;
  #everConfirmed = false;
  #credit = 0; // given, and not yet seen to be used
  #offered = 0; // Credit in settles that have no response yet.
  #failures = 0;
  // Each delivery is an attempt. Subscribing with the first unseen one brings back what was lost on the way.
  #attemptPrefix = randomBytes(8);
  #attempt = 1n;
  #dispatcher;
  #fields;
  #receiver;

  /**
   * @param {import("./dispatcher.js").Dispatcher} dispatcher
   * @param {Fields} fields
   * @param {Receiver} receiver
   */
  constructor(dispatcher, fields, receiver) {
    this.#dispatcher = dispatcher;
    this.#fields = fields;
    this.#receiver = receiver;
  }

  /** Gives credit for all of the receiver's room, subscribing first if necessary. */
  refill() {
    const credit = Math.max(this.#receiver.room(0) - this.#credit, 0);
    const beginsToListen = !this.#call && this.#receiver.listens();
    if ((credit === 0 && !beginsToListen) || this.#ending || this.#timer) {
      return;
    }
    if (!this.#call && this.#offered === 0) {
      this.#subscribe(credit);
    } else if (this.#confirmed) {
      this.#credit += credit;
      this.#tell(Op.CREDIT, { credit });
    }
  }

  /** @param {number} credit */
  #subscribe(credit) {
    const attempt = Buffer.concat([this.#attemptPrefix], 16);
    attempt.writeBigUInt64BE(this.#attempt, 8);
    const fields = { ...this.#fields, credit, attempt, reportCancels: true };
    const request = { op: Op.SUBSCRIBE, fields, reply: DELIVERY };
    this.#credit = credit;
    this.#call = new Call(request, (outcome) => this.#ended(outcome), this.#dispatcher.deadline(), {
      onMore: (reply) => this.#pushed(reply),
    });
    this.#dispatcher.start(this.#call);
  }

  /**
   * Takes the next step to end the stream for good. Call it until `stopped` is true.
   * @param {boolean} awaitsLeader False if the time to find one is up.
   */
  stop(awaitsLeader) {
    this.#mayHaveLost &&= awaitsLeader;
    if (!this.#endsLostStream || !awaitsLeader) {
      this.end();
    }
    if (this.#mayHaveLost && !this.#call && !this.#timer) {
      this.#endsLostStream = true;
      this.#subscribe(0);
    }
  }

  get stopped() {
    return !this.#call && !this.#mayHaveLost;
  }

  /**
   * Adds credit to a settle, and returns the amount. Unless that is 0, `closeOffer` must follow.
   * @param {Fields} settle
   * @param {number} places How many places the settle frees.
   */
  offer(settle, places) {
    const credit = Math.min(places, this.#receiver.room(places) - this.#credit);
    if (credit <= 0 || !this.#confirmed || this.#ending) {
      return 0;
    }
    this.#offered += credit;
    settle.stream = this.#attemptPrefix;
    settle.credit = credit;
    return credit;
  }

  /**
   * Call this when the receiver has dropped the settled messages, and before the next `refill`.
   * @param {number} offered
   * @param {Outcome} outcome
   */
  closeOffer(offered, outcome) {
    this.#offered -= offered;
    if (!(outcome instanceof HoldfastError)) {
      this.#credit += outcome.fields.credit;
    } else if (outcome.category === "unknown") {
      this.end(); // The node may have added the credit, so only a new stream has a known amount.
    }
  }

  /** Whether no message can arrive until the next `refill`. */
  get drained() {
    return !this.#call || (this.#credit <= 0 && this.#offered === 0 && !this.#ending);
  }

  /** Ends the stream. Messages may still be delivered until it is drained. */
  end() {
    if (this.#ending) {
      return;
    }
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const link = this.#call?.link;
    if (!link) {
      if (this.#call) {
        this.#dispatcher.abandon(this.#call);
      }
      return this.#forgetCall();
    }
    this.#ending = true;
    if (this.#confirmed) {
      this.#tell(Op.UNSUBSCRIBE, {});
    }
    this.#timer = after(this.#dispatcher.timeout, () => link.fail(new Timeout("no response")));
  }

  #forgetCall() {
    this.#call = undefined;
    this.#confirmed = false;
    this.#credit = 0;
  }

  /**
   * @param {Operation} op
   * @param {Fields} fields
   */
  #tell(op, fields) {
    this.#call?.link?.send({ op, fields: { subscription: this.#call.requestId, ...fields } }, ignore);
  }

  /** @param {Reply} reply */
  #pushed(reply) {
    if (!this.#confirmed && this.#ending) {
      this.#tell(Op.UNSUBSCRIBE, {});
    }
    if (!this.#confirmed) {
      this.#receiver.subscribed();
    }
    this.#confirmed = true;
    this.#everConfirmed = true;
    if (this.#endsLostStream) {
      this.end();
    }
    this.#failures = 0;
    this.mayPrefetch = !reply.fields.rateLimited;
    if (reply.fields.messages.length > 0) {
      this.#attempt++;
      this.#credit -= reply.fields.messages.length;
      this.#receiver.deliver(reply);
    }
    if (reply.fields.cancelled.length > 0) {
      this.#receiver.cancelled(reply.fields.cancelled.map((/** @type {Fields} */ job) => job.id));
    }
    this.refill();
  }

  /** @param {Outcome} outcome */
  #ended(outcome) {
    const wasConfirmed = this.#confirmed;
    const isTemporary = outcome instanceof HoldfastError && outcome.category !== "client";
    this.#mayHaveLost = isTemporary && (this.#mayHaveLost || Boolean(this.#call?.requestId));
    this.#forgetCall();
    if (this.#ending) {
      this.#ending = false;
      clearTimeout(this.#timer);
      this.#timer = undefined;
      return this.#receiver.drained();
    }
    if (this.#endsLostStream) {
      return; // The receiver calls `stop` again at its next tick.
    }
    let pause = 0;
    if (outcome instanceof HoldfastError && !(outcome instanceof Lost || outcome instanceof NotLeader)) {
      if (["client", "fatal"].includes(outcome.category) && !this.#everConfirmed) {
        return this.#receiver.refused(outcome);
      }
      if (!wasConfirmed) {
        this.#receiver.warn(`cannot receive from ${this.#fields.queue}, trying again`, outcome);
        pause = backoff(this.#failures++, outcome);
      }
    }
    this.#timer = after(pause, () => {
      this.#timer = undefined;
      this.refill();
    });
  }
}

exports.Subscription = Subscription;
