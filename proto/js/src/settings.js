// A client's options, completed from the environment. They are plain data, because the lease thread gets a copy.

"use strict";

const { readFileSync } = require("#platform").fs;
const { hostname } = require("#platform").os;
const { createSecureContext } = require("#platform").tls;
const { InvalidArgument } = require("../generated/errors.js");
const { describe, invalid, milliseconds, rejectUnknown } = require("./values.js");

/** @import { ClientOptions } from "../types/index.js" */
/** @typedef {ReturnType<typeof resolveSettings>} Settings */

const DEFAULT_PORT = 7400;

/** @param {string} name */
const variable = (name) => process.env[`HOLDFAST_${name}`] || undefined;

/** @param {string} address */
function splitAddress(address) {
  const match = /^(?:\[([^\]]+)\]|([^:/\s[\]]+))(?::(\d{1,5}))?$/.exec(address);
  const port = Number(match?.[3] ?? DEFAULT_PORT);
  if (!match || port < 1 || port > 65535) {
    throw invalid("an address", "HOST:PORT", address);
  }
  return { host: match[1] ?? match[2], port };
}

/**
 * @param {ClientOptions["tls"]} choice
 * @param {string | undefined} serverName
 * @returns {import("node:tls").ConnectionOptions | undefined}
 */
function resolveTls(choice, serverName) {
  const files = ["TLS_CA", "TLS_CERT", "TLS_KEY"].map(variable);
  const switchedOn = !/^(|0|no|false|off)$/i.test(variable("TLS")?.trim() ?? "");
  if (!(choice ?? (switchedOn || serverName || files.some(Boolean)))) {
    return undefined;
  }
  try {
    const [ca, cert, key] = typeof choice === "object" ? [] : files.map((file) => file && readFileSync(file, "utf8"));
    const options = typeof choice === "object" && choice ? choice : { ca, cert, key: key ?? cert };
    createSecureContext(options);
    return options;
  } catch (cause) {
    throw new InvalidArgument(`cannot load the TLS settings: ${describe(cause)}`, { cause });
  }
}

/** @param {Omit<ClientOptions, "hooks">} options */
function resolveSettings(options) {
  const { cluster, timeout = 10_000, name, user, password, token, tokenFile, tls, tlsServerName, ...rest } = options;
  rejectUnknown(rest);
  const addresses = String(cluster ?? variable("CLUSTER") ?? `127.0.0.1:${DEFAULT_PORT}`).match(/[^\s,]+/g);
  if (!addresses) {
    throw invalid("cluster", "one or more addresses", cluster);
  }
  addresses.forEach(splitAddress);
  const timeoutMs = milliseconds(timeout, "timeout");
  if (timeoutMs <= 0) {
    throw invalid("timeout", "positive", timeout);
  }
  const serverName = tlsServerName ?? variable("TLS_SERVER_NAME");
  return {
    addresses: [...addresses],
    timeout: timeoutMs,
    name: name ?? `${hostname().slice(0, 50)}:${process.pid}`,
    user: user ?? variable("USER"),
    password: password ?? variable("PASSWORD") ?? "",
    // A user in the options takes precedence over a token in the environment.
    token: (token ?? (user ? undefined : variable("TOKEN")))?.trim(),
    tokenFile,
    tls: resolveTls(tls, serverName),
    tlsServerName: serverName,
  };
}

module.exports = { splitAddress, resolveSettings };
