// The queues of kinds, which are created when they are needed.

"use strict";

/** Marks the job of a kind, so that a transaction creates its queue. */
const OF_A_KIND = Symbol("holdfast.kind");
const HISTORY = 24 * 3600 * 1000;

/**
 * Creates the missing queues with a history, so that statuses and results work. The others stay as they are.
 * @param {(request: any) => Promise<unknown>} queueCreate
 * @param {string[]} queues
 */
async function createForKinds(queueCreate, queues) {
  for (const queue of new Set(queues)) {
    await queueCreate({ queue, attributes: { keep_finished: HISTORY }, ensure: true, reserve: true });
  }
}

exports.OF_A_KIND = OF_A_KIND;
exports.createForKinds = createForKinds;
