// Converts between objects with named fields and the protocol's maps, by the generated tables.

"use strict";

const { isDate, isUint8Array } = require("#platform").types;
const { Packr } = require("#platform").msgpackr;
const { InvalidArgument } = require("../generated/errors.js");
const { BLANK } = require("../generated/spec.js");
const { invalid, milliseconds } = require("./values.js");

/** @import { Reader } from "./reader.js" */
/**
 * @typedef {Record<string, any>} Fields
 * @typedef {{ number: number, type: string, record?: Table }} Member
 * @typedef {Record<string, Member> & { [BLANK]?: () => Fields }} Table
 * @typedef {object} Type
 * @property {string} expected
 * @property {(value: any) => boolean} accepts
 * @property {(value: any, name: string, record: Table) => unknown} [encode]
 * @property {(reader: Reader, record: Table) => unknown} [decode] Without it, the value stays as msgpack has it.
 */

const msgpack = new Packr({ useRecords: false });

/** @param {unknown} value */
const isText = (value) => typeof value === "string";
/** @param {unknown} value */
const isObject = (value) => Object.prototype.toString.call(value) === "[object Object]";
/** @param {unknown} value */
const isInteger = (value) =>
  typeof value === "bigint" ? value >= -(2n ** 63n) && value < 2n ** 64n : Number.isSafeInteger(value);
/**
 * msgpackr writes a number beyond 32 bits as a float.
 * @param {any} value
 */
const exact = (value) => (Number.isSafeInteger(value) && Math.abs(value) >= 2 ** 31 ? BigInt(value) : value);

/**
 * @param {Fields} values
 * @param {string} name
 */
function encodeMap(values, name) {
  const map = new Map();
  for (const key of Object.keys(values)) {
    const value = values[key];
    const plain = ["string", "number", "boolean"].includes(typeof value) || value === null || isInteger(value);
    if (plain || isUint8Array(value) || (Array.isArray(value) && value.every(isInteger))) {
      map.set(key, Array.isArray(value) ? value.map(exact) : exact(value));
    } else if (value !== undefined) {
      throw invalid(`${name}.${key}`, "a string, number, boolean, Uint8Array or null", value);
    }
  }
  return map;
}

/** @param {Reader} reader */
function decodeMap(reader) {
  /** @type {Fields} */
  const values = {};
  for (let left = reader.map(); left > 0; left--) {
    const name = reader.value();
    const value = reader.value();
    if (name in values) {
      // An assignment to an inherited name, such as __proto__, might not create a property.
      Object.defineProperty(values, name, { value, enumerable: true, writable: true, configurable: true });
    } else {
      values[name] = value;
    }
  }
  return values;
}

/**
 * @param {Reader} reader
 * @param {() => unknown} decodeItem
 */
function decodeList(reader, decodeItem) {
  const items = [];
  for (let left = reader.array(); left > 0; left--) {
    items.push(decodeItem());
  }
  return items;
}

/** @type {Type} */
const integer = { expected: "an integer", accepts: isInteger, encode: exact };

/** @type {Record<string, Type>} */
const TYPES = {
  uint: integer,
  int: integer,
  duration: { ...integer, accepts: () => true, encode: (value, name) => exact(milliseconds(value, name)) },
  time: {
    expected: "a valid Date",
    accepts: (value) => isDate(value) && !Number.isNaN(value.getTime()),
    encode: (value) => exact(value.getTime()),
    decode: (reader) => new Date(Number(reader.value())),
  },
  bool: { expected: "a boolean", accepts: (value) => typeof value === "boolean" },
  text: { expected: "a string", accepts: isText },
  bytes: { expected: "a Uint8Array", accepts: isUint8Array },
  hex: {
    expected: "a string of hex digits",
    // SQS shows an id with the hyphens of a UUID.
    accepts: (value) => isText(value) && /^(?:[0-9a-f]{2}-?)*$/i.test(value),
    encode: (value) => Buffer.from(value.replaceAll("-", ""), "hex"),
    decode: (reader) => reader.hex(),
  },
  texts: {
    expected: "an array of strings",
    accepts: (value) => Array.isArray(value) && value.every(isText),
  },
  map: {
    expected: "a plain object",
    accepts: isObject,
    encode: encodeMap,
    decode: decodeMap,
  },
  fields: {
    expected: "an object",
    accepts: isObject,
    encode: (value, _, record) => encode(record, value),
    decode: (reader, record) => decode(record, reader),
  },
  maps: {
    expected: "an array of objects",
    accepts: (value) => Array.isArray(value) && value.every(isObject),
    encode: (/** @type {Fields[]} */ items, _, record) => items.map((item) => encode(record, item)),
    decode: (reader, record) => decodeList(reader, () => decode(record, reader)),
  },
  undecoded: {
    expected: "an array of maps",
    accepts: Array.isArray,
    decode: (reader) => decodeList(reader, () => reader.undecoded()),
  },
};

/**
 * Checks names and types. The node checks bounds, and that required fields are present.
 * @param {Table} table
 * @param {Fields} fields
 */
function encode(table, fields) {
  /** @type {Map<number, unknown>} */
  const map = new Map();
  for (const name of Object.keys(fields)) {
    const value = fields[name];
    if (value === undefined || value === null) {
      continue;
    }
    if (!Object.hasOwn(table, name)) {
      throw new InvalidArgument(`unknown option: ${name}`, { details: { element: name } });
    }
    const member = table[name];
    const type = TYPES[member.type];
    if (!type.accepts(value)) {
      throw invalid(name, type.expected, value);
    }
    map.set(member.number, type.encode ? type.encode(value, name, /** @type {Table} */ (member.record)) : value);
  }
  return map;
}

/**
 * The members of a table, indexed by their numbers.
 * @param {Table} table
 */
function planDecoding(table) {
  const plan = [];
  for (const [name, { number, type, record }] of Object.entries(table)) {
    plan[number] = { name, record: /** @type {Table} */ (record), read: TYPES[type].decode };
  }
  return plan;
}

/** @type {WeakMap<Table, ReturnType<typeof planDecoding>>} */
const plans = new WeakMap();

/**
 * A record whose fields are all absent.
 * @param {Table} table That of a reply.
 */
const blank = (table) => /** @type {() => Fields} */ (table[BLANK])();

/**
 * @param {Table} table
 * @param {Reader} reader
 * @returns {Fields}
 */
function decode(table, reader) {
  let plan = plans.get(table);
  if (!plan) {
    plan = planDecoding(table);
    plans.set(table, plan);
  }
  const fields = blank(table);
  for (let left = reader.map(); left > 0; left--) {
    const member = plan[reader.value()];
    if (!member) {
      reader.skip();
    } else if (!reader.skipNil()) {
      fields[member.name] = member.read ? member.read(reader, member.record) : reader.value();
    }
  }
  return fields;
}

exports.msgpack = msgpack;
exports.isObject = isObject;
exports.encode = encode;
exports.blank = blank;
exports.decode = decode;
