// Parking, selecting and retrying at a rate, on 20,000 failed jobs: once with commands, and once in the browser.
// Only a quiet machine keeps a rate from below, so that bound is checked only with HOLDFAST_TIMING.
const assert = require("node:assert/strict");
const { exec, spawn } = require("node:child_process");
const { once } = require("node:events");
const { promisify } = require("node:util");
const { call, local, stats, traceback, until } = require("../cluster.js");

const QUEUE = "chores";
const RATE = 500;
const BATCH = 250;
const TAGS = ["resize", "invite", "invoice"];
const httpError = (status) =>
  `httpx.HTTPStatusError: Client error '${status}' for url 'https://api.example.org/17'\nFor more information check: x`;
const ERRORS = [
  "KeyError: 'locale'", // This one hits every kind.
  httpError("429 Too Many Requests"),
  httpError("404 Not Found"),
  "sqlalchemy.exc.OperationalError: no such column: plan\n[SQL: SELECT plan]\n(Background on this error at: x)",
  "ValidationError: 1 validation error for Invoice\namount\n  Field required",
];
const ERRORS_OF = { resize: [0, 2], invite: [0, 1], invoice: [0, 3, 4] };
const JOBS = Array.from({ length: 20000 }, (_, number) => {
  const tag = TAGS[number % 3];
  const errors = ERRORS_OF[tag];
  return { number, tag, key: `customer-${number % 199}`, error: errors[Math.floor(number / 3) % errors.length] };
});
const isUrgent = ({ key, tag }) => key === "customer-17" && tag === "invoice";
const isKept = ({ tag }) => tag !== "resize";
const countOf = (condition) => JOBS.filter(condition).length;
const withCommas = (number) => number.toLocaleString("en-US");

/**
 * Every fourth batch is retried, and the others are dead letters, in a dead-letter queue if there is one. The retries
 * of the first `dueBatches` of those are due, and the others wait.
 */
async function failAll(attributes, dueBatches = 0) {
  const due = [];
  await call("queue-create", { queue: QUEUE, attributes });
  for (let at = 0; at < JOBS.length; at += BATCH) {
    const batch = JOBS.slice(at, at + BATCH);
    await call("send", {
      queue: QUEUE,
      entries: batch.map(({ number, tag, key }) => ({ body: `${number}`, tag, keys: [key] })),
    });
    const { messages } = await call("receive", { queues: [QUEUE], max: BATCH, lease: "1h" });
    const waits = (at / BATCH) % 4 === 0;
    const entries = messages.map(({ receipt, body }) => ({
      receipt,
      reason: traceback(ERRORS[JOBS[body].error]),
      delay: waits ? "1h" : undefined,
    }));
    if (waits && due.length < dueBatches) {
      due.push(entries.map((entry) => ({ ...entry, delay: "1ms" })));
    } else {
      await call("settle", { queue: QUEUE, kind: waits ? "fail" : "reject", entries });
    }
  }
  for (const entries of due) {
    await call("settle", { queue: QUEUE, kind: "fail", entries });
  }
  await until(async () => (await stats(QUEUE)).ready === dueBatches * BATCH);
}

async function expectIn(operation, condition) {
  const numbers = [];
  let cursor;
  do {
    const page = await call(operation, { queue: QUEUE, cursor, limit: operation === "peek" ? BATCH : 1000 });
    numbers.push(...(page.messages ?? []).map(({ body }) => Number(body)));
    cursor = page.cursor;
  } while (cursor);
  assert.deepEqual(
    numbers.sort((a, b) => a - b),
    JOBS.filter(condition).map(({ number }) => number),
  );
}

async function expectState(isReady, isDead) {
  await expectIn("peek", isReady);
  await expectIn("failed-list", isDead);
  assert.equal((await stats(QUEUE)).scheduled, 0);
}

const readyNow = () =>
  until(() =>
    stats(QUEUE).then(
      ({ ready }) => ({ ready, at: performance.now() }),
      () => undefined,
    ),
  );

