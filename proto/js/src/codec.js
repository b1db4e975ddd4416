// Converts between objects with named fields and the protocol's maps, by the generated tables.

"use strict";

const { isDate, isUint8Array } = require("#platform").types;
const { Packr } = require("#platform").msgpackr;
const { InvalidArgument } = require("../generated/errors.js");
const { invalid, milliseconds } = require("./values.js");

/**
 * @typedef {Record<string, any>} Fields
 * @typedef {{ number: number, type: string, staysAbsent?: boolean, record?: Table }} Member
 * @typedef {Record<string, Member>} Table
 * @typedef {object} Type
 * @property {string} expected
 * @property {(value: any) => boolean} accepts
 * @property {(value: any, name: string, record: Table) => unknown} [encode]
 * @property {(value: any, record: Table) => unknown} [decode]
 * @property {() => unknown} [zero] The value of a field that a reply leaves out.
 */

const msgpack = new Packr({
  mapsAsObjects: false,
  useRecords: false,
  int64AsType: /** @type {any} */ ("auto"), // msgpackr's types lack this value
});

/**
 * Copies bytes, so that a small body does not keep its whole frame in memory.
 * @param {unknown} value
 */
const detach = (value) => (isUint8Array(value) ? Buffer.from(value) : value);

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
  for (const [key, value] of Object.entries(values)) {
    const plain = ["string", "number", "boolean"].includes(typeof value) || value === null || isInteger(value);
    if (plain || isUint8Array(value) || (Array.isArray(value) && value.every(isInteger))) {
      map.set(key, Array.isArray(value) ? value.map(exact) : exact(value));
    } else if (value !== undefined) {
      throw invalid(`${name}.${key}`, "a string, number, boolean, Uint8Array or null", value);
    }
  }
  return map;
}

/** @type {Type} */
const integer = { expected: "an integer", accepts: isInteger, encode: exact, zero: () => 0 };

/** @type {Record<string, Type>} */
const TYPES = {
  uint: integer,
  int: integer,
  duration: { ...integer, accepts: () => true, encode: (value, name) => exact(milliseconds(value, name)) },
  time: {
    expected: "a valid Date",
    accepts: (value) => isDate(value) && !Number.isNaN(value.getTime()),
    encode: (value) => exact(value.getTime()),
    decode: (value) => new Date(Number(value)),
  },
  bool: { expected: "a boolean", accepts: (value) => typeof value === "boolean", zero: () => false },
  text: { expected: "a string", accepts: isText, zero: () => "" },
  bytes: { expected: "a Uint8Array", accepts: isUint8Array, decode: detach, zero: () => Buffer.alloc(0) },
  hex: {
    expected: "a string of hex digits",
    // SQS shows an id with the hyphens of a UUID.
    accepts: (value) => isText(value) && /^([0-9a-f]{2}-?)*$/i.test(value),
    encode: (value) => Buffer.from(value.replaceAll("-", ""), "hex"),
    decode: (value) => value.toString("hex"),
    zero: () => "",
  },
  texts: {
    expected: "an array of strings",
    accepts: (value) => Array.isArray(value) && value.every(isText),
    zero: () => [],
  },
  map: {
    expected: "a plain object",
    accepts: isObject,
    encode: encodeMap,
    decode: (/** @type {Map<string, unknown>} */ map) =>
      Object.fromEntries(Array.from(map, ([name, value]) => [name, detach(value)])),
    zero: () => ({}),
  },
  fields: {
    expected: "an object",
    accepts: isObject,
    encode: (value, _, record) => encode(record, value),
    decode: (value, record) => decode(record, value),
  },
  maps: {
    expected: "an array of objects",
    accepts: (value) => Array.isArray(value) && value.every(isObject),
    encode: (/** @type {Fields[]} */ items, _, record) => items.map((item) => encode(record, item)),
    decode: (/** @type {Map<number, unknown>[]} */ items, record) => items.map((item) => decode(record, item)),
    zero: () => [],
  },
  undecoded: { expected: "an array of maps", accepts: Array.isArray, zero: () => [] },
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
 * What `decode` needs of a table. Copying a blank record is much faster than adding its fields one by one.
 * @param {Table} table
 */
function planDecoding(table) {
  const members = Object.entries(table).map(([name, { number, type, record, staysAbsent }]) => {
    const zero = staysAbsent ? undefined : TYPES[type].zero;
    return { name, number, record: /** @type {Table} */ (record), convert: TYPES[type].decode, zero };
  });
  return {
    byNumber: new Map(members.map((member) => [member.number, member])),
    blank: Object.fromEntries(members.map(({ name, zero }) => [name, zero?.()])),
    mutable: members.filter(({ zero }) => typeof zero?.() === "object"), // records must not share these zeros
  };
}

/** @type {WeakMap<Table, ReturnType<typeof planDecoding>>} */
const plans = new WeakMap();

/**
 * @param {Table} table
 * @param {Map<number, unknown>} map
 * @returns {Fields}
 */
function decode(table, map) {
  let plan = plans.get(table);
  if (!plan) {
    plan = planDecoding(table);
    plans.set(table, plan);
  }
  const fields = { ...plan.blank };
  map.forEach((value, number) => {
    const member = plan.byNumber.get(number);
    if (member && value !== undefined && value !== null) {
      fields[member.name] = member.convert ? member.convert(value, member.record) : value;
    }
  });
  for (const { name, zero } of plan.mutable) {
    if (fields[name] === plan.blank[name]) {
      fields[name] = zero?.();
    }
  }
  return fields;
}

module.exports = { msgpack, isObject, encode, decode };
