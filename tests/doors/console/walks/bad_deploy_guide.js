// The guide "After a bad deploy": once with the page's own commands, and once in the browser. The queue has jobs in
// every state, each at the head of an ordered group. After each step, every job must be exactly where it belongs.
const assert = require("node:assert/strict");
const { exec } = require("node:child_process");
const fs = require("node:fs");
const { call, stats, tool, traceback, until } = require("../cluster.js");

const QUEUE = "chores";
const DEAD_LETTER_QUEUE = "chores-dead";
const CUSTOMERS = 80; // of each story
const NEW_ERROR = "KeyError: 'locale'";

// What has happened to a customer's first job, and in which state that has left it. `isOld` ones have last failed
// before the deploy. A unique job that `isSuperseded` has lost its id to its customer's next job.
const STORIES = [
  { tag: "invoice", state: "retrying" },
  { tag: "resize", state: "retrying" },
  { tag: "invoice", state: "dead" },
  { tag: "resize", state: "dead" },
  { tag: "invoice", state: "dead", isOld: true },
  { tag: "resize", state: "dead", isOld: true },
  { tag: "resize", state: "set aside", isOld: true },
  { tag: "resize", state: "postponed" },
  { tag: "invoice", state: "postponed", failedOnce: true },
  { tag: "report", state: "retrying", isUnique: true },
  { tag: "report", state: "dead", isUnique: true },
  { tag: "report", state: "dead", isUnique: true, isSuperseded: true },
  { tag: "invoice", state: "due" },
  { tag: "resize", state: "due" },
];
const LISTED_AS = { retrying: "scheduled", postponed: "scheduled", due: "ready", dead: "dead", "set aside": "dead" };

const isRetry = ({ state }) => state === "retrying" || state === "due";
const isNewDeadLetter = ({ state, isOld }) => state === "dead" && !isOld;
const isThumbnail = ({ tag }) => tag === "resize";
const countOf = (...conditions) =>
  CUSTOMERS * STORIES.filter((story) => conditions.every((holds) => holds(story))).length;
const groupsOf = (story) =>
  Array.from({ length: CUSTOMERS }, (_, number) => `customer-${STORIES.indexOf(story) * CUSTOMERS + number}`);

async function bodiesOf(operation, fields) {
  const bodies = [];
  let cursor;
  do {
    const page = await call(operation, { queue: QUEUE, ...fields, cursor, limit: 250 });
    bodies.push(...(page.messages ?? []).map(({ body }) => body));
    cursor = page.cursor;
  } while (cursor);
  return bodies;
}

const send = (story, which, tag, isUnique) =>
  call("send", {
    queue: QUEUE,
    entries: groupsOf(story).map((group) => ({
      body: `${group} ${which}`,
      group,
      tag,
      dedup_id: isUnique ? group : undefined,
    })),
  });
const receive = async () => (await call("receive", { queues: [QUEUE], max: 250, lease: "1h", wait: 0 })).messages ?? [];
const settle = (messages, kind, fields) =>
  call("settle", { queue: QUEUE, kind, entries: messages.map(({ receipt }) => ({ receipt, ...fields })) });
const clusterMs = async () => (await call("node-status")).cluster_ms;

/** Where each job should be. A step of the guide changes that for some stories. */
class Jobs {
  places = new Map(STORIES.map((story) => [story, LISTED_AS[story.state]]));

  /** Every first job is delivered before the deploy, so that only the time of its failure can tell. */
  async create(attributes) {
    const leases = new Map();
    await call("queue-create", { queue: QUEUE, attributes: { dedup_mode: "until_done", ...attributes } });
    for (const story of STORIES) {
      await send(story, "first", story.tag, story.isUnique);
      leases.set(story, await receive());
      if (story.isOld) {
        const [kind, delay] = story.state === "dead" ? ["reject"] : ["fail", "1h"];
        await settle(leases.get(story), kind, { reason: "card reported stolen", delay });
      }
    }
    const before = await clusterMs();
    this.deploy = new Date(before + 500);
    await until(async () => (await clusterMs()) > before + 1000);
    await tool("failed", "park", QUEUE, "--all");
    for (const story of STORIES.filter(({ isOld }) => !isOld)) {
      await this.endAttempts(story, leases.get(story));
    }
    for (const story of STORIES) {
      await send(story, "second", "resize", story.isSuperseded);
    }
    await until(async () => (await stats(QUEUE)).ready === countOf() + countOf(({ state }) => state === "due"));
    await this.check();
  }