/** Watch a retry that has begun or is about to, and kill the leader in its first third. */
async function expectRateAcrossFailover() {
  const [before, total] = [(await readyNow()).ready, countOf(isKept)];
  const samples = [];
  let killed;
  await until(async () => {
    const sample = await readyNow();
    samples.push(...(sample.ready > before ? [sample] : []));
    if (!killed && sample.ready > total / 3) {
      killed = await local("leader");
      await local("kill", killed);
    }
    return sample.ready === total;
  });
  await local("start-node", killed);
  const rateOf = (from, to) => (1000 * (to.ready - from.ready)) / (to.at - from.at);
  const whole = rateOf(samples[0], samples.at(-1));
  const spans = samples.map((from) => [from, samples.find(({ at }) => at - from.at >= 5000)]).filter(([, to]) => to);
  const fastest = Math.max(...spans.map((span) => rateOf(...span)));
  console.log(
    `console: ${whole.toFixed(0)} retries a second for ${RATE}, and ${fastest.toFixed(0)} in the fastest 5 s`,
  );
  assert.ok(whole <= 1.1 * RATE);
  assert.ok(!process.env.HOLDFAST_TIMING || (whole >= 0.9 * RATE && fastest <= 1.1 * RATE));
}

exports.commands_park_and_clean_up_a_bad_deploy = async () => {
  const commands = [
    "holdfast queue pause chores --reason 'bad deploy'",
    "holdfast stats chores",
    "holdfast failed park chores --all",
    "holdfast failed list chores",
    "holdfast failed list chores --tag invite --by-error",
    "holdfast failed list chores --error KeyError --limit 3",
    "holdfast failed list chores --key customer-17 --tag invoice",
    "holdfast failed retry chores --key customer-17 --tag invoice",
    "holdfast failed delete chores --tag resize",
    "holdfast queue resume chores",
    `holdfast failed retry chores --all --rate ${RATE}`,
  ];
  const env = { ...process.env, PATH: `${process.env.HOLDFAST_BUILD}:${process.env.PATH}` };
  const next = async () => (await promisify(exec)(commands.shift(), { env })).stdout;
  const counts = (table) => [...table.matchAll(/^ *(\d+) /gm)].map(([, number]) => Number(number));
  const countsOf = (condition) =>
    ERRORS.map((_, error) => countOf((job) => job.error === error && condition(job)))
      .filter(Boolean)
      .sort((a, b) => b - a);
  await failAll({ max_failures: 100, max_crashes: 3 }, 8);

  await next();
  assert.equal((await call("explain", { queue: QUEUE })).reason, "paused");
  assert.match(await next(), /leased +0\b/);
  assert.equal(await next(), "5000 parked\n");
  const table = await next();
  assert.deepEqual(
    counts(table),
    countsOf(() => true),
  );
  assert.match(table, /Z {2}\S+Z {2}httpx.HTTPStatusError: Client error '429 Too Many Requests'/);
  assert.deepEqual(
    counts(await next()),
    countsOf(({ tag }) => tag === "invite"),
  );
  assert.equal((await next()).match(/KeyError/g).length, 3);
  assert.equal((await next()).match(/key customer-17 /g).length, 20);
  assert.equal(await next(), `${countOf(isUrgent)} retried\n`);
  await expectState(isUrgent, (job) => !isUrgent(job));
  assert.equal(await next(), `${countOf((job) => !isKept(job))} deleted\n`);
  await expectState(isUrgent, (job) => isKept(job) && !isUrgent(job));
  await next();

  const interrupted = spawn("sh", ["-c", `exec ${commands[0]}`], { env });
  const said = once(interrupted.stdout, "data");
  await until(async () => (await readyNow()).ready > countOf(isUrgent));
  interrupted.kill("SIGINT");
  assert.deepEqual(await once(interrupted, "exit"), [1, null]);
  const { ready } = await readyNow();
  assert.equal(String(await said), `${ready - countOf(isUrgent)} retried\n`);
  const [rest] = await Promise.all([next(), expectRateAcrossFailover()]);
  assert.equal(rest, `${countOf(isKept) - ready} retried\n`);
  await expectState(isKept, () => false);
  assert.deepEqual(commands, []);
  await call("queue-delete", { queue: QUEUE, force: true });
};

