// Name lookups that fall back to a host's last addresses if the name server fails or is slow.

"use strict";

const { dns } = require("#platform");
const { setTimeout } = require("../timers.js");

const PATIENCE_MS = 100;

/** @typedef {import("node:dns").LookupAddress[]} Addresses */
/** @type {Map<string, { last?: Addresses, running?: Promise<Addresses> }>} */
const names = new Map();

/**
 * A host has one lookup at a time, because each occupies one of Node's few threads.
 * @param {string} host
 * @returns {Promise<Addresses>}
 */
function find(host) {
  const name = names.get(host) ?? {};
  names.set(host, name);
  name.running ??= dns.promises
    .lookup(host, { all: true })
    .then((found) => {
      name.last = found;
      return found;
    })
    .finally(() => {
      name.running = undefined;
    });
  const { last, running } = name;
  if (!last) {
    return running;
  }
  return new Promise((resolve) => {
    setTimeout(resolve, PATIENCE_MS, last).unref();
    running.then(resolve, () => resolve(last));
  });
}

/** @type {import("node:net").LookupFunction} */
function lookup(host, options, callback) {
  find(host).then(
    (found) => (options.all ? callback(null, found) : callback(null, found[0].address, found[0].family)),
    (error) => callback(error, ""),
  );
}

exports.lookup = lookup;
