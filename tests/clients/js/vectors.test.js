// The generated tables and the codec against frames that the C encoder wrote.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as exported from "holdfast-client";
import { Packr } from "msgpackr";
import { errorRecord, Op } from "./node_modules/holdfast-client/generated/spec.js";
import { decode } from "./node_modules/holdfast-client/src/codec.js";
import { rejection } from "./node_modules/holdfast-client/src/core/call.js";
import { encodeFrame } from "./node_modules/holdfast-client/src/core/frames.js";
import { Reader } from "./node_modules/holdfast-client/src/reader.js";

// JSON.parse would round the long integers.
const vectors = readFileSync(`${process.env.HOLDFAST_SOURCE}/proto/spec/vectors.jsonl`, "utf8")
  .trim()
  .split("\n")
  .map((line) => JSON.parse(line.replace(/: ?(-?\d{16,})/g, ':"$1"')));

const holdfast = { ...exported };
const bytes = (hex) => Buffer.from(hex, "hex");
const msgpack = new Packr({ mapsAsObjects: false, useRecords: false, int64AsType: "auto" });
const unpack = (hex) => msgpack.unpack(bytes(hex));

/** Decodes the fields of a reply, which follow its id, status and stamp. */
function decodeReply(table, hex) {
  const reader = new Reader(bytes(hex));
  for (let left = reader.array(); left > 1; left--) {
    reader.skip();
  }
  return decode(table, reader);
}

/** A vector's `fields` as the names and values that users see. */
function userValues(table, fields) {
  const pairs = Object.entries(fields).map(([key, value]) => {
    const name = key.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    return [name, userValue(table[name], value)];
  });
  return Object.fromEntries(pairs);
}

function userValue({ type, record }, value) {
  switch (type) {
    case "maps":
      return value.map((item) => userValues(record, item));
    case "fields":
      return userValues(record, value);
    case "time":
      return new Date(Number(value));
    case "text":
      return bytes(value).toString();
    case "bytes":
      return bytes(value);
    case "map":
      return Object.fromEntries(unpack(value));
    case "texts":
      return Array.isArray(value) ? value.map((item) => bytes(item).toString()) : unpack(value);
    case "hex":
    case "bool":
      return value;
    default:
      return Number.isSafeInteger(Number(value)) ? Number(value) : BigInt(value);
  }
}

function assertHas(actual, expected, path) {
  if (Array.isArray(expected) || expected?.constructor === Object) {
    assert.equal(actual.length, expected.length, path);
    for (const [name, value] of Object.entries(expected)) {
      assertHas(actual[name], value, `${path}.${name}`);
    }
  } else {
    assert.deepEqual(actual, expected, path);
  }
}

function select(chosen) {
  const selected = vectors.filter(chosen);
  assert.ok(selected.length > 30);
  return selected;
}

test("requests", () => {
  for (const vector of select(({ kind }) => kind === "request")) {
    const op = Op[vector.op];
    const id = userValue({ type: "uint" }, vector.id);
    const frame = Buffer.concat(encodeFrame(id, { op, fields: userValues(op.request, vector.fields) }));
    assert.equal(frame.readUInt32BE(), frame.length - 4);
    // Compared after decoding, because msgpackr writes a long integer as signed, and the C encoder as unsigned.
    assert.deepEqual(msgpack.unpack(frame.subarray(4)), unpack(vector.encoded ?? vector.bytes), vector.op);
  }
});

test("replies", () => {
  for (const vector of select(({ kind, status }) => kind === "reply" && status === "OK")) {
    const { reply } = Op[vector.op];
    assertHas(decodeReply(reply, vector.bytes), userValues(reply, vector.fields), vector.op);
  }
});

test("the reader agrees with msgpackr on each form of a value, and rejects one that is cut short", () => {
  const integers = ["00", "7f", "e0", "ff", "ccff", "cdffff", "ceffffffff", "d080", "d07f", "d18000", "d280000000"];
  const longs = [0n, 2n ** 32n, 2n ** 53n - 1n, 2n ** 53n, 2n ** 53n + 1n, 2n ** 63n]
    .flatMap((long) => [long, -long])
    .map((long) => BigInt.asUintN(64, long).toString(16).padStart(16, "0"))
    .flatMap((digits) => [`cf${digits}`, `d3${digits}`]);
  const scalars = ["c0", "c2", "c3", "ca3fc00000", "cbc00921fb54442d18", ...integers, ...longs];
  const strings = ["a2", "d902", "da0002", "db00000002", "c402", "c50002", "c600000002"].map((head) => `${head}c3a9`);
  const containers = ["92", "dc0002", "dd00000002", "81", "de0001", "df00000001"].map((head) => `${head}a1619180`);
  for (const hex of [...scalars, ...strings, ...containers, "a0", "c400", "90", "80"]) {
    const reader = new Reader(bytes(`${hex}${hex}2a`));
    assert.deepEqual([reader.value(), reader.undecoded(), reader.value()], [unpack(hex), bytes(hex), 42], hex);
    for (let size = 0; size < hex.length; size += 2) {
      assert.throws(() => new Reader(bytes(hex.slice(0, size))).value(), RangeError, hex);
      assert.throws(() => new Reader(bytes(hex.slice(0, size))).skip(), RangeError, hex);
    }
  }
});

test("a reply may have unknown fields and nils, and records share no default", () => {
  const { reply } = Op.RECEIVE;
  const { messages } = reply;
  const message = new Map([
    [65535, [new Map([["nested", [1, "two"]]])]],
    [messages.record.keys.number, null],
    [messages.record.tag.number, "tag"],
  ]);
  const packed = msgpack.pack(new Map([[messages.number, [message, message]]]));
  const [first, second] = decode(reply, new Reader(packed)).messages;
  assert.deepEqual([first.tag, first.keys, first.attributes, first.sentAt], ["tag", [], {}, undefined]);
  assert.deepEqual(second, first);
  assert.ok(first.keys !== second.keys && first.attributes !== second.attributes);
});

test("errors", () => {
  for (const vector of select(({ kind, status }) => kind === "reply" && status !== "OK")) {
    const [, status] = unpack(vector.bytes);
    const error = rejection(status, decodeReply(errorRecord, vector.bytes));
    assert.ok(error instanceof holdfast[vector.status] && error.name === vector.status, vector.status);
    assertHas(error.details, userValues(errorRecord, vector.fields), vector.status);
  }
});
