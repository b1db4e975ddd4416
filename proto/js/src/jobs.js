// What became of a job: its status, the wait for its end, and the list of finished jobs.

"use strict";

const { AttemptOutcome, JobState } = require("../generated/enums.js");
const { NoLeader, Timeout } = require("../generated/errors.js");
const { Limit, Op } = require("../generated/spec.js");
const { checkTarget } = require("./modify.js");
const { performance } = require("./timers.js");
const { choose, milliseconds, wordFor } = require("./values.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */
/** @import { Engine } from "./core/engine.js" */

const LONG_POLL = 30_000; // How long one request waits.
const UNFINISHED = ["waiting", "running", "retrying"];

/**
 * @param {Fields} job
 * @returns {api.JobStatus}
 */
function toStatus(job) {
  const attempts = job.attempts.map((/** @type {Fields} */ attempt) => {
    return { ...attempt, outcome: wordFor(AttemptOutcome, attempt.outcome) };
  });
  return /** @type {api.JobStatus} */ ({ ...job, state: wordFor(JobState, job.state), attempts });
}

/**
 * @param {Engine} engine
 * @param {string} queue
 * @param {api.Target & api.Abortable} target
 */
async function status(engine, queue, target) {
  checkTarget(target);
  const { signal, ...fields } = target;
  return toStatus((await engine.call({ op: Op.JOB_STATUS, fields: { ...fields, queue } }, signal)).fields.job);
}

/**
 * @param {Engine} engine
 * @param {string} queue
 * @param {api.Target & api.WaitOptions} options
 */
async function wait(engine, queue, options) {
  checkTarget(options);
  const { timeout, ...target } = options;
  const isEndless = timeout === undefined || timeout === Infinity;
  const deadline = isEndless ? Infinity : performance.now() + milliseconds(timeout, "timeout");
  let job = await status(engine, queue, target);
  const { id } = job; // The key may come to mean another job.
  while (UNFINISHED.includes(job.state) && performance.now() < deadline) {
    const fields = { queue, id, wait: Math.max(Math.min(deadline - performance.now(), LONG_POLL), 1) };
    try {
      job = toStatus((await engine.call({ op: Op.JOB_WAIT, fields }, target.signal)).fields.job);
    } catch (error) {
      if (!(error instanceof NoLeader || error instanceof Timeout) || performance.now() >= deadline) {
        throw error;
      }
    }
  }
  return job;
}

/**
 * @param {Engine} engine
 * @param {string} queue
 * @param {api.FinishedOptions} options
 */
async function finished(engine, queue, { state, limit = 100, signal, ...options }) {
  /** @type {Fields} */
  const fields = { ...options, queue, state: choose(JobState, "state", state) };
  /** @type {api.JobStatus[]} */
  const jobs = [];
  do {
    fields.limit = Math.min(limit - jobs.length, Limit.LIST);
    const page = (await engine.call({ op: Op.JOB_LIST, fields }, signal)).fields;
    jobs.push(...page.jobs.map(toStatus));
    fields.cursor = page.cursor;
  } while (fields.cursor.length > 0 && jobs.length < limit);
  return jobs;
}

exports.status = status;
exports.wait = wait;
exports.finished = finished;
