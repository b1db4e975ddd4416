// Checks a request against the cluster's level, because a node skips the fields that it does not know.
//
// Table 0 of the generated tables has the operations. `highest` is the highest level within a rule, and `table` has the
// rules for what it contains. A queue attribute has the key 0, because its name is its key.

"use strict";

const { Unsupported } = require("../../generated/errors.js");
const { LEVEL_TABLES } = require("../../generated/levels.js");
const { msgpack } = require("../codec.js");

const HIGHEST_OF_OP = new Map(LEVEL_TABLES[0].map(([op, , , highest]) => [op, highest]));

/**
 * Throws Unsupported if the request that is encoded in `pieces` needs more than `level`.
 * @param {number} op
 * @param {Buffer[]} pieces
 * @param {number} level
 */
function checkLevel(op, pieces, level) {
  if ((HIGHEST_OF_OP.get(op) ?? 1) > level) {
    check({ [op]: msgpack.unpack(Buffer.concat(pieces))[2] }, 0, level);
  }
}

/**
 * @param {Record<number | string, any>} values
 * @param {number} table
 * @param {number} level
 */
function check(values, table, level) {
  for (const [key, name, needed, highest, inner] of LEVEL_TABLES[table]) {
    const value = values[key || name];
    // A field that is false means the same as none.
    if (highest <= level || value === undefined || (key && value === false)) {
      continue;
    }
    if (needed > level) {
      const message =
        `${name} needs cluster level ${needed}, but the cluster is at level ${level}: ` +
        "upgrade all nodes, then run 'holdfast cluster upgrade'";
      throw new Unsupported(message, { details: { element: name, message } });
    }
    for (const item of Array.isArray(value) ? value : [value]) {
      check(item, inner, level);
    }
  }
}

exports.checkLevel = checkLevel;
