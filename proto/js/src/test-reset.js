// Empties a test node. docs/clients/README.md has the rules, which the helpers of all languages share.

"use strict";

const { MessageState, PauseMode } = require("../generated/enums.js");
const { BundleEnded, InvalidArgument, MessageNotFound } = require("../generated/errors.js");

/** @import { Client } from "./client.js" */
/** @import { records } from "../types/index.js" */

const PAGE = 100;
const ALL_BUT_LEASED = 2 + 8 + 16 + 32; // see QUEUE_PURGE in docs/protocol.md

/**
 * @template T
 * @param {(last: T | undefined) => Promise<T[]>} pageAfter
 */
async function listAll(pageAfter) {
  let page = await pageAfter(undefined);
  const all = [...page];
  while (page.length === PAGE) {
    page = await pageAfter(page[PAGE - 1]);
    all.push(...page);
  }
  return all;
}

/** Each write waits for the disk, so it leaves out the queues and topics that were not used. */
class Resetter {
  #client;
  #ops;
  /** @type {Map<string, string>} For each queue: its creation time and its number of sends at its last purge. */
  #purged = new Map();

  /** @param {Client} client */
  constructor(client) {
    this.#client = client;
    this.#ops = client.ops;
  }

  async reset() {
    for (const topic of await this.#topics()) {
      if (topic.published + topic.scheduled + topic.undecided + topic.parked + topic.unrouted > 0) {
        await this.#recreateTopic(topic.name);
      }
    }
    // Bundles end first, because the removal of their parts would send their final jobs.
    for (const queue of await this.#queues()) {
      if (queue.activeBundles > 0) {
        await this.#cancelBundles(queue.name);
      }
    }
    await Promise.all((await this.#queues()).map((queue) => this.#purgeMessages(queue)));
    await Promise.all((await this.#queues()).map((queue) => this.#purgeHistory(queue)));
  }

  /** @returns {Promise<records.TopicInfo[]>} */
  #topics() {
    return listAll(async (last) => (await this.#ops.topicList({ after: last?.name, limit: PAGE })).topics);
  }

  /** @returns {Promise<records.QueueInfo[]>} */
  #queues() {
    return listAll(async (last) => (await this.#ops.queueList({ after: last?.name, limit: PAGE })).queueInfos);
  }

  /** @param {string} name */
  async #cancelBundles(name) {
    const queue = this.#client.queue(name);
    /** @type {{ bundle: string, state: string }[]} */
    const bundles = await listAll((last) => queue.bundles({ after: last?.bundle, limit: PAGE }));
    for (const { bundle, state } of bundles) {
      try {
        if (state === "open" || state === "closed") {
          await queue.bundle(bundle).cancel();
        }
      } catch (error) {
        if (!(error instanceof BundleEnded)) {
          throw error;
        }
      }
    }
  }

  /** @param {records.QueueInfo} info */
  async #purgeMessages(info) {
    const { name: queue, ready, leased, scheduled, parked, acked, sent } = info;
    if (info.paused) {
      await this.#ops.pause({ queue, mode: PauseMode.NONE });
    }
    const sends = `${info.createdAt?.getTime()} ${sent}`;
    const hasMessages = ready + leased + scheduled + parked + acked > 0;
    if (hasMessages) {
      await this.#endMessages(queue);
    }
    if (hasMessages || (sent > 0 && this.#purged.get(queue) !== sends)) {
      await this.#ops.queuePurge({ queue }); // This also forgets the dedup ids.
      this.#purged.set(queue, sends);
    }
  }

  /**
   * After a purge of the whole queue, its messages would enter the history only later.
   * @param {string} queue
   */
  async #endMessages(queue) {
    for (let count = PAGE; count === PAGE;) {
      const { messages } = await this.#ops.peek({ queue, state: MessageState.LEASED, limit: PAGE });
      count = messages.length;
      for (const { id } of messages) {
        await this.#ops.reclaim({ queue, id }).catch((error) => {
          const leaseHasEnded = error instanceof InvalidArgument || error instanceof MessageNotFound;
          if (!leaseHasEnded) {
            throw error;
          }
        });
      }
    }
    let step = await this.#ops.queuePurge({ queue, states: ALL_BUT_LEASED });
    while (step.more) {
      step = await this.#ops.queuePurge({ queue, states: ALL_BUT_LEASED, cursor: step.cursor });
    }
  }

  /** @param {records.QueueInfo} info */
  async #purgeHistory({ name: queue, finished, historyBytes }) {
    let more = finished + historyBytes > 0 || (await this.#client.queue(queue).bundles({ limit: 1 })).length > 0;
    let cursor;
    while (more) {
      ({ more, cursor } = await this.#ops.queuePurge({ queue, history: true, cursor }));
    }
  }

  /**
   * No operation purges a topic's timers, prepared messages and dedup ids.
   * @param {string} topic
   */
  async #recreateTopic(topic) {
    const ops = this.#ops;
    const [old] = (await ops.topicShow({ topic, limit: 0 })).topics;
    const { checkAfter, checkInterval, checkMax, maxHeld } = old;
    const dedupWindow = old.dedupWindow || undefined;
    const access = old.access || undefined;
    await ops.topicDelete({ topic, force: true });
    await ops.topicCreate({ topic });
    await ops.topicSet({ topic, checkAfter, checkInterval, checkMax, maxHeld, access, dedupWindow });
    if (Object.keys(old.labels).length > 0) {
      await ops.topicLabel({ topic, labels: old.labels });
    }
    for (const { queue, filter, where, fallback, labels } of old.subscriptions) {
      const filters = { filter: filter || undefined, where: where || undefined };
      await ops.topicSubscribe({ topic, queue, ...filters, fallback, labels, force: true });
    }
  }
}

exports.Resetter = Resetter;