  async endAttempts({ state, failedOnce }, messages) {
    const reason = traceback(NEW_ERROR);
    if (failedOnce) {
      await settle(messages, "fail", { reason, delay: 0 });
    }
    if (state === "postponed") {
      await settle(failedOnce ? await receive() : messages, "release", { delay: "6h" });
    } else if (state === "dead") {
      await settle(messages, "reject", { reason });
    } else {
      await settle(messages, "fail", { reason, delay: state === "due" ? "1ms" : "1h" });
    }
  }

  /** The first jobs of the stories that meet all conditions are now in this place, and nothing else has changed. */
  async expectMoved(place, ...conditions) {
    for (const story of STORIES.filter((one) => conditions.every((holds) => holds(one)))) {
      this.places.set(story, this.places.get(story) === "deleted" ? "deleted" : place);
    }
    await this.check();
  }

  bodiesIn(place) {
    return STORIES.flatMap((story) =>
      groupsOf(story).flatMap((group) => [
        ...(this.places.get(story) === place ? [`${group} first`] : []),
        ...(place === "ready" ? [`${group} second`] : []),
      ]),
    );
  }

  async check() {
    for (const place of ["ready", "scheduled", "dead"]) {
      const found = await (place === "dead" ? bodiesOf("failed-list") : bodiesOf("peek", { state: place }));
      assert.deepEqual(found.sort(), this.bodiesIn(place).sort(), place);
    }
  }

  /** A repaired worker gets each group's jobs in order, and none behind a job that is postponed or set aside. */
  async expectOrderOfDeliveries() {
    const expected = {};
    for (const story of STORIES.filter(({ state }) => state !== "postponed" && state !== "set aside")) {
      for (const group of groupsOf(story)) {
        expected[group] = this.places.get(story) === "ready" ? ["first", "second"] : ["second"];
      }
    }
    const delivered = {};
    let left = Object.values(expected).flat().length;
    await until(async () => {
      const messages = await receive();
      for (const { group, body } of messages) {
        delivered[group] = [...(delivered[group] ?? []), body.split(" ")[1]];
      }
      if (messages.length > 0) {
        await settle(messages, "ack");
      }
      left -= messages.length;
      return left <= 0;
    });
    assert.deepEqual(delivered, expected);
  }

  async expectEnd() {
    assert.equal((await stats(QUEUE)).attributes.rate, 0);
    assert.deepEqual(await receive(), []);
    await call("queue-delete", { queue: QUEUE, force: true });
  }
}

const canReturn = ({ isSuperseded }) => !isSuperseded;
const RETRIED_DEAD = countOf(isNewDeadLetter, canReturn, (story) => !isThumbnail(story));
const RETRIED_NOW = countOf((story) => story.state === "retrying" && !isThumbnail(story));

exports.the_commands_of_the_guide_clean_up_a_bad_deploy = async () => {
  const page = fs.readFileSync("docs/operations/bad-deploy.md", "utf8");
  const commands = [...page.matchAll(/```sh\n(.*?)\n```/gs)].flatMap(([, block]) => block.split("\n"));
  const env = { ...process.env, PATH: `${process.env.HOLDFAST_BUILD}:${process.env.PATH}` };
  const next = async (code = 0) => {
    const result = await new Promise((resolve) => {
      exec(commands.shift(), { env }, (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }));
    });
    assert.equal(result.code, code, result.stderr);
    return code === 0 ? result.stdout : result.stdout + result.stderr;
  };
  const rowsOf = (table) => [...table.matchAll(/^ *(\d+) .*Z {2}(.*)$/gm)].map(([, n, error]) => [Number(n), error]);
  const jobs = new Jobs();
  await jobs.create({});

  await next();
  assert.match(await next(), /leased +0\b/);
  assert.deepEqual(await receive(), []);

  assert.match(commands.shift(), /^deploy=\S+Z$/);
  env.deploy = jobs.deploy.toISOString();
  assert.deepEqual(rowsOf(await next()), [[countOf(isRetry), NEW_ERROR]]);
  assert.deepEqual(rowsOf(await next()), [[countOf(isNewDeadLetter), NEW_ERROR]]);
  assert.deepEqual((await next()).match(/customer-\d+ (first|second)/g), ["customer-17 first"]);
  await jobs.check();

  assert.equal(await next(), `${countOf(isRetry, isThumbnail)} would be deleted\n`);
  await jobs.check();
  assert.equal(await next(), `${countOf(isRetry, isThumbnail)} deleted\n`);
  await jobs.expectMoved("deleted", isRetry, isThumbnail);
  assert.equal(await next(), `${countOf(isNewDeadLetter, isThumbnail)} deleted\n`);
  await jobs.expectMoved("deleted", isNewDeadLetter, isThumbnail);

  assert.match(await next(1), RegExp(`^${RETRIED_DEAD} retried\n.* ${CUSTOMERS} skipped.* dedup id\n$`));
  await jobs.expectMoved("ready", isNewDeadLetter, canReturn);
  assert.equal(await next(), `${RETRIED_NOW} retried\n`);
  await jobs.expectMoved("ready", isRetry);
  await next();
  assert.equal((await stats(QUEUE)).attributes.rate, 500);
  await next();
  await jobs.expectOrderOfDeliveries();
  await next();
  assert.deepEqual(commands, []);
  await jobs.expectEnd();
};

