// The lease thread's half of a worker: it starts handlers, renews their leases, settles their outcomes, and stops.
//
// A job keeps its place from its delivery until its settle is answered. The settle carries the credit for that place,
// so the node leases the next message in the same commit. A job that waits behind another of its run takes no place, so
// that other groups can fill the free slots.

"use strict";

const { GoneReason, MessageState, SettleKind } = require("../../generated/enums.js");
const { BLANK, Limit, messageRecord } = require("../../generated/spec.js");
const { decode } = require("../codec.js");
const { HoldfastError } = require("../error.js");
const { isLastTry, overdueReason, timeLimit, tries } = require("../policy.js");
const { Reader } = require("../reader.js");
const { Progress } = require("../slots.js");
const { resultsDropped } = require("../values.js");
const { after, EXCUSED } = require("./call.js");
const { Isolation } = require("./isolation.js");
const { AFTER_CANCEL, Overdue } = require("./overdue.js");
const { Settler } = require("./settler.js");
const { patience } = require("./shared-slots.js");
const { Subscription } = require("./subscription.js");

/** @import { Fields } from "../codec.js" */
/** @import { Outcome, Reply } from "./call.js" */
/**
 * @typedef {"cancelled" | "lost" | "gaveUp" | "gaveUpWaiting" | "stopping"} Cancellation
 * @typedef {object} Verdict How to settle a message.
 * @property {number} kind
 * @property {number} [delay]
 * @property {boolean} [backoff] The node cuts the delay to the queue's `maxDelay`.
 * @property {true} [pauseGroup]
 * @property {string} [reason]
 * @property {Uint8Array} [jobResult]
 *
 * @typedef {Verdict | { result: Fields }} Ending `result` is that of a handler that settled its message itself.
 *
 * @typedef {object} Job Its times are those of `performance.now()`.
 * @property {Buffer} [undecoded] Until the handler has begun.
 * @property {Fields} message The fields of `LEASE_FIELDS`.
 * @property {"waiting" | "running" | "settling" | "ended"} state
 * @property {number} arrivedAt
 * @property {number} lease
 * @property {number} extraLease Added to each renewal of a suspect that has outlasted its isolation. After a crash, the
 *   others return first.
 * @property {number} expiresAt
 * @property {number} waitsUntil Until then, a rejected call of the handler waits for its retry, so the time limit
 *   charges no failure.
 * @property {number} giveUpAt Infinity until the handler is seen to have begun.
 * @property {number} ticket For its slot, while it is running.
 * @property {boolean} following It waits behind another message of its run.
 * @property {boolean} renewing
 * @property {boolean} renewable
 * @property {boolean} unverified It may have been cancelled while there was no subscription. A renewal will tell.
 * @property {number} nextProgressAt A renewal is not sent early for `unsentProgress` before this time.
 * @property {string} [unsentProgress]
 * @property {Job} [follower] The next message of its run.
 * @property {Cancellation} [cancellation]
 *
 * @typedef {object} Executor Runs the handlers on another thread, and reports each to `returned`.
 * @property {import("../slots.js").Slots} slots
 * @property {(message: Buffer, ticket: number) => void} run
 * @property {(receipt: string, reason: Cancellation) => void} cancel
 * @property {(what: string, error: HoldfastError) => void} warn
 * @property {(id: string) => void} isolates This message is about to run alone.
 * @property {() => void} blocked A handler past its time limit blocks the event loop.
 * @property {(error?: HoldfastError | "abandoned") => void} ended The worker has stopped, or could not start.
 */

