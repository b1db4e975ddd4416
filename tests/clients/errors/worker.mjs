// The handler of this worker fails in the way that its job names. See test_names.py.
import assert from "node:assert/strict";
import axios from "axios";
import { Client, serve } from "holdfast-client";
import { z } from "zod";

const get = (status, number) => axios.get(`${process.env.SERVICE}/${status}/${number}`, { proxy: false });
const wrapped = (status) => (number) =>
  get(status, number).catch((cause) => {
    throw new Error("sync failed", { cause });
  });
const WAYS = {
  404: (number) => get(404, number),
  503: (number) => get(503, number),
  wrapped404: wrapped(404),
  wrapped503: wrapped(503),
  zod: (number) => z.object({ amount: z.number() }).parse({ amount: number }),
  missing: (number) => z.object({ email: z.string() }).parse({ amount: number }),
  assertion: (number) => assert.equal(Number(number), 0),
  unpaid: (number) => assert.deepEqual({ paid: Number(number) }, { paid: 0 }),
  unsent: (number) => assert.deepEqual({ sent: Number(number) }, { sent: 0 }),
  aggregate: (number) => Promise.any([get(401, number)]),
};

const worker = new Client().queue(process.argv[2]).work((message) => {
  const [way, number] = message.text().split(" ");
  return WAYS[way](number);
});
await serve([worker]);