exports.the_console_follows_the_guide_for_a_bad_deploy = async (reader) => {
  const jobs = new Jobs();
  const enter = async (name, value) => {
    await reader.page.waitForSelector(`#tools [name=${name}]`);
    await reader.page.$eval(
      `#tools [name=${name}]`,
      (input, text) => Object.assign(input, { value: text }).dispatchEvent(new Event("input")),
      value,
    );
    await reader.wait((part, wanted) => location.hash.includes(part) === wanted, `${name}=`, value !== "");
  };
  const expectTotal = (total) =>
    reader.wait(
      (wanted) =>
        !document.querySelector("[aria-busy]") &&
        [...document.querySelectorAll("[data-key=Errors] td.number")].map((cell) => cell.textContent).join() === wanted,
      total.toLocaleString("en-US"),
    );
  const openList = async (...tabs) => {
    const inTokyo = new Date(jobs.deploy.getTime() + 9 * 3600 * 1000); // the browser's zone
    for (const tab of tabs) {
      await reader.press(tab);
    }
    await reader.sees(NEW_ERROR);
    await enter("since", inTokyo.toISOString().slice(0, -1));
  };
  const deleteThumbnails = async (condition, noun) => {
    const total = countOf(condition, isThumbnail);
    await enter("tag", "resize");
    await expectTotal(total);
    await reader.press("Delete matching");
    await reader.sees(`${total} ${noun} with the tag “resize” and a failure since`, "dialog[open]");
    await jobs.check();
    await reader.answer({}, `Deleted ${total} messages`);
    await jobs.expectMoved("deleted", condition, isThumbnail);
    await enter("tag", "");
  };
  const setRate = async (rate) => {
    await reader.press("Settings");
    await reader.does(["Change", "rate"], { value: rate }, "Changed");
    assert.equal((await stats(QUEUE)).attributes.rate, rate);
  };
  await call("queue-create", { queue: DEAD_LETTER_QUEUE });
  await jobs.create({ dead_letter: DEAD_LETTER_QUEUE });

  await reader.open(`queue/${QUEUE}`);
  await reader.does("Pause", {}, "Paused");
  assert.deepEqual(await receive(), []);

  await openList("Scheduled", "Retrying");
  await expectTotal(countOf(isRetry));
  await reader.inspect();
  await enter("group", "customer-17");
  await expectTotal(1);
  await enter("group", "");
  await expectTotal(countOf(isRetry));
  await deleteThumbnails(isRetry, "messages");
  await openList("Dead letters");
  await expectTotal(countOf(isNewDeadLetter));
  await reader.inspect();
  await deleteThumbnails(isNewDeadLetter, "dead letters");

  await expectTotal(RETRIED_DEAD + CUSTOMERS);
  await reader.does("Retry matching", {}, `Retried ${RETRIED_DEAD} messages. ${CUSTOMERS} skipped`);
  await jobs.expectMoved("ready", isNewDeadLetter, canReturn);
  await openList("Scheduled", "Retrying");
  await reader.press("Retry matching now");
  await reader.sees(`Retrying ${RETRIED_NOW} messages`, "#outcome");
  await jobs.expectMoved("ready", isRetry);
  await setRate(500);
  await reader.press("Resume");
  await jobs.expectOrderOfDeliveries();
  await setRate(0);
  await jobs.expectEnd();
  await call("queue-delete", { queue: DEAD_LETTER_QUEUE, force: true });
};
