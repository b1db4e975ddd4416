// Gets each call to the leader, retries it where that is safe, and ends it at its deadline.

"use strict";

const {
  Closed,
  InvalidArgument,
  NoLeader,
  NotLeader,
  Timeout,
  UnknownOutcome,
  Unsupported,
} = require("../../generated/errors.js");
const { Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { clearTimeout, performance, queueMicrotask, setTimeout } = require("../timers.js");
const { describe } = require("../values.js");
const { after, backoff, lacksRoom } = require("./call.js");
const { Finder } = require("./finder.js");
const { Lost } = require("./link.js");
const { judge, LONG_POLLS, NUMBERED, unknownOutcome } = require("./repeat.js");

/** @import { Call, Outcome } from "./call.js" */
/** @import { Link } from "./link.js" */

const TICK = 25;
const IDLE_TICK = 250;
const STALL = 500; // a tick that is later than this means that the process, or its event loop, stood still
const REDIRECTS = ["NotLeader", "NoLeader", "Unavailable"];

class Dispatcher {
  /** @type {Set<Call>} In the order of their start, in which they are also written again. */
  #calls = new Set();
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #interval = TICK;
  #tickedAt = 0;
  #stalled = 0;
  #rewriting = false;
  #closed = false;
  /** @type {Link | undefined} No call is written to it while it is asked, so that none overtakes another. */
  #askingLevel;
  /** @type {WeakMap<Call, Link>} The connection whose level was found too low for a call, and was asked again. */
  #levelAskedOn = new WeakMap();

  /** @param {import("../settings.js").Settings} settings */
  constructor(settings) {
    this.timeout = settings.timeout;
    this.finder = new Finder(settings, this.#leaderChanged.bind(this), this.#mayMove.bind(this));
  }

  /** The clock of deadlines. It omits the time in which the event loop stood still. */
  now() {
    return (
      Math.min(performance.now(), this.#timer ? this.#tickedAt + this.#interval + STALL : Infinity) - this.#stalled
    );
  }

  /** The deadline of a call that begins now. From here on, ticks tell whether the event loop has stalled. */
  deadline() {
    if (!this.#timer && !this.#closed) {
      this.#arm(TICK);
    }
    return this.now() + this.timeout;
  }

  /**
   * The pause before a retry; undefined if the retry would be so late that its reply might miss the deadline.
   * @param {import("./call.js").Request} request
   * @param {number} deadline
   * @param {number} failures
   * @param {HoldfastError} error
   */
  pauseBefore(request, deadline, failures, error) {
    const left = deadline - Math.min(this.timeout / 10, 1000) - this.now();
    if (error.category !== "retriable" || left <= error.retryAfter || (request.failsIfFull && lacksRoom(error))) {
      return undefined;
    }
    const pause = Math.min(backoff(failures, error), left);
    return request.mayPause?.(pause) === false ? undefined : pause;
  }

  /** @param {Call} call */
  start(call) {
    if (this.#closed) {
      return call.done(new Closed("the client is closed"));
    }
    this.#calls.add(call);
    if (!this.#timer || this.#interval !== TICK) {
      this.#arm(TICK);
    }
    if (this.finder.leader) {
      this.#write(call);
    } else if (!this.finder.searching) {
      this.finder.search();
    }
  }

  /**
   * Makes no further attempt. If one is under way, `done` still gets its outcome.
   * @param {Call} call
   */
  abandon(call) {
    call.abandoned = true;
    if (!call.link) {
      clearTimeout(call.pause);
      this.#calls.delete(call);
    }
  }

  /**
   * Goes on with another cluster, as after a failover.
   * @param {import("../settings.js").Settings} settings
   */
  redirect(settings) {
    this.finder.close();
    this.finder = new Finder(settings, this.#leaderChanged.bind(this), this.#mayMove.bind(this));
    this.#leaderChanged();
  }

  close() {
    this.#closed = true;
    for (const call of this.#calls) {
      this.#giveUp(call, new Closed("the client was closed"));
    }
    this.finder.close();
    clearTimeout(this.#timer);
  }

  /** Whether every open call could be repeated on another connection. */
  #mayMove() {
    return [...this.#calls].every(
      ({ onMore, abandoned, request }) => onMore || (!abandoned && request.op.mayRepeat(request.fields)),
    );
  }

  /** Deferred, so that the calls of a lost connection are back first and keep their order. */
  #leaderChanged() {
    if (this.#rewriting) {
      return;
    }
    this.#rewriting = true;
    queueMicrotask(() => {
      this.#rewriting = false;
      if (!this.finder.leader && this.#calls.size > 0) {
        return this.finder.search();
      }
      for (const call of this.#calls) {
        if (!call.link && !call.pause) {
          this.#write(call);
        }
      }
    });
  }

  /** @param {Call} call */
  #write(call) {
    const link = this.finder.leader;
    if (!link || this.#rewriting || link === this.#askingLevel) {
      return;
    }
    const now = this.now();
    const left = call.deadline - now;
    if (left <= 0) {
      return this.#giveUp(call, call.lastError ?? new Timeout("the time limit passed before the request was sent"));
    }
    const { op, fields } = call.request;
    const isSend = NUMBERED.includes(op);
    const late = isSend && !call.inDoubt && link.sends.check(now, call.deadline, this.timeout);
    if (late) {
      return this.#end(call, late);
    }
    if (LONG_POLLS.includes(op) && fields.wait > 0) {
      fields.wait = Math.min(fields.wait, Math.max(0, Math.ceil(left - this.timeout)));
    }
    call.beforeWrite?.();
    try {
      call.requestId = link.send(call.request, (outcome) => this.#answered(call, link, outcome));
      call.link = link;
      if (isSend) {
        link.sends.enter(call, now);
      }
    } catch (cause) {
      if (!(cause instanceof Unsupported)) {
        this.#end(call, cause instanceof HoldfastError ? cause : new InvalidArgument(describe(cause), { cause }));
      } else if (this.#levelAskedOn.get(call) === link) {
        this.#giveUp(call, cause);
      } else {
        this.#askLevel(call, link);
      }
    }
  }

  /**
   * The level may have risen. A new leader may be about to apply or raise it, so this first asks whether it serves.
   * @param {Call} call
   * @param {Link} link
   */
  #askLevel(call, link) {
    const resume = () => {
      if (link === this.#askingLevel) {
        this.#askingLevel = undefined;
      }
      this.#leaderChanged();
    };
    /** @param {Outcome} outcome */
    const onStatus = (outcome) => {
      if (outcome instanceof HoldfastError) {
        link.fail(outcome);
      } else {
        link.level = Math.max(link.level, outcome.fields.level);
        this.#levelAskedOn.set(call, link);
      }
      resume();
    };
    this.#askingLevel = link;
    link.send({ op: Op.NODE_STATUS, fields: { wantReady: true } }, (outcome) => {
      if (outcome instanceof Lost || outcome instanceof NotLeader || outcome instanceof NoLeader) {
        this.finder.demote(link, outcome);
        resume();
      } else {
        link.send({ op: Op.NODE_STATUS, fields: {} }, onStatus);
      }
    });
  }

  /**
   * @param {Call} call
   * @param {Link} link
   * @param {Outcome} outcome
   */
  #answered(call, link, outcome) {
    link.sends.leave(call, this.now(), !(outcome instanceof HoldfastError));
    if (outcome instanceof HoldfastError) {
      this.#failed(call, link, outcome);
    } else if (call.onMore && outcome.fields.more) {
      call.deadline = Infinity;
      call.onMore(outcome);
    } else {
      outcome.repeated = call.inDoubt;
      this.#end(call, outcome);
    }
  }

  /**
   * @param {Call} call
   * @param {Link} link
   * @param {HoldfastError} error
   */
  #failed(call, link, error) {
    const { op, fields } = call.request;
    const redirected = REDIRECTS.includes(error.status);
    call.link = undefined;
    if (redirected) {
      this.finder.demote(link, error);
    }
    if (redirected || error instanceof Lost) {
      this.#leaderChanged();
    }
    if (call.onMore) {
      this.#end(call, error);
    } else if (error instanceof Lost || error instanceof UnknownOutcome) {
      call.inDoubt = !op.readOnly;
      if (call.abandoned || !op.mayRepeat(fields)) {
        this.#giveUp(call, error);
      } else if (error instanceof UnknownOutcome) {
        this.#resumeAfter(call, TICK);
      }
    } else if (call.abandoned) {
      this.#giveUp(call, error);
    } else if (!redirected) {
      this.#rejected(call, error);
    }
  }

  /**
   * @param {Call} call
   * @param {HoldfastError} error
   */
  #rejected(call, error) {
    const mayRetry = call.backsOff || call.inDoubt;
    const pause = mayRetry ? this.pauseBefore(call.request, call.deadline, call.rejections, error) : undefined;
    if (pause === undefined) {
      // A stall lets a call outlast its timeout.
      const span = Math.max(this.timeout, performance.now() - call.startedAt);
      return this.#end(call, call.inDoubt ? judge(call.request, error, span) : error);
    }
    call.rejections++;
    call.lastError = error;
    this.#resumeAfter(call, pause);
  }

  /**
   * @param {Call} call
   * @param {number} pause
   */
  #resumeAfter(call, pause) {
    call.pause = after(pause, () => {
      call.pause = undefined;
      this.#write(call);
    });
  }

  /**
   * @param {Call} call
   * @param {HoldfastError} error
   */
  #giveUp(call, error) {
    const { link } = call;
    link?.forget(call.requestId);
    link?.sends.leave(call, this.now(), false);
    if (call.onMore) {
      link?.fail(error); // or the node might go on with a subscription that nobody reads
    }
    this.#end(call, call.inDoubt || (link && !call.request.op.readOnly) ? unknownOutcome(error) : error);
  }

  /**
   * @param {Call} call
   * @param {Outcome} outcome
   */
  #end(call, outcome) {
    if (this.#calls.delete(call)) {
      clearTimeout(call.pause);
      call.link = undefined;
      call.done(outcome);
    }
  }

  #disarm() {
    const now = this.now();
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#stalled = performance.now() - now;
  }

  /** @param {number} interval */
  #arm(interval) {
    this.#disarm();
    this.#tickedAt = performance.now();
    this.#interval = interval;
    this.#timer = setTimeout(() => this.#tick(), interval);
  }

  #tick() {
    const now = this.now();
    this.finder.tryDirect();
    const refused = this.finder.isRefused();
    for (const call of [...this.#calls].filter(({ deadline }) => refused || deadline <= now)) {
      const silent = call.link && new Timeout(`${call.link.address} did not respond within the time limit`);
      this.#giveUp(call, silent ?? call.lastError ?? this.finder.explain());
    }
    if (this.#calls.size === 0) {
      this.#disarm();
      this.finder.noteIdle();
      return this.finder.rest();
    }
    // A long poll or a subscription has more time left than any other call can have.
    const urgent = [...this.#calls].some(({ deadline }) => deadline <= now + this.timeout);
    this.finder.tick(this.#interval, urgent);
    this.#arm(urgent || !this.finder.leader || this.finder.leader.pinged ? TICK : IDLE_TICK);
  }
}

exports.Dispatcher = Dispatcher;
