// The start of a connection: HELLO, then a token or SCRAM-SHA-256 if the node asks for a login.

"use strict";

const { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } = require("#platform").crypto;
const { readFile } = require("#platform").fs;
const { promisify } = require("#platform").util;
const { AuthFailed, Closed } = require("../../generated/errors.js");
const { Limit, Op } = require("../../generated/spec.js");
const { HoldfastError } = require("../error.js");
const { isPrivate } = require("./socket.js");

/** @import { Fields } from "../codec.js" */
/** @import { Link } from "./link.js" */

/**
 * @param {Link} link
 * @param {import("./call.js").Operation} op
 * @param {Fields} fields
 * @returns {Promise<Fields>}
 */
function ask(link, op, fields) {
  return new Promise((resolve, reject) => {
    if (!link.open) {
      throw new Closed("the connection ended during the login");
    }
    link.send({ op, fields }, (outcome) =>
      outcome instanceof HoldfastError ? reject(outcome) : resolve(outcome.fields),
    );
  });
}

/**
 * @param {Buffer} key
 * @param {string} data
 */
const hmac = (key, data) => createHmac("sha256", key).update(data).digest();

class Login {
  #settings;
  /** @type {{ parameters: string, key: Promise<Buffer> } | undefined} Kept, because deriving it is slow. */
  #derived;

  /** @param {import("../settings.js").Settings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /** @param {Link} link */
  async run(link) {
    const { name, user, token = "", tokenFile } = this.#settings;
    const greeting = { versionLow: 1, versionHigh: 1, actor: name, relay: link.relay, knowsFrozen: true };
    const hello = await ask(link, Op.HELLO, greeting);
    if (!hello.auth) {
      return;
    }
    if (token || tokenFile) {
      if (!isPrivate(link.socket)) {
        throw new AuthFailed("a token is only sent over TLS or loopback");
      }
      const text = tokenFile ? await promisify(readFile)(tokenFile, "utf8") : token;
      await ask(link, Op.AUTH_TOKEN, { token: Buffer.from(text.split("\n")[0].trim()) });
      link.hasTokenFile = Boolean(tokenFile);
    } else if (user) {
      await this.#scram(link, user);
    } else {
      throw new AuthFailed("the cluster requires a login: set a user and a password, or a token");
    }
  }

  /**
   * @param {Link} link
   * @param {string} user
   */
  async #scram(link, user) {
    const nonce = randomBytes(18).toString("base64");
    const first = `n=${user.replaceAll("=", "=3D").replaceAll(",", "=2C")},r=${nonce}`;
    const challenge = String((await ask(link, Op.AUTH_START, { payload: Buffer.from(`n,,${first}`) })).payload);
    const [, nonces = "", salt, count] = /^r=([^,]+),s=([^,]+),i=(\d+)/.exec(challenge) ?? [];
    const iterations = Number(count);
    if (!nonces.startsWith(nonce) || iterations < Limit.ITERATIONS_MIN || iterations > Limit.ITERATIONS) {
      throw new AuthFailed("the node's login challenge has a wrong nonce or iteration count");
    }

    const key = await this.#key(salt, iterations);
    const final = `c=biws,r=${nonces}`;
    const transcript = `${first},${challenge},${final}`;
    const clientKey = hmac(key, "Client Key");
    const signature = hmac(createHash("sha256").update(clientKey).digest(), transcript);
    const proof = Buffer.from(clientKey.map((byte, index) => byte ^ signature[index])).toString("base64");
    const { payload } = await ask(link, Op.AUTH_CONTINUE, { payload: Buffer.from(`${final},p=${proof}`) });
    const expected = Buffer.from(`v=${hmac(hmac(key, "Server Key"), transcript).toString("base64")}`);
    if (payload.length !== expected.length || !timingSafeEqual(payload, expected)) {
      throw new AuthFailed("the node could not prove that it knows this user");
    }
  }

  /**
   * @param {string} salt
   * @param {number} iterations
   */
  #key(salt, iterations) {
    const parameters = `${salt},${iterations}`;
    if (this.#derived?.parameters !== parameters) {
      const key = promisify(pbkdf2)(this.#settings.password, Buffer.from(salt, "base64"), iterations, 32, "sha256");
      this.#derived = { parameters, key };
    }
    return this.#derived.key;
  }
}

exports.Login = Login;
