// The bytes of a connection.

"use strict";

const { ProtocolError, TooLarge } = require("../../generated/errors.js");
const { Limit } = require("../../generated/spec.js");
const { encode, msgpack } = require("../codec.js");

const LENGTH_BYTES = 4;
const ARRAY_16 = 0xdc;

/**
 * The pieces of a request's frame.
 * @param {number} id
 * @param {import("./call.js").Request} request
 * @returns {Buffer[]}
 */
function encodeFrame(id, { op, fields, entries }) {
  const map = encode(op.request, fields);
  if (entries) {
    map.set(op.request.entries.number, null);
  }
  let pieces = [msgpack.pack([id, op.number, map])];
  if (entries) {
    // The entries are packed already. They replace the nil, which is the last byte.
    pieces = [pieces[0].subarray(0, -1), Buffer.of(ARRAY_16, entries.length >> 8, entries.length & 255), ...entries];
  }
  const size = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (size > Limit.FRAME_BYTES) {
    throw new TooLarge(`the request has ${size} bytes; the limit is ${Limit.FRAME_BYTES}`);
  }
  const length = Buffer.allocUnsafe(LENGTH_BYTES);
  length.writeUInt32BE(size);
  return [length, ...pieces];
}

/** Cuts a stream into messages. The chunks of a long one are joined only when it is complete. */
class FrameReader {
  /** @type {Buffer[]} */
  #chunks = [];
  #size = 0;
  #needed = LENGTH_BYTES;

  /** @param {Buffer} chunk */
  read(chunk) {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    if (this.#size < this.#needed) {
      return [];
    }
    const messages = [];
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    this.#needed = LENGTH_BYTES;
    while (rest.length >= LENGTH_BYTES) {
      const length = rest.readUInt32BE();
      if (length === 0 || length > Limit.FRAME_BYTES) {
        throw new ProtocolError("this is not the client port of a Holdfast node");
      }
      if (rest.length < LENGTH_BYTES + length) {
        this.#needed += length;
        break;
      }
      messages.push(rest.subarray(LENGTH_BYTES, LENGTH_BYTES + length));
      rest = rest.subarray(LENGTH_BYTES + length);
    }
    this.#chunks = rest.length ? [rest] : [];
    this.#size = rest.length;
    return messages;
  }
}

exports.encodeFrame = encodeFrame;
exports.FrameReader = FrameReader;
