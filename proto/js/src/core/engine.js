// The entrance to the core: calls as promises.

"use strict";

const { SettleKind } = require("../../generated/enums.js");
const { Closed } = require("../../generated/errors.js");
const { Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { redirected } = require("../redirect.js");
const { currentAllowance } = require("../reserve.js");
const { milliseconds } = require("../values.js");
const { Call, ignore } = require("./call.js");
const { Dispatcher } = require("./dispatcher.js");
const { Producer } = require("./producer.js");
const { LONG_POLLS, NUMBERED, nameCancel, unknownOutcome } = require("./repeat.js");

/** @import { Done, Reply, Request } from "./call.js" */

class Engine {
  /** @type {Set<string>} The queues whose dropped results have been reported. */
  queuesWithoutHistory = new Set();
  #settings;
  #dispatcher;
  #producer;
  #openSends = 0;
  #onSendsEnded = ignore;
  #closed = false;

  /**
   * @param {import("../settings.js").Settings} settings
   * @param {import("../../types/index.js").Hooks} [hooks]
   */
  constructor(settings, hooks) {
    this.hooks = hooks;
    this.#settings = settings;
    this.#dispatcher = new Dispatcher(settings);
    this.#producer = new Producer(this.#dispatcher);
  }

  /**
   * @param {Request} request
   * @param {AbortSignal} [signal]
   * @returns {Promise<Reply>}
   */
  call(request, signal) {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      if (this.#closed) {
        throw new Closed("the client is closed");
      }
      const onAbort = () => reject(abandon() ? unknownOutcome(new Error("the call was aborted")) : signal?.reason);
      /** @type {Done} */
      const done = (outcome) => {
        signal?.removeEventListener("abort", onAbort);
        return outcome instanceof HoldfastError ? reject(outcome) : resolve(outcome);
      };
      request.mayPause = currentAllowance.getStore()?.mayPause;
      const numbered = NUMBERED.includes(request.op) && !request.fields.session;
      const abandon = numbered ? this.#startSend(request, done) : this.#startCall(request, done);
      signal?.addEventListener("abort", onAbort, { once: true });
    });
  }

  /** @param {string} address */
  redirect(address) {
    this.#dispatcher.redirect(redirected(this.#settings, address));
  }

  /** Waits for the open sends. Other calls fail. */
  async close() {
    this.#closed = true;
    if (this.#openSends > 0) {
      await new Promise((resolve) => {
        this.#onSendsEnded = () => resolve(undefined);
      });
    }
    await this.#producer.closeSession();
    this.#dispatcher.close();
  }

  // These two return a function that abandons the call, and tells whether its outcome is unknown.

  /**
   * @param {Request} request
   * @param {Done} done
   */
  #startSend(request, done) {
    const leave = () => {
      if (!send.abandoned && --this.#openSends === 0) {
        this.#onSendsEnded();
      }
      send.abandoned = true;
      return send.written;
    };
    this.#openSends++;
    const send = this.#producer.start(request, (outcome) => {
      leave();
      done(outcome);
    });
    return leave;
  }

  /**
   * @param {Request} request
   * @param {Done} done
   */
  #startCall({ op, fields, mayPause }, done) {
    const wait = LONG_POLLS.includes(op) && fields.wait ? milliseconds(fields.wait, "wait") : 0;
    const request = nameCancel({ op, fields: wait ? { ...fields, wait } : fields, mayPause });
    const call = new Call(request, done, this.#dispatcher.deadline() + Math.max(wait, 0));
    this.#dispatcher.start(call);
    return () => {
      this.#dispatcher.abandon(call);
      if (op === Op.RECEIVE || op === Op.TOPIC_CHECK) {
        call.link?.send({ op: Op.RECEIVE_WITHDRAW, fields: { requestId: call.requestId } }, ignore);
      }
      if (op === Op.RECEIVE) {
        call.done = (outcome) => this.#undoReceive(call, outcome);
        if (!call.link) {
          this.#undoReceive(call);
        }
        return false;
      }
      return call.inDoubt || (Boolean(call.link) && !op.readOnly);
    };
  }

  /**
   * Gives back the messages of a receive that nobody waits for.
   * @param {Call} call
   * @param {import("./call.js").Outcome} [outcome]
   */
  #undoReceive({ request, inDoubt }, outcome) {
    const { queues, attempt } = request.fields;
    if (inDoubt && attempt) {
      this.#startCall({ op: Op.RECEIVE_CANCEL, fields: { queue: queues[0], attempt } }, ignore);
      return;
    }
    for (const { queue, receipt } of !outcome || outcome instanceof HoldfastError ? [] : outcome.fields.messages) {
      const fields = { queue, kind: SettleKind.RELEASE, untouched: true, entries: [{ receipt }] };
      this.#startCall({ op: Op.SETTLE, fields }, ignore);
    }
  }
}

exports.Engine = Engine;
