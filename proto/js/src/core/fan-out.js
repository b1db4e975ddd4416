// How many separate publishes to one topic may share a request: see "Rules for clients" in docs/protocol.md.

"use strict";

const COPIES = 1024; // in one request, because all other changes wait while the nodes store them
const PRESUMED_COPIES = 64; // of one message, until a response tells
const TOPICS = 1024; // that are remembered

class FanOut {
  /** @type {Map<string, number>} */
  #copies = new Map();

  /** @param {string} topic */
  most(topic) {
    return Math.max(Math.floor(COPIES / (this.#copies.get(topic) ?? PRESUMED_COPIES)), 1);
  }

  /**
   * @param {string} topic
   * @param {{ count?: number }[]} results Those of the topic's last response.
   */
  learn(topic, results) {
    if (this.#copies.size > TOPICS) {
      this.#copies.clear();
    }
    this.#copies.set(topic, Math.max(1, ...results.map((result) => result.count ?? 0)));
  }
}

exports.FanOut = FanOut;
