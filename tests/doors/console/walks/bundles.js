// Bundles: their progress, the parts that hold one up, and cancel.
const assert = require("node:assert/strict");
const { call, consume, fill, stats, until } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.a_bundle_leads_to_its_dead_part_and_can_be_cancelled = async (reader) => {
  const [queue, rows] = ["bundles/imports", "bundles/rows"];
  const open = async (bundle, parts) => {
    await call("bundle-open", { queue, bundle });
    await fill(rows, parts, { bundle, bundle_queue: queue });
  };
  await call("queue-create", { queue });
  await call("queue-create", { queue: rows, attributes: { max_failures: 1, lease: "1h" } });
  await open("import-7", 4);
  await call("bundle-close", { queue, bundle: "import-7", final_job: { body: "build the index" } });
  await consume(rows, 3, "ack");
  await consume(rows, 1, "fail", "not a number");
  const [dead] = (await call("bundle-show", { queue, bundle: "import-7" })).parts;
  await open(MARKUP, 60);

  await reader.open(`queue/${queue}`, "stuck");
  assert.deepEqual(await reader.texts("[data-head='Progress']"), ["3 of 4", "0 of 60"]);
  assert.deepEqual(await reader.page.$$eval("#tab progress", (bars) => bars.map((bar) => bar.position)), [0.75, 0]);
  await reader.inspect();
  await reader.press(MARKUP);
  await reader.sees("the first of 60 parts");
  await reader.inspect();
  await reader.does("Cancel", {}, "Cancelled the bundle");
  await until(async () => (await stats(rows)).ready === 0);
  await reader.sees("0 succeeded, 0 pending, 0 dead, 60 removed");

  await reader.press("Bundles");
  await reader.press("import-7");
  await reader.sees("The final job waits for 1 dead part");
  await reader.press(dead.id);
  await reader.sees("not a number", "dialog[open]");
  await reader.press("Retry");
  await reader.sees("1 message ready again", "#outcome");

  // A part leads back to its bundle, and the bundle to its final job.
  await reader.open(`queue/${rows}?tab=ready&message=${dead.id}`);
  await reader.sees("import-7", "dialog[open]");
  await reader.press("import-7");
  await consume(rows, 1, "ack");
  await reader.sees("4 succeeded, 0 pending, 0 dead, 0 removed");
  await reader.press((await call("bundle-show", { queue, bundle: "import-7" })).bundle_info.final_id);
  await reader.sees("build the index", "dialog[open] pre.body");

  // The tab stays while the queue has only bundles that have ended.
  await reader.open(`queue/${queue}?tab=ready`);
  await reader.press("Bundles");
  await reader.sees("finished", "#tab");
  assert.deepEqual(await reader.texts("[data-head='State']"), ["cancelled", "finished final job waiting"]);
  await reader.open(`queue/${queue}?tab=bundles&bundle=import-9`, "no bundle of that name");

  await reader.open("topics"); // The queue's page would report the deletion as an error.
  await call("queue-delete", { queue, force: true });
  await call("queue-delete", { queue: rows, force: true });
};

exports.the_one_stuck_import_among_200_is_repaired_from_the_first_page = async (reader) => {
  const [queue, rows, dead] = ["stuck/imports", "stuck/rows", "stuck/dead"];
  const send = async (bundle, parts) => {
    await call("bundle-open", { queue, bundle, on_dead: "require_success" });
    await fill(rows, parts, { bundle, bundle_queue: queue });
    await call("bundle-close", { queue, bundle, final_job: { body: "build the index" } });
  };
  await call("queue-create", { queue });
  await call("queue-create", { queue: dead });
  await call("queue-create", { queue: rows, attributes: { max_failures: 1, lease: "1h", dead_letter: dead } });
  const others = Array.from({ length: 200 }, (_, n) => `import-${100 + n}`).filter((name) => name !== "import-231");
  await Promise.all(others.map((name) => send(name, 1)));
  await consume(rows, 199, "ack");
  await consume(queue, 199, "ack");
  // It has more dead parts than one request can retry.
  for (let half = 0; half < 2; half++) {
    await send("import-231", 150);
    await consume(rows, 150, "fail", "the currency XTS is unknown");
  }

  // These are three clicks: the bundle, "Retry all", and its confirmation.
  await reader.open("cluster", "Stuck bundles");
  await reader.sees("the currency XTS is unknown");
  await reader.inspect();
  await reader.press("import-231");
  await reader.sees("the currency XTS is unknown", "#tab");
  await reader.does("Retry all", {}, "Retried 300 messages");
  await consume(rows, 150, "ack");
  await consume(rows, 150, "ack");
  await consume(queue, 1, "ack");
  await reader.sees("done", "#tab .badge.good");

  // A bundle whose parts were purged waits for a person, and does not turn green.
  await send("purged", 2);
  await call("queue-purge", { queue: rows });
  await reader.open(`queue/${queue}?tab=bundles`, "purged");
  assert.equal((await reader.texts("[data-head='Bundle']"))[0], "purged");
  await reader.press("purged");
  await reader.sees("Every part must succeed, but 2 were removed");
  await reader.does("Release", {}, "Released the final job");
  await consume(queue, 1, "reject", "no rows");
  await reader.sees("finished without 2 parts final job dead");

  await reader.open("topics");
  for (const name of [queue, rows, dead]) {
    await call("queue-delete", { queue: name, force: true });
  }
};
