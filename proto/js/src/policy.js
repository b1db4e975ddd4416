"use strict";

const { Limit } = require("../generated/spec.js");
const { invalid, milliseconds, rejectUnknown } = require("./values.js");

/**
 * @typedef {ReturnType<typeof resolvePolicy>} Policy
 * @typedef {object} KnownKinds What a handler of kinds has declared. Its worker takes no other tags.
 * @property {Map<string, { tries?: number, timeLimit?: number }>} limits By tag.
 * @property {string} [sharedSlots] The workers with the same value share their slots.
 */

/** @type {WeakMap<object, KnownKinds>} By handler. */
const knownKinds = new WeakMap();

const MIN_RUN = 16;

/**
 * Validates the options of a worker.
 * @param {string} queue
 * @param {Omit<import("../types/index.js").WorkOptions, "onError">} options
 * @param {KnownKinds} [kinds]
 */
function resolvePolicy(queue, options, kinds) {
  const { concurrency = 1, ahead = 0, filter, isolateSuspects = true, ...times } = options;
  const { grace = "20s", giveUpAfter = "12h", ...leaseOptions } = times;
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > Limit.CREDIT) {
    throw invalid("concurrency", `an integer from 1 to ${Limit.CREDIT}`, concurrency);
  }
  if (!Number.isInteger(ahead) || ahead < 0 || concurrency + ahead > Limit.CREDIT) {
    throw invalid("ahead", `an integer from 0 to ${Limit.CREDIT - concurrency}`, ahead);
  }
  if (filter !== undefined && typeof filter !== "string") {
    throw invalid("filter", "a string", filter);
  }
  if (typeof isolateSuspects !== "boolean") {
    throw invalid("isolateSuspects", "a boolean", isolateSuspects);
  }
  const limit = milliseconds(giveUpAfter, "giveUpAfter");
  if (limit <= 0) {
    throw invalid("giveUpAfter", "at least 1 millisecond", giveUpAfter);
  }
  return {
    queue,
    filter: kinds ? [...kinds.limits.keys()].join("||") : filter,
    kinds,
    concurrency,
    ahead,
    isolate: isolateSuspects || undefined,
    maxRun: Math.min(Limit.BATCH, Math.max(MIN_RUN, 1 + ahead)),
    grace: milliseconds(grace, "grace"),
    giveUpAfter: limit,
    ...resolveLease(leaseOptions),
  };
}

/**
 * The result has shares of the lease, because the queue may grant a shorter one.
 * @param {Pick<import("../types/index.js").WorkOptions, "lease" | "interval" | "minLife">} options
 */
function resolveLease({ lease, interval, minLife, ...rest }) {
  rejectUnknown(rest);
  if (lease === undefined && interval === undefined && minLife === undefined) {
    return { lease, intervalShare: 1 / 3, minLifeShare: 1 / 6 };
  }
  if (lease === undefined) {
    throw invalid("lease", `set together with ${interval === undefined ? "minLife" : "interval"}`, lease);
  }
  const length = milliseconds(lease, "lease");
  const intervalShare = milliseconds(interval ?? length / 3, "interval") / length;
  const minLifeShare = milliseconds(minLife ?? length / 6, "minLife") / length;
  if (!(intervalShare > 0 && minLifeShare >= 0 && intervalShare + minLifeShare < 1)) {
    throw invalid("lease", "longer than a positive interval plus minLife", lease);
  }
  return { lease: length, intervalShare, minLifeShare };
}

/**
 * @param {Policy} policy
 * @param {string} [tag]
 */
const timeLimit = (policy, tag = "") => policy.kinds?.limits.get(tag)?.timeLimit ?? policy.giveUpAfter;

/**
 * @param {Policy} policy
 * @param {string} [tag]
 */
const tries = (policy, tag = "") => policy.kinds?.limits.get(tag)?.tries;

/**
 * @param {Policy} policy
 * @param {import("./codec.js").Fields} message
 */
const isLastTry = (policy, { lastTry, failures, tag }) => lastTry || failures + 1 >= (tries(policy, tag) ?? Infinity);

/**
 * @param {Policy} policy
 * @param {string} [tag]
 */
function overdueReason(policy, tag) {
  const limit = timeLimit(policy, tag);
  const name = policy.kinds?.limits.get(tag ?? "")?.timeLimit ? "the time limit of its kind" : "give_up_after";
  return `the handler exceeded ${name} (${limit % 1000 === 0 ? `${limit / 1000}s` : `${limit}ms`})`;
}

exports.isLastTry = isLastTry;
exports.knownKinds = knownKinds;
exports.overdueReason = overdueReason;
exports.resolvePolicy = resolvePolicy;
exports.timeLimit = timeLimit;
exports.tries = tries;