exports.the_console_cleans_up_a_bad_deploy = async (reader) => {
  const type = async (name, text) => {
    await reader.page.type(`#tools [name=${name}]`, text);
    await reader.wait((part) => location.hash.includes(part), `${name}=${text}`);
  };
  const expectTotal = (total) =>
    reader.wait(
      (wanted) =>
        [...document.querySelectorAll("[data-key=Errors] td.number")].reduce(
          (sum, cell) => sum + Number(cell.textContent.replaceAll(",", "")),
          0,
        ) === wanted,
      total,
    );
  await call("queue-create", { queue: "chores-dead" });
  await failAll({ max_failures: 100, max_crashes: 3, dead_letter: "chores-dead" }, 8);

  await reader.open(`queue/${QUEUE}?tab=retrying`, "KeyError");
  await reader.does("Pause", {}, "Paused");
  assert.equal((await stats(QUEUE)).paused, 1);
  await reader.sees("Resume");
  await reader.does("Park all", {}, "Parked 5,000 messages");
  await reader.press("Dead letters");
  await expectTotal(JOBS.length);
  assert.equal((await reader.texts("[data-key=Errors] [data-head='First seen'] time")).length, ERRORS.length);
  assert.ok(await reader.page.$eval("[data-key=Errors]", (table) => table.scrollHeight <= table.clientHeight));
  await reader.sees("resize", "[data-head=Tag]");
  await reader.sees("'429 Too Many Requests' for url", "[data-key=Errors]");
  await reader.sees("httpx.HTTPStatusError", "[data-key='Dead letters']");
  await reader.sees("For more information", "[data-key='Dead letters']", false);
  await reader.inspect();

  await type("key", "customer-17");
  await expectTotal(countOf(({ key }) => key === "customer-17"));
  await type("tag", "invoice");
  await expectTotal(countOf(isUrgent));
  await reader.does("Retry matching", {}, `Retried ${countOf(isUrgent)} messages`);
  await expectState(isUrgent, (job) => !isUrgent(job));

  await reader.open(`queue/${QUEUE}?tab=dead&tag=resize`);
  await expectTotal(countOf((job) => !isKept(job)));
  await reader.press("Delete matching");
  await reader.sees(`${withCommas(countOf((job) => !isKept(job)))} dead letters with the tag “resize”`, "dialog[open]");
  await reader.answer({}, "Deleted");
  await expectState(isUrgent, (job) => isKept(job) && !isUrgent(job));

  await reader.open(`queue/${QUEUE}?tab=dead`, "KeyError");
  await reader.press("Resume");
  await until(async () => !(await stats(QUEUE)).paused);
  const retried = `Retried ${withCommas(countOf(isKept) - countOf(isUrgent))} messages.`;
  await Promise.all([reader.does("Retry all", { rate: RATE }, retried), expectRateAcrossFailover()]);
  await expectState(isKept, () => false);
  await call("queue-delete", { queue: QUEUE, force: true });
};

exports.the_waiting_retries_of_a_bad_deploy_return_until_the_dialog_closes = async (reader) => {
  await failAll({});
  await reader.open(`queue/${QUEUE}?tab=retrying&tag=invite`, "429 Too Many Requests");
  await reader.press("Retry at a rate");
  await reader.fill({ rate: 20 });
  await reader.page.click("dialog[open] .primary");
  await until(async () => (await readyNow()).ready > 0);
  await reader.press("Close");
  await reader.sees("The retry has stopped", "#outcome");
  const { messages } = await call("peek", { queue: QUEUE, limit: BATCH });
  assert.deepEqual([...new Set(messages.map(({ tag }) => tag))], ["invite"]);
  await call("queue-delete", { queue: QUEUE, force: true });
};

exports.the_console_parks_a_bad_deploy_whose_retries_are_all_due = async (reader) => {
  await failAll({}, 20);
  await call("send", { queue: QUEUE, entries: [{ body: "new" }] });
  await reader.open(`queue/${QUEUE}`);
  await reader.does("Pause", {}, "Paused");
  await reader.press("Scheduled");
  await reader.press("Retrying");
  await reader.sees("KeyError");
  await reader.inspect();
  await reader.does("Park all", {}, "Parked 5,000 messages");
  const { ready, dead } = await stats(QUEUE);
  assert.deepEqual([ready, dead], [1, JOBS.length]);
  await call("queue-delete", { queue: QUEUE, force: true });
};
