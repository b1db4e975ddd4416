// platform.js for bundlers. A bundle that is an ES module cannot `require` what it does not contain.

import { Worker } from "node:worker_threads";

export { default as asyncHooks } from "node:async_hooks";
export { default as crypto } from "node:crypto";
export { default as dns } from "node:dns";
export { default as fs } from "node:fs";
export { default as net } from "node:net";
export { default as os } from "node:os";
export { default as path } from "node:path";
export { default as tls } from "node:tls";
export { default as util, types } from "node:util";
export * as msgpackr from "msgpackr";

/** @param {import("node:worker_threads").WorkerOptions} options */
export const startThread = (options) => new Worker(new URL("./thread-main.js", import.meta.url), options);
