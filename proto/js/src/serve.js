"use strict";

const { invalid, rejectUnknown } = require("./values.js");
const { Worker } = require("./worker.js");

const SIGNALS = ["SIGTERM", "SIGINT"];

/** @type {typeof import("../types/index.js").serve} */
async function serve(workers, { signal, ...rest } = {}) {
  if (!Array.isArray(workers) || !workers.every((worker) => worker instanceof Worker)) {
    throw invalid("workers", "an array of what queue.work returns", workers);
  }
  const stop = () => {
    for (const name of SIGNALS) {
      process.off(name, stop); // A second signal ends the process.
    }
    signal?.removeEventListener("abort", stop);
    return Promise.all(workers.map((worker) => worker.stop()));
  };
  try {
    rejectUnknown(rest);
    for (const name of SIGNALS) {
      process.on(name, stop);
    }
    signal?.addEventListener("abort", stop);
    if (signal?.aborted) {
      stop();
    }
    await Promise.all(workers.map((worker) => worker.done));
  } finally {
    await stop();
  }
}

module.exports = { serve };
