// What the client needs from outside its package. Modules require this as "#platform", so that a bundler can take
// platform.mjs instead.

"use strict";

const { join } = require("node:path");
const { Worker } = require("node:worker_threads");

module.exports = {
  asyncHooks: require("node:async_hooks"),
  crypto: require("node:crypto"),
  dns: require("node:dns"),
  fs: require("node:fs"),
  msgpackr: require("msgpackr"),
  net: require("node:net"),
  os: require("node:os"),
  path: require("node:path"),
  tls: require("node:tls"),
  types: require("node:util").types,
  util: require("node:util"),
  /** @param {import("node:worker_threads").WorkerOptions} options */
  startThread: (options) => new Worker(join(__dirname, "thread-main.js"), options),
};
