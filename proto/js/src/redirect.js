// Sends the clients that have no explicit address to a test node, so that a test cannot reach a real cluster.

"use strict";

/** @import { Settings } from "./settings.js" */
/** @typedef {{ redirect(address: string): void }} Follower The engine or lease thread of such a client. */

/** @type {Set<WeakRef<Follower>>} */
const followers = new Set();
const collected = new FinalizationRegistry((/** @type {WeakRef<Follower>} */ follower) => followers.delete(follower));
/** @type {string[]} The addresses of the running test nodes, oldest first. */
const testNodes = [];
/** @type {string | undefined} HOLDFAST_CLUSTER before the first of them. */
let realCluster;

/**
 * A test node has no TLS and no users.
 * @param {Settings} settings
 * @param {string} address
 * @returns {Settings}
 */
function redirected(settings, address) {
  const unset = { user: undefined, token: undefined, tokenFile: undefined, tls: undefined };
  return { ...settings, ...unset, addresses: [address] };
}

/** @param {Follower} follower */
function followTestNodes(follower) {
  const reference = new WeakRef(follower);
  followers.add(reference);
  collected.register(follower, reference);
  if (testNodes.length > 0) {
    // A test with several nodes may choose one with the variable.
    const chosen = testNodes.find((address) => address === process.env.HOLDFAST_CLUSTER);
    follower.redirect(chosen ?? testNodes[testNodes.length - 1]);
  }
}

/** @param {string} address */
function redirectAll(address) {
  process.env.HOLDFAST_CLUSTER = address; // for child processes
  for (const follower of followers) {
    follower.deref()?.redirect(address);
  }
}

/** @param {string} address */
function addTestNode(address) {
  if (testNodes.push(address) === 1) {
    realCluster = process.env.HOLDFAST_CLUSTER;
  }
  redirectAll(address);
}

/**
 * Clients stay with the last node, so that a call that a test has left behind fails.
 * @param {string} address
 */
function removeTestNode(address) {
  const index = testNodes.indexOf(address);
  if (index < 0) {
    return;
  }
  testNodes.splice(index, 1);
  if (testNodes.length > 0) {
    redirectAll(testNodes[testNodes.length - 1]);
  } else if (realCluster === undefined) {
    delete process.env.HOLDFAST_CLUSTER;
  } else {
    process.env.HOLDFAST_CLUSTER = realCluster;
  }
}

exports.addTestNode = addTestNode;
exports.followTestNodes = followTestNodes;
exports.redirected = redirected;
exports.removeTestNode = removeTestNode;
