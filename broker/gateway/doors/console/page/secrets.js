// Tokens and the verifiers of passwords are made in the browser: only hashes go to the cluster.

const PASSWORD_CHARACTERS_MIN = 12; // A node sees only the verifier, so it cannot check this.
const ITERATIONS = 100000; // SCRAM_ITERATIONS of proto/scram.h
const utf8 = (text) => new TextEncoder().encode(text);
const hex = (bytes) => [...new Uint8Array(bytes)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const random = (length) => crypto.getRandomValues(new Uint8Array(length));

function subtle() {
  if (!crypto.subtle) {
    throw new Error("A browser does this only over https or on localhost. The CLI can do it: holdfast user --help.");
  }
  return crypto.subtle;
}

export async function newToken() {
  const secret = hex(random(32));
  return { secret, hash: hex(await subtle().digest("SHA-256", utf8(secret))) };
}

/** The fields of USER_SET for a password, by RFC 5802. */
export async function verifierOf(password) {
  if ([...password].length < PASSWORD_CHARACTERS_MIN) {
    throw new Error(`The password is too short: use at least ${PASSWORD_CHARACTERS_MIN} characters.`);
  }
  const salt = random(16);
  const plain = await subtle().importKey("raw", utf8(password), "PBKDF2", false, ["deriveKey"]);
  const salted = await subtle().deriveKey(
    { name: "PBKDF2", hash: "SHA-256", salt, iterations: ITERATIONS },
    plain,
    { name: "HMAC", hash: "SHA-256", length: 256 },
    false,
    ["sign"],
  );
  const key = (name) => subtle().sign("HMAC", salted, utf8(name));
  return {
    salt: hex(salt),
    iterations: ITERATIONS,
    stored_key: hex(await subtle().digest("SHA-256", await key("Client Key"))),
    server_key: hex(await key("Server Key")),
  };
}