const blankLease = () => ({
  id: "",
  receipt: "",
  nextVisibleAt: undefined,
  leasedSince: undefined,
  follows: false,
  suspect: 0,
  deliveries: 0,
  failures: 0,
  lastTry: false,
  tag: "",
  group: "",
});
/** What this thread decodes of a message. Times stay numbers. */
const LEASE_FIELDS = {
  ...Object.fromEntries(
    Object.keys(blankLease()).map((name) => {
      const { number, type } = messageRecord[name];
      return [name, { number, type: type === "time" ? "int" : type }];
    }),
  ),
  [BLANK]: blankLease,
};
const LEASE_TICK = 100;
const MIN_TICK = 5;
const PROGRESS_INTERVAL = 1000; // between the renewals that are sent early to report progress
const AFTER_PAUSE = 1000; // after the pause of a rejected call, in which its handler still counts as waiting
const HELD_PER_PLACE = 17; // Bounds the runs from nodes that do not know `maxRun`.
const SETTLE_RETRY = 250; // before a settle that has timed out begins again

/** @param {HoldfastError} error */
const isGone = (error) => ["StaleReceipt", "MessageNotFound", "QueueNotFound"].includes(error.status);
/** @param {HoldfastError} error */
const isCancelled = (error) => error.details.gone === GoneReason.CANCELLED;

class Consumer {
  /** @type {Map<string, Job>} By receipt. */
  #jobs = new Map();
  /** @type {Job[]} */
  #startable = [];
  /** @type {NodeJS.Timeout | undefined} */
  #stopTimer;
  /** @type {HoldfastError | "abandoned" | undefined} */
  #error;
  #overdue = new Overdue();
  /** @type {Set<Job>} They pause their groups, and the cluster has not confirmed that yet. */
  #pausing = new Set();
  /** Since when jobs have waited for a shared slot, and none has got one. */
  #starvedSince = Infinity;
  #following = 0;
  #blocked = false;
  #stopping = false;
  #stoppedAt = 0;
  #graceIsOver = false;
  #ended = false;
  #warnedOfResults = false;
  #dispatcher;
  #policy;
  #executor;
  #freeTickets;
  #leaseTimer;
  #subscription;
  #settler;
  #isolation;
  #sharedSlots;

