// Starts the thread that all workers of a client share, and routes its reports.

"use strict";

const { startThread } = require("#platform");
const { Closed, Internal, InvalidArgument } = require("../generated/errors.js");
const { openChannel } = require("./channel.js");
const { describe } = require("./values.js");

/** @import { Command, Report } from "./channel.js" */
/** @typedef {{ receive(report: Report): void, stop(): Promise<void> }} Member */

class LeaseThread {
  /** @type {{ thread: import("node:worker_threads").Worker, send: (command: Command) => void } | undefined} */
  #running;
  /** @type {Map<number, Member>} */
  #workers = new Map();
  #lastId = 0;
  #closed = false;
  #settings;

  /** @param {import("./settings.js").Settings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /**
   * Starts a worker, and returns its id. The thread keeps the process alive while it has any.
   * @param {import("./policy.js").Policy} policy
   * @param {Member} member
   */
  add(policy, member) {
    if (this.#closed) {
      throw new Closed("the client is closed");
    }
    this.#running ??= this.#start();
    this.#running.thread.ref();
    const worker = ++this.#lastId;
    this.#workers.set(worker, member);
    this.send({ worker, type: "start", policy });
    return worker;
  }

  /** @param {Command} command */
  send(command) {
    this.#running?.send(command);
  }

  async close() {
    this.#closed = true;
    await Promise.all([...this.#workers.values()].map((worker) => worker.stop()));
    await this.#running?.thread.terminate();
  }

  #start() {
    let thread;
    try {
      // The program's own flags, such as --input-type and --import, do not suit this thread.
      thread = startThread({ workerData: this.#settings, execArgv: [] });
    } catch (cause) {
      if (/** @type {Error} */ (cause).name === "DataCloneError") {
        throw new InvalidArgument("a worker needs tls options without functions or a secureContext", { cause });
      }
      throw cause;
    }
    thread.on("error", (cause) => {
      this.#running = undefined;
      const { code, message } = new Internal(`the lease thread failed: ${describe(cause)}`);
      for (const worker of this.#workers.keys()) {
        this.#route({ worker, type: "ended", error: { code, details: { message } } });
      }
    });
    return { thread, send: openChannel(thread, (/** @type {Report} */ report) => this.#route(report)) };
  }

  /** @param {Report} report */
  #route(report) {
    this.#workers.get(report.worker)?.receive(report);
    if (report.type === "ended" && this.#workers.delete(report.worker) && this.#workers.size === 0 && !this.#closed) {
      this.#running?.thread.unref();
    }
  }
}

module.exports = { LeaseThread };
