// What the Node.js load programs share. ../README.md describes their arguments and output.

import { createInterface } from "node:readline";

export const [mode, queueName] = process.argv.slice(2);
export const [total, concurrency] = process.argv.slice(4).map(Number);
export const job = "x".repeat(100);
export const counts = { sent: 0, handled: 0 };

export async function count() {
  counts.handled++;
}

createInterface(process.stdin)
  .on("line", () => console.log(String(counts.handled)))
  .on("close", () => process.exit(0));