  /**
   * @param {import("./dispatcher.js").Dispatcher} dispatcher
   * @param {import("../policy.js").Policy} policy
   * @param {Executor} executor
   * @param {import("./isolation.js").Turns} turns
   * @param {import("./shared-slots.js").SharedSlots} [sharedSlots]
   */
  constructor(dispatcher, policy, executor, turns, sharedSlots) {
    const { queue, filter, lease, isolate, maxRun } = policy;
    const tick = Math.max(Math.min(policy.giveUpAfter / 20, LEASE_TICK), MIN_TICK);
    this.#dispatcher = dispatcher;
    this.#policy = policy;
    this.#executor = executor;
    this.#freeTickets = executor.slots.firstTickets();
    this.#leaseTimer = setInterval(() => this.#watch(), tick);
    /** @type {import("./subscription.js").Receiver} */
    const receiver = {
      room: (freed) => this.#room(freed),
      deliver: (reply) => this.#deliver(reply),
      listens: () => !this.#stopping && !this.#blocked,
      cancelled: (ids) => this.#cancelled(new Set(ids)),
      subscribed: () => this.#verifyLeases(),
      drained: () => this.#advance(),
      warn: executor.warn,
      refused: (error) => this.stop(error),
    };
    this.#subscription = new Subscription(dispatcher, { queue, filter, lease, isolate, maxRun }, receiver);
    this.#settler = new Settler(dispatcher, queue, this.#subscription, () => this.#advance());
    /** @type {import("./isolation.js").Host} */
    const host = {
      isReady: (suspect, alone) => this.#isReady(suspect, alone),
      mark: (suspect, isolation, done) => this.#renew(suspect, isolation, done),
      start: (suspect) => (this.#stopping || this.#blocked ? undefined : this.#start(suspect)),
      enqueue: (job) => this.#startable.push(job),
      defer: (suspect, delay) => this.#settle(suspect, { kind: SettleKind.RELEASE, delay, backoff: true }, true),
    };
    this.#isolation = new Isolation(host, turns);
    this.#sharedSlots = sharedSlots;
    sharedSlots?.join({
      running: () => policy.concurrency - this.#freeTickets.length,
      places: () => this.#jobs.size - this.#following,
      startNext: () => this.#startNext(),
    });
  }

  start() {
    this.#subscription.refill();
  }

  /**
   * Takes no more messages, and cancels the handlers after the grace period.
   * @param {HoldfastError | "abandoned"} [error] What the worker ends with.
   */
  stop(error) {
    if (this.#stopping) {
      return;
    }
    this.#stopping = true;
    this.#stoppedAt = performance.now();
    this.#error = error;
    this.#stopTimer = after(this.#policy.grace, () => this.#cancelAll());
    this.#advance();
  }

  /**
   * @param {string} receipt
   * @param {Ending} ending
   */
  returned(receipt, ending) {
    const job = this.#jobs.get(receipt);
    if (job?.state !== "running") {
      return this.#overdue.returned(receipt);
    }
    this.#freeSlot(job);
    if ("result" in ending) {
      this.#settled(job, { fields: ending.result, clockOffset: 0 });
      return this.#advance();
    }
    if (ending.pauseGroup && job.message.group) {
      this.#pausing.add(job);
    }
    // Only the cluster knows whether a lease is lost, so a success is then offered.
    if (job.cancellation && (job.cancellation !== "lost" || ending.kind !== SettleKind.ACK)) {
      // The handler may have returned before its work was done, so its verdict does not count.
      this.#settle(job, { kind: SettleKind.RELEASE });
    } else if (ending.kind !== SettleKind.ACK && job.unsentProgress !== undefined) {
      job.state = "settling"; // The message stays in the queue, so its status shows how far it got.
      this.#renew(job, undefined, () => this.#settle(job, ending));
    } else {
      this.#settle(job, ending);
    }
    this.#startHandlers();
  }

  /**
   * @param {string} receipt
   * @param {string} text
   */
  progressed(receipt, text) {
    const job = this.#jobs.get(receipt);
    if (job?.state === "running") {
      job.unsentProgress = text;
    }
  }

  /**
   * A call of the handler was rejected, and is repeated after `pause`.
   * @param {string} receipt
   * @param {number} pause
   */
  paused(receipt, pause) {
    const job = this.#jobs.get(receipt);
    if (job) {
      job.waitsUntil = Math.max(job.waitsUntil, performance.now() + pause + AFTER_PAUSE);
    }
  }

  /** The program's thread has received the cancellation of a handler past its time limit. */
  responded() {
    this.#overdue.responded();
  }

  get #holdsBack() {
    return this.#stopping || this.#blocked || this.#isolation.suspect !== undefined;
  }

  /** @param {number} freed */
  #room(freed) {
    if (this.#holdsBack) {
      return 0;
    }
    const capacity = this.#policy.concurrency + (this.#subscription.mayPrefetch ? this.#policy.ahead : 0);
    const held = this.#jobs.size - freed;
    const shared = this.#sharedSlots?.room(this.#jobs.size - this.#following, capacity) ?? Infinity;
    const room = Math.min(capacity - (held - this.#following), HELD_PER_PLACE * capacity - held, shared + freed);
    return this.#isolation.probing ? Math.min(room, 1) : room;
  }

  /** @param {Reply} reply */
  #deliver({ fields, clockOffset }) {
    /** @type {Job | undefined} */
    let previous;
    const now = performance.now();
    for (const undecoded of fields.messages) {
      const message = decode(LEASE_FIELDS, new Reader(undecoded));
      let job = this.#jobs.get(message.receipt);
      if (!job) {
        const expiresAt = message.nextVisibleAt - clockOffset;
        const lease = message.leasedSince ? message.nextVisibleAt - message.leasedSince : expiresAt - now;
        message.lastTry = isLastTry(this.#policy, message);
        job = {
          undecoded,
          message,
          state: "waiting",
          arrivedAt: now,
          lease,
          extraLease: 0,
          expiresAt,
          waitsUntil: 0,
          giveUpAt: Infinity,
          ticket: 0,
          following: false,
          renewing: false,
          renewable: true,
          unverified: false,
          nextProgressAt: 0,
        };
        this.#jobs.set(message.receipt, job);
        if (previous && message.follows) {
          previous.follower = job;
          job.following = true;
          this.#following++;
        } else {
          this.#admit(job);
        }
      }
      previous = job;
    }
    this.#advance();
  }

  /** @param {Job} job Nothing of its run comes before it. */
  #admit(job) {
    this.#stopFollowing(job);
    if (this.#isolation.take(job)) {
      this.#executor.isolates(job.message.id);
    }
  }

