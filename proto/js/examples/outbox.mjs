// Send a message if and only if a database transaction commits.
//
// The transaction writes the message into an outbox table. A relay sends the rows and then deletes them. If it crashes
// between the two steps it sends them again, and the queue drops the copies because the row id is the dedup id.

import { Client, HoldfastError } from "holdfast-client";

// These stand for two tables of your database. A row id must never be used again, or its message would be dropped.
const users = new Set();
const outbox = new Map();
let lastRowId = 0;

const welcome = new Client().queue("welcome");

/** @param {string} name */
function signUp(name) {
  // In one transaction:
  users.add(name);
  outbox.set(++lastRowId, `Welcome, ${name}`);
}

async function relay({ crash = false } = {}) {
  const rows = [...outbox].slice(0, 256);
  const results = await welcome.sendBatch(rows.map(([row, body]) => ({ body, dedupId: `outbox-${row}` })));
  if (crash) {
    return;
  }
  for (const [index, [row]] of rows.entries()) {
    if (results[index] instanceof HoldfastError) {
      console.log(`row ${row} stays in the outbox: ${results[index]}`);
    } else {
      outbox.delete(row);
    }
  }
}

await welcome.ensure({ dedupWindow: "1d" }); // longer than the relay can be down
signUp("ann");
signUp("bob");
await relay({ crash: true });
await relay();
console.log(`${(await welcome.stats()).ready} messages are ready`);
