// What the tests share.

import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { startServer } from "holdfast-client/testing";

const PATIENCE = 1000 * (process.env.HOLDFAST_PATIENCE ?? 120);

/** A test with a new node and an empty queue "q". */
export function scenario(name, attributes, body) {
  test(name, { timeout: PATIENCE }, async (t) => {
    const server = await startServer();
    t.after(() => server.close());
    const queue = server.client.queue("q");
    await queue.create(attributes);
    await body(queue, server);
  });
}

export async function until(condition) {
  const deadline = performance.now() + PATIENCE;
  while (!(await condition())) {
    if (performance.now() > deadline) {
      throw new Error(`timed out waiting for ${condition}`);
    }
    await sleep(10);
  }
}
