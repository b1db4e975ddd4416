// Starts the thread that all workers of a client share, and routes its reports.

"use strict";

const { startThread } = require("#platform");
const { Closed, Internal, InvalidArgument } = require("../generated/errors.js");
const { openChannel } = require("./channel.js");
const { redirected } = require("./redirect.js");
const { describe } = require("./values.js");

/** @import { Command, Report } from "./channel.js" */
/** @typedef {{ receive(report: Report): void, stop(): Promise<void> }} Member */

const BUNDLED =
  "a worker starts a thread from a file of holdfast-client, which a bundle does not have: " +
  "mark the package as external, as with esbuild's --external:holdfast-client or Next.js's serverExternalPackages";
/** The codes of the errors with which a bundle fails to start the thread. */
const NO_THREAD_FILE = ["ERR_INVALID_URL", "ERR_MODULE_NOT_FOUND", "MODULE_NOT_FOUND"];

/** @param {any} cause */
function threadError(cause) {
  if (cause?.name === "DataCloneError") {
    return new InvalidArgument("a worker needs tls options without functions or a secureContext", { cause });
  }
  // Next.js copies the thread's first file, but not the package's other files that it requires.
  const lacksOwnFile = !cause?.requireStack?.length || /^Cannot find module '[.#]/.test(cause.message);
  const bundled = NO_THREAD_FILE.includes(cause?.code) && lacksOwnFile;
  return new Internal(bundled ? BUNDLED : `the lease thread failed: ${describe(cause)}`, { cause });
}

class LeaseThread {
  /** @type {{ thread: import("node:worker_threads").Worker, send: LeaseThread["send"] } | undefined} */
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
   * @param {SharedArrayBuffer} slots
   * @param {Member} member
   */
  add(policy, slots, member) {
    if (this.#closed) {
      throw new Closed("the client is closed");
    }
    this.#running ??= this.#start();
    this.#running.thread.ref();
    const worker = ++this.#lastId;
    this.#workers.set(worker, member);
    this.send({ worker, type: "start", policy, slots });
    return worker;
  }

  /**
   * @param {Command} command
   * @param {import("./channel.js").Urgency} [urgency]
   * @returns {void}
   */
  send(command, urgency) {
    this.#running?.send(command, urgency);
  }

  /** @param {string} address */
  redirect(address) {
    this.#settings = redirected(this.#settings, address);
    this.send({ type: "redirect", settings: this.#settings });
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
      throw threadError(cause);
    }
    thread.on("error", (cause) => {
      this.#running = undefined;
      const { code, message } = threadError(cause);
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

exports.LeaseThread = LeaseThread;
