// Cancel each order that is not paid in time. Stop the program with Ctrl-C.

import { Client, InFlight, MessageNotFound, serve, UnknownOutcome } from "holdfast-client";

const client = new Client();
/** @type {import("holdfast-client").Queue<{ order: string }>} */
const timeouts = client.queue("order-timeouts");
const orders = new Map(); // stands for your database

/** @param {string} order */
async function place(order) {
  orders.set(order, "open");
  await timeouts.sendJson({ order }, { delay: "30m", key: order });
}

/** @param {string} order */
async function pay(order) {
  if (orders.get(order) === "cancelled") {
    return console.log(`${order} was paid too late`);
  }
  orders.set(order, "paid");
  try {
    await timeouts.cancel({ key: order, includeReady: true });
  } catch (error) {
    // After these the timeout may fire, and its handler sees that the order is paid.
    if (!(error instanceof MessageNotFound || error instanceof InFlight || error instanceof UnknownOutcome)) {
      throw error;
    }
  }
}

await timeouts.ensure();
await place("order-1");
await place("order-2");
await pay("order-1");
await timeouts.reschedule({ key: "order-2", delay: "1s" }); // so that you need not wait for half an hour

const worker = timeouts.work((message) => {
  const { order } = message.json();
  if (orders.get(order) === "open") {
    orders.set(order, "cancelled");
    console.log(`${order} was not paid in time`);
  }
});
await serve([worker]);