  /** @param {Job} job */
  #stopFollowing(job) {
    if (job.following) {
      job.following = false;
      this.#following--;
    }
  }

  #advance() {
    if (this.#holdsBack) {
      this.#holdBack();
      this.#isolation.advance();
    }
    this.#startHandlers();
    this.#subscription.refill();
    if (this.#stopping && this.#subscription.stopped && this.#jobs.size === 0 && !this.#ended) {
      this.#ended = true;
      clearInterval(this.#leaseTimer);
      clearTimeout(this.#stopTimer);
      this.#executor.ended(this.#error);
    }
  }

  /** Ends the stream. Then it releases the unstarted messages, which would otherwise come straight back. */
  #holdBack() {
    const kept = this.#stopping || this.#blocked ? undefined : this.#isolation.suspect;
    if (this.#stopping) {
      const awaitsJobs = this.#jobs.size > 0 && !this.#graceIsOver;
      this.#subscription.stop(awaitsJobs || performance.now() < this.#stoppedAt + this.#dispatcher.timeout);
    } else if (!kept || !this.#subscription.drained) {
      this.#subscription.end();
    }
    for (const job of this.#jobs.values()) {
      if (job !== kept && this.#takeBack(job) && this.#subscription.drained) {
        this.#release(job);
      }
    }
  }

  /**
   * Withdraws a job from the program's thread, unless its handler has begun. Returns whether the job is waiting now.
   * @param {Job} job
   */
  #takeBack(job) {
    if (job.state === "running" && this.#executor.slots.change(job.ticket, Progress.OFFERED, Progress.NONE)) {
      this.#freeSlot(job);
      job.state = "waiting";
      this.#startable.push(job);
    }
    return job.state === "waiting";
  }

  /**
   * @param {Job} suspect
   * @param {boolean} alone
   */
  #isReady(suspect, alone) {
    const isQuiet = this.#subscription.drained && [...this.#jobs.values()].every((job) => job === suspect);
    return this.#freeTickets.length > 0 && (isQuiet || !alone);
  }

  #startHandlers() {
    if (this.#sharedSlots) {
      return this.#sharedSlots.fill();
    }
    while (this.#startable.length > 0 && this.#freeTickets.length > 0 && !this.#holdsBack) {
      this.#startFirst();
    }
  }

  /** A shared slot is free. Returns whether a job has taken it. */
  #startNext() {
    const free = this.#freeTickets.length;
    this.#isolation.advance();
    while (this.#startable.length > 0 && this.#freeTickets.length === free && !this.#holdsBack) {
      this.#startFirst();
    }
    return this.#freeTickets.length < free;
  }

  #startFirst() {
    const job = /** @type {Job} */ (this.#startable.shift());
    if (job.state === "waiting" && job.expiresAt - performance.now() < job.lease * this.#policy.minLifeShare) {
      this.#release(job);
    } else {
      this.#start(job);
    }
  }

  /**
   * The handlers of other queues have the slots, perhaps for hours.
   * @param {number} now
   */
  #releaseStarved(now) {
    const suspect = this.#isolation.awaitsSlot;
    if (this.#startable.length > 0 || suspect) {
      this.#starvedSince = Math.min(this.#starvedSince, now);
    }
    const since = now - patience(now - this.#starvedSince);
    if (suspect && Math.max(suspect.arrivedAt, this.#starvedSince) <= since) {
      this.#release(suspect);
    }
    while (this.#startable.length > 0 && Math.max(this.#startable[0].arrivedAt, this.#starvedSince) <= since) {
      const job = /** @type {Job} */ (this.#startable.shift());
      if (job.state === "waiting") {
        this.#release(job);
      }
    }
  }

  /** @param {string} group It is being paused. The rest of a run goes back with its first message. */
  releaseGroup(group) {
    for (const job of this.#jobs.values()) {
      if (job.message.group === group && !job.following && this.#takeBack(job)) {
        this.#release(job);
      }
    }
  }

  /** @param {Job} job */
  #start(job) {
    const isPaused =
      this.#pausing.size > 0 && [...this.#pausing].some(({ message }) => message.group === job.message.group);
    if (job.state === "waiting" && (job.cancellation === "cancelled" || isPaused)) {
      this.#release(job);
    } else if (job.state === "waiting" && job.undecoded && this.#sharedSlots?.hasFree !== false) {
      job.state = "running";
      this.#starvedSince = Infinity;
      job.ticket = /** @type {number} */ (this.#freeTickets.pop());
      this.#executor.slots.offer(job.ticket);
      this.#executor.run(job.undecoded, job.ticket);
    }
  }

  /** @param {Job} job */
  #freeSlot(job) {
    this.#freeTickets.push(this.#executor.slots.nextTicket(job.ticket));
  }

  /**
   * Gives back a message that was not started, without counting its delivery.
   * @param {Job} job
   */
  #release(job) {
    this.#settle(job, { kind: SettleKind.RELEASE }, true);
  }

  /**
   * @param {Job} job
   * @param {Verdict} verdict
   */
  #settle(job, verdict, untouched = false, unstarted = untouched) {
    const { kind, delay, backoff, pauseGroup, reason, jobResult } = verdict;
    const { receipt, id } = job.message;
    /** @param {Outcome} outcome */
    const done = (outcome) => {
      if (outcome instanceof HoldfastError) {
        if (this.#shouldSettleAgain(job, outcome)) {
          after(SETTLE_RETRY, () => this.#settle(job, verdict, untouched, unstarted));
          return;
        }
        // The cluster does not take back a delivery that it has repeated after a lost connection.
        if (untouched && outcome.status === "StaleReceipt" && outcome.details.messageState === MessageState.LEASED) {
          return this.#settle(job, verdict, false, true);
        }
        if (!(isGone(outcome) && (unstarted || job.cancellation || isCancelled(outcome)))) {
          this.#executor.warn(`the outcome of message ${id} of ${this.#policy.queue} was not confirmed`, outcome);
        }
      } else if (outcome.fields.resultDropped && !this.#warnedOfResults) {
        this.#warnedOfResults = true;
        this.#executor.warn(`message ${id} was acked`, resultsDropped(this.#policy.queue));
      }
      this.#settled(job, outcome);
    };
    job.state = "settling";
    this.#stopFollowing(job);
    // A follower takes the place of its job, and an untouched release may need a second request.
    // A full disk can reject a failure for a long time.
    const needsNoSpace = kind === SettleKind.ACK || kind === SettleKind.RELEASE;
    const freesPlace = needsNoSpace && !job.follower && !untouched && !this.#isolation.probing;
    const maxFailures = kind === SettleKind.FAIL ? tries(this.#policy, job.message.tag) : undefined;
    const entry = { receipt, delay, reason, result: jobResult, pauseGroup, maxFailures };
    this.#settler.add({ kind, untouched, backoff, freesPlace, entry, done });
  }

  /**
   * A lease outlasts an outage of any length. On a full disk it does end, which counts the failure.
   * @param {Job} job
   * @param {HoldfastError} error
   */
  #shouldSettleAgain(job, { category, status }) {
    const hopeless = this.#graceIsOver || (status === "DiskLow" && performance.now() >= job.expiresAt);
    return ["retriable", "unknown"].includes(category) && !hopeless;
  }

  /**
   * @param {Job} job
   * @param {Outcome} outcome
   */
  #settled(job, outcome) {
    this.#drop(job);
    if (this.#pausing.delete(job)) {
      this.releaseGroup(job.message.group);
    }
    if (job.follower?.state !== "waiting") {
      return;
    }
    const { state, late } = outcome instanceof HoldfastError ? { state: undefined, late: false } : outcome.fields;
    if (state === MessageState.DELETED && !late) {
      this.#admit(job.follower);
    } else if (state === MessageState.READY || state === MessageState.SCHEDULED) {
      this.#forgetRun(job.follower);
    } else {
      this.#release(job.follower);
    }
  }

  /**
   * The cluster has taken back this message and those that follow it.
   * @param {Job | undefined} first
   */
  #forgetRun(first) {
    for (let job = first; job?.state === "waiting"; job = job.follower) {
      this.#drop(job);
    }
  }

  /** @param {Job} job */
  #drop(job) {
    job.state = "ended";
    this.#jobs.delete(job.message.receipt);
    this.#stopFollowing(job);
    this.#isolation.ended(job);
  }

  #watch() {
    // V8 links each outgrown table of a Map to the next. Once one of them is in the old generation, all later ones and
    // their jobs survive until a full collection. A new Map breaks that chain.
    this.#jobs = new Map(this.#jobs);
    const now = performance.now();
    for (const job of this.#jobs.values()) {
      if (job.state === "running") {
        this.#watchHandler(job, now);
      }
      if (job.state === "running" || job.state === "waiting") {
        this.#watchLease(job, now);
      }
    }
    if (this.#sharedSlots?.hasFree === false && (!this.#holdsBack || this.#isolation.awaitsSlot)) {
      this.#releaseStarved(now);
    }
    const blocked = this.#overdue.blocksEventLoop(now);
    if (blocked && !this.#blocked) {
      this.#executor.blocked();
    }
    this.#blocked = blocked;
    if (this.#overdue.abandoned(now) >= this.#policy.concurrency) {
      this.stop("abandoned");
    }
    this.#advance();
  }

  /**
   * @param {Job} job
   * @param {number} now
   */
  #watchHandler(job, now) {
    const { receipt } = job.message;
    const progress = this.#executor.slots.progress(job.ticket);
    if (progress === Progress.SUCCEEDED) {
      this.returned(receipt, { kind: SettleKind.ACK }); // A later handler may hold up the notice.
    } else if (progress === Progress.RUNNING && job.giveUpAt === Infinity) {
      job.giveUpAt = now + timeLimit(this.#policy, job.message.tag);
      job.undecoded = undefined;
    } else if (now >= job.giveUpAt && job.cancellation !== "stopping") {
      const lost = job.cancellation === "lost" && !job.renewable;
      const isExcused = now < job.waitsUntil || !this.#dispatcher.finder.leader;
      job.cancellation = isExcused ? "gaveUpWaiting" : "gaveUp";
      this.#freeSlot(job);
      this.#overdue.add(receipt, now);
      this.#executor.cancel(receipt, job.cancellation);
      if (lost) {
        this.#drop(job);
        if (job.follower?.state === "waiting") {
          this.#release(job.follower);
        }
      } else {
        const reason = overdueReason(this.#policy, job.message.tag);
        this.#settle(job, isExcused ? EXCUSED : { kind: SettleKind.FAIL, reason });
      }
    }
  }

  /**
   * Leases are renewed by receipt: a heartbeat would also keep alive deliveries that never arrived.
   * @param {Job} job
   * @param {number} now
   */
  #watchLease(job, now) {
    const dueShare = this.#policy.intervalShare + this.#policy.minLifeShare;
    const isDue = job.renewable && job.expiresAt - now <= job.lease * dueShare;
    const isEarly = job.unverified || (job.unsentProgress !== undefined && now >= job.nextProgressAt);
    if (job.cancellation === "cancelled") {
      return;
    }
    if (now >= job.expiresAt && !job.renewable) {
      return this.#lose(job);
    }
    // A new leader prolongs leases. After that time another worker may have the job, but the renewals go on.
    if (now >= job.expiresAt + Limit.GRACE_MS && !this.#takeBack(job)) {
      this.#cancelForLease(job);
    }
    if (!job.renewing && (isDue || (isEarly && (job.renewable || job.cancellation !== "lost")))) {
      this.#renew(job);
    }
  }

  #verifyLeases() {
    for (const job of this.#jobs.values()) {
      if (job.state === "running" || job.state === "waiting") {
        job.unverified = true;
        this.#watchLease(job, performance.now());
      }
    }
  }

  /**
   * @param {Job} job
   * @param {number} [isolation]
   * @param {() => void} [afterwards]
   */
  #renew(job, isolation, afterwards) {
    /** @param {Outcome} outcome */
    const done = (outcome) => {
      if (outcome instanceof HoldfastError && outcome.category !== "client") {
        job.unsentProgress ??= entry.progress;
      }
      this.#renewed(job, outcome, entry.delay - job.lease);
      afterwards?.();
    };
    const entry = { receipt: job.message.receipt, delay: job.lease + job.extraLease, progress: job.unsentProgress };
    if (entry.progress !== undefined) {
      job.unsentProgress = undefined;
      job.nextProgressAt = performance.now() + PROGRESS_INTERVAL;
    }
    job.renewing = true;
    job.unverified = false;
    this.#settler.add({ kind: SettleKind.EXTEND, untouched: false, isolation, entry, done });
  }

  /**
   * @param {Job} job
   * @param {Outcome} outcome
   * @param {number} extraLease
   */
  #renewed(job, outcome, extraLease) {
    job.renewing = false;
    if (!(outcome instanceof HoldfastError)) {
      job.expiresAt = outcome.fields.nextVisibleAt - outcome.clockOffset - (outcome.fields.capped ? 0 : extraLease);
      job.renewable &&= !outcome.fields.capped;
    } else if (isCancelled(outcome)) {
      this.#revoke(job);
    } else if (isGone(outcome)) {
      this.#lose(job);
    } else if (job.state === "waiting" || job.state === "running") {
      job.renewable &&= outcome.category !== "client";
      if (outcome.status !== "LeaseCapReached") {
        this.#executor.warn(`cannot renew the lease of message ${job.message.id} of ${this.#policy.queue}`, outcome);
      }
    }
  }

  /** @param {Job} job */
  #lose(job) {
    if (this.#takeBack(job)) {
      this.#forgetRun(job);
    } else {
      job.renewable = false;
      this.#cancelForLease(job);
    }
  }

  /** @param {Job} job */
  #cancelForLease(job) {
    if (job.state === "running" && !job.cancellation) {
      job.cancellation = "lost";
      this.#executor.cancel(job.message.receipt, "lost");
    }
  }

  /** @param {Set<string>} ids */
  #cancelled(ids) {
    for (const job of this.#jobs.values()) {
      if (ids.has(job.message.id)) {
        this.#revoke(job);
      }
    }
  }

  /**
   * The job was cancelled. One that waits stays until its turn, because the rest of its run is still leased.
   * @param {Job} job
   */
  #revoke(job) {
    if (this.#takeBack(job)) {
      job.cancellation = "cancelled";
    } else if (job.state === "running" && !job.cancellation) {
      job.cancellation = "cancelled";
      this.#executor.cancel(job.message.receipt, "cancelled");
    }
  }

  #cancelAll() {
    this.#graceIsOver = true;
    for (const job of this.#inState("running")) {
      job.cancellation ??= "stopping";
      this.#executor.cancel(job.message.receipt, "stopping");
    }
    this.#stopTimer = after(AFTER_CANCEL, () => {
      for (const job of this.#inState("running")) {
        // The handler may run until the process ends, so the job returns no earlier than its lease would end.
        const delay = Math.max(job.expiresAt - performance.now(), 0);
        this.#settle(job, { kind: SettleKind.RELEASE, delay, backoff: true });
      }
      this.#advance();
    });
  }

  /** @param {Job["state"]} state */
  #inState(state) {
    return [...this.#jobs.values()].filter((job) => job.state === state);
  }
}

exports.Consumer = Consumer;
