// Bundles: a final job that runs when all its parts have ended.

"use strict";

const { BundleOnDead, BundleState, JobState } = require("../generated/enums.js");
const { Op } = require("../generated/spec.js");
const { hooked, toEntry } = require("./outgoing.js");
const { handlersRoom } = require("./reserve.js");
const { choose, invalid, wordFor } = require("./values.js");

/** @import * as api from "../types/index.js" */
/** @import { Fields } from "./codec.js" */
/** @import { Engine } from "./core/engine.js" */

/** @param {Fields} info */
function toBundleStatus(info) {
  const words = { state: wordFor(BundleState, info.state), onDead: wordFor(BundleOnDead, info.onDead) };
  return /** @type {api.BundleStatus} */ ({ ...info, ...words, jobState: wordFor(JobState, info.jobState) });
}

/**
 * @param {api.Attributes} attributes
 * @returns {api.BundleCounts | undefined}
 */
function countsIn({ bundle, bundle_succeeded: succeeded, bundle_dead: dead, bundle_removed: removed }) {
  const hasCounts = typeof succeeded === "number" && typeof dead === "number" && typeof removed === "number";
  return typeof bundle === "string" && hasCounts ? { bundle, succeeded, dead, removed } : undefined;
}

/**
 * @template T
 * @implements {api.Bundle<T>}
 */
class Bundle {
  #engine;

  /**
   * @param {Engine} engine
   * @param {string} queue
   * @param {string} name
   */
  constructor(engine, queue, name) {
    if (typeof name !== "string") {
      throw invalid("bundle", "a string", name);
    }
    this.#engine = engine;
    this.queue = queue;
    this.name = name;
  }

  /** @type {api.Bundle<T>["open"]} */
  async open({ onDead, requireSuccess, ...options } = {}) {
    if (requireSuccess && onDead === "continue") {
      throw invalid("onDead", "absent with requireSuccess", onDead);
    }
    const rule = requireSuccess ? BundleOnDead.REQUIRE_SUCCESS : choose(BundleOnDead, "onDead", onDead);
    return !(await this.#call(Op.BUNDLE_OPEN, { ...options, onDead: rule, ...handlersRoom(Op.BUNDLE_OPEN) })).existed;
  }

  /** @type {api.Bundle<T>["close"]} */
  async close(message) {
    const finalJob = message === undefined ? undefined : toEntry(message);
    const close = () => this.#call(Op.BUNDLE_CLOSE, { finalJob, ...handlersRoom(Op.BUNDLE_CLOSE) });
    await (finalJob ? hooked(this.#engine, this.queue, [finalJob], close) : close());
  }

  async cancel() {
    await this.#call(Op.BUNDLE_CANCEL, {});
  }

  async release() {
    await this.#call(Op.BUNDLE_RELEASE, {});
  }

  async status() {
    return toBundleStatus((await this.#call(Op.BUNDLE_SHOW, { limit: 1 })).bundleInfo);
  }

  /** @type {api.Bundle<T>["parts"]} */
  async parts(options = {}) {
    return (await this.#call(Op.BUNDLE_SHOW, options)).parts;
  }

  /**
   * @param {import("./core/call.js").Operation} op
   * @param {Fields} fields
   */
  async #call(op, fields) {
    return (await this.#engine.call({ op, fields: { ...fields, queue: this.queue, bundle: this.name } })).fields;
  }
}

exports.Bundle = Bundle;
exports.countsIn = countsIn;
exports.toBundleStatus = toBundleStatus;
