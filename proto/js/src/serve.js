"use strict";

const { setTimeout } = require("./timers.js");
const { invalid, rejectUnknown } = require("./values.js");
const { Worker } = require("./worker.js");

const SIGNALS = ["SIGTERM", "SIGINT"];
// A supervisor may signal every process of a service, and a launcher such as npm then forwards a second copy.
const SAME_STOP = 1000;

/** @type {typeof import("../types/index.js").serve} */
async function serve(workers, { signal, ...rest } = {}) {
  if (!Array.isArray(workers) || !workers.every((worker) => worker instanceof Worker)) {
    throw invalid("workers", "an array of what queue.work returns", workers);
  }
  const stopListening = () => {
    for (const name of SIGNALS) {
      process.off(name, onSignal); // A later signal ends the process.
    }
  };
  let signalled = false;
  const onSignal = () => {
    signalled = true;
    stop();
  };
  const stop = () => {
    setTimeout(stopListening, SAME_STOP).unref();
    signal?.removeEventListener("abort", stop);
    return Promise.all(workers.map((worker) => worker.stop()));
  };
  try {
    rejectUnknown(rest);
    for (const name of SIGNALS) {
      process.on(name, onSignal);
    }
    signal?.addEventListener("abort", stop);
    if (signal?.aborted) {
      stop();
    }
    await Promise.all(workers.map((worker) => worker.done));
  } finally {
    await stop();
    if (!signalled) {
      stopListening();
    }
  }
}

exports.serve = serve;
