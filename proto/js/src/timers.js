// The timers and the clock, as they were when the client was loaded. A test may replace the global ones with fakes,
// while the client talks to a real node.

"use strict";

const { setTimeout, clearTimeout, setImmediate, queueMicrotask } = globalThis;
const { nextTick } = process;

module.exports = {
  setTimeout,
  clearTimeout,
  setImmediate,
  queueMicrotask,
  nextTick,
  performance: { now: performance.now.bind(performance) },
};
