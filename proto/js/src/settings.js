// A client's options, completed from the environment. They are plain data, because the lease thread gets a copy.

"use strict";

const { readFileSync, statSync } = require("#platform").fs;
const { hostname } = require("#platform").os;
const { resolve } = require("#platform").path;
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

/** @param {(string | undefined)[]} files */
function readTls(files) {
  const [ca, cert, key] = files.map((file) => file && readFileSync(file, "utf8"));
  return { ca, cert, key: key ?? cert };
}

/**
 * Reads the files again. Broken ones are ignored, and so are pipes, which cannot be read twice.
 * @param {Settings} settings
 */
function renewTls({ tls, tlsFiles }) {
  try {
    if (tls && tlsFiles.some(Boolean) && tlsFiles.every((file) => !file || statSync(file).isFile())) {
      const fresh = readTls(tlsFiles);
      // Node accepts an empty file, and any text as a CA.
      if (Object.values(fresh).every((text) => text === undefined || text.includes("-----END "))) {
        createSecureContext(fresh);
        Object.assign(tls, fresh);
      }
    }
  } catch {
    // The last contents stay in use.
  }
}

/**
 * @param {ClientOptions["tls"]} choice
 * @param {(string | undefined)[]} files
 * @param {string | undefined} serverName
 * @returns {import("node:tls").ConnectionOptions | undefined}
 */
function resolveTls(choice, files, serverName) {
  const switchedOn = !/^(|0|no|false|off)$/i.test(variable("TLS")?.trim() ?? "");
  if (!(choice ?? (switchedOn || serverName || files.some(Boolean)))) {
    return undefined;
  }
  try {
    const options = typeof choice === "object" && choice ? choice : readTls(files);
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
  const variables = tls && typeof tls === "object" ? [] : ["TLS_CA", "TLS_CERT", "TLS_KEY"];
  const tlsFiles = variables.map(variable).map((file) => file && resolve(file));
  return {
    addresses: [...addresses],
    timeout: timeoutMs,
    name: name ?? `${hostname().slice(0, 50)}:${process.pid}`,
    user: user ?? variable("USER"),
    password: password ?? variable("PASSWORD") ?? "",
    // A user in the options takes precedence over a token in the environment.
    token: (token ?? (user ? undefined : variable("TOKEN")))?.trim(),
    tokenFile,
    tls: resolveTls(tls, tlsFiles, serverName),
    tlsFiles,
    tlsServerName: serverName,
  };
}

exports.splitAddress = splitAddress;
exports.renewTls = renewTls;
exports.resolveSettings = resolveSettings;
