// Makes the cluster's recurring rules match the schedules that an application has declared.

"use strict";

const { AccessDenied, QueueNotFound } = require("../../generated/errors.js");
const { invalid } = require("../values.js");
const { createForKinds } = require("./queues.js");

/** @import { Client } from "../../types/index.js" */

const APPLICATION = /^[\w.-]{1,48}$/;

/**
 * @param {Client} client
 * @param {string} queue
 * @param {string} prefix
 */
async function keysIn({ ops }, queue, prefix) {
  const keys = [];
  try {
    for (let after = prefix; after.startsWith(prefix);) {
      const { recurs, more } = await ops.recurList({ queue, after });
      keys.push(...recurs.map(({ key }) => key));
      after = more ? keys[keys.length - 1] : "";
    }
  } catch (error) {
    if (!(error instanceof AccessDenied || error instanceof QueueNotFound)) {
      throw error;
    }
  }
  return keys.filter((key) => key.startsWith(prefix));
}

/**
 * The rules whose keys begin with `prefix`.
 * @param {Client} client
 * @param {string} prefix
 */
async function rulesOf(client, prefix) {
  const rules = [];
  /** @type {string | undefined} */
  let after;
  do {
    const { queueInfos, more } = await client.ops.queueList({ after });
    for (const { name: queue } of queueInfos.filter(({ recurring }) => recurring)) {
      rules.push(...(await keysIn(client, queue, prefix)).map((key) => ({ queue, key })));
    }
    after = more ? queueInfos[queueInfos.length - 1].name : undefined;
  } while (after);
  return rules;
}

/**
 * @param {Client} client
 * @param {string} application
 * @param {import("./kind.js").Kind[]} kinds
 */
async function setSchedules(client, application, kinds) {
  if (typeof application !== "string" || !APPLICATION.test(application)) {
    throw invalid("the name of an application", "1 to 48 letters, digits and . _ -", application);
  }
  const prefix = `kind:${application}/`;
  const wanted = kinds
    .filter((kind) => kind.schedule)
    .map((kind) => ({
      queue: kind.queue,
      rule: { ...kind.schedule, key: prefix + kind.name },
      job: kind.outgoing({}),
    }));
  const existing = await rulesOf(client, prefix);
  for (const { queue, rule, job } of wanted) {
    await createForKinds(client.ops.queueCreate, [queue]);
    await client.queue(queue).recur(job, rule);
  }
  for (const { queue, key } of existing) {
    if (!wanted.some((other) => other.queue === queue && other.rule.key === key)) {
      await client.queue(queue).removeRecurring({ key });
    }
  }
}

exports.setSchedules = setSchedules;
