// Reads msgpack one value at a time. msgpackr can only build a whole reply, as nested Maps. With this reader, the codec
// builds records directly, and the lease thread passes a message on without decoding its content.

"use strict";

const Kind = { SCALAR: 0, TEXT: 1, BYTES: 2, ARRAY: 3, MAP: 4 };
const NIL = 0xc0;
const MAX_EXACT = 2 ** 53; // Integers beyond this become a bigint.

/** Each method throws if the bytes are not what it expects. */
class Reader {
  #bytes;
  #position = 0;
  /** @type {any} What the last head has said: the value of a scalar, or else a number of bytes, items or pairs. */
  #head;

  /** @param {Buffer} bytes */
  constructor(bytes) {
    this.#bytes = bytes;
  }

  /** Skips a nil, and tells whether there was one. */
  skipNil() {
    const isNil = this.#bytes[this.#position] === NIL;
    if (isNil) {
      this.#position++;
    }
    return isNil;
  }

  /** Enters an array, and returns the number of items that follow. */
  array() {
    return this.#enter(Kind.ARRAY);
  }

  /** Enters a map, and returns the number of pairs that follow. */
  map() {
    return this.#enter(Kind.MAP);
  }

  /** Reads bytes as hex digits. */
  hex() {
    return this.#string("hex", this.#enter(Kind.BYTES));
  }

  /**
   * Reads any value. Bytes are copied, so that a small body does not keep its whole frame in memory.
   * @returns {any}
   */
  value() {
    switch (this.#readHead()) {
      case Kind.TEXT:
        return this.#string("utf8", this.#head);
      case Kind.BYTES:
        return Buffer.from(this.#bytes.subarray(this.#advance(this.#head), this.#position));
      case Kind.ARRAY:
        return this.#values(this.#head);
      case Kind.MAP:
        return this.#pairs(this.#head);
      default:
        return this.#head;
    }
  }

  /** Skips any value, and returns a view of its bytes. */
  undecoded() {
    const start = this.#position;
    this.skip();
    return this.#bytes.subarray(start, this.#position);
  }

  skip() {
    for (let left = 1; left > 0; left--) {
      const kind = this.#readHead();
      if (kind === Kind.TEXT || kind === Kind.BYTES) {
        this.#advance(this.#head);
      } else if (kind !== Kind.SCALAR) {
        left += kind === Kind.MAP ? 2 * this.#head : this.#head;
      }
    }
  }

  /** @param {number} count */
  #values(count) {
    const values = [];
    while (values.length < count) {
      values.push(this.value());
    }
    return values;
  }

  /** @param {number} count */
  #pairs(count) {
    const map = new Map();
    for (let left = count; left > 0; left--) {
      map.set(this.value(), this.value());
    }
    return map;
  }

  /**
   * @param {BufferEncoding} encoding
   * @param {number} size
   */
  #string(encoding, size) {
    return this.#bytes.toString(encoding, this.#advance(size), this.#position);
  }

  /**
   * @param {number} kind
   * @returns {number}
   */
  #enter(kind) {
    if (this.#readHead() !== kind) {
      throw new TypeError(`a value before byte ${this.#position} has the wrong type`);
    }
    return this.#head;
  }

  /** Reads a scalar, or the part of another value that precedes its content. Returns the kind. */
  #readHead() {
    const tag = this.#bytes[this.#advance(1)];
    if (tag < 0x80 || tag >= 0xe0) {
      return this.#found(Kind.SCALAR, tag < 0x80 ? tag : tag - 0x100);
    }
    if (tag < 0xa0) {
      return this.#found(tag < 0x90 ? Kind.MAP : Kind.ARRAY, tag & 0x0f);
    }
    if (tag < NIL) {
      return this.#found(Kind.TEXT, tag & 0x1f);
    }
    switch (tag) {
      case NIL:
        return this.#found(Kind.SCALAR, null);
      case 0xc2:
      case 0xc3:
        return this.#found(Kind.SCALAR, tag === 0xc3);
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.#found(Kind.BYTES, this.#unsigned(1 << (tag - 0xc4)));
      case 0xca:
        return this.#found(Kind.SCALAR, this.#bytes.readFloatBE(this.#advance(4)));
      case 0xcb:
        return this.#found(Kind.SCALAR, this.#bytes.readDoubleBE(this.#advance(8)));
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#found(Kind.SCALAR, this.#unsigned(1 << (tag - 0xcc)));
      case 0xd0:
      case 0xd1:
      case 0xd2:
        return this.#found(Kind.SCALAR, this.#signed(1 << (tag - 0xd0)));
      case 0xcf:
      case 0xd3:
        return this.#found(Kind.SCALAR, this.#integer64(tag === 0xd3));
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#found(Kind.TEXT, this.#unsigned(1 << (tag - 0xd9)));
      case 0xdc:
      case 0xdd:
        return this.#found(Kind.ARRAY, this.#unsigned(2 << (tag - 0xdc)));
      case 0xde:
      case 0xdf:
        return this.#found(Kind.MAP, this.#unsigned(2 << (tag - 0xde)));
      default:
        throw new TypeError(`the protocol has no msgpack type 0x${tag.toString(16)}`);
    }
  }

  /**
   * @param {number} kind
   * @param {unknown} head
   */
  #found(kind, head) {
    this.#head = head;
    return kind;
  }

  /** @param {number} size */
  #unsigned(size) {
    let number = 0;
    for (let index = this.#advance(size); index < this.#position; index++) {
      number = number * 0x100 + this.#bytes[index];
    }
    return number;
  }

  /** @param {number} size At most 4. */
  #signed(size) {
    const spareBits = 32 - 8 * size;
    return (this.#unsigned(size) << spareBits) >> spareBits;
  }

  /** @param {boolean} isSigned */
  #integer64(isSigned) {
    const high = isSigned ? this.#signed(4) : this.#unsigned(4);
    const low = this.#unsigned(4);
    const number = high * 2 ** 32 + low;
    if (Number.isSafeInteger(number)) {
      return number;
    }
    const big = (BigInt(high) << 32n) + BigInt(low);
    return big < -MAX_EXACT || big > MAX_EXACT ? big : number;
  }

  /**
   * Moves on, and returns the previous position.
   * @param {number} size
   */
  #advance(size) {
    const start = this.#position;
    if (start + size > this.#bytes.length) {
      throw new RangeError("the message ends within a value");
    }
    this.#position = start + size;
    return start;
  }
}

exports.Reader = Reader;
