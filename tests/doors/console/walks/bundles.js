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

  await reader.open(`queue/${queue}`, "held up");
  assert.deepEqual(await reader.texts("[data-head='Progress']"), ["0 of 60", "3 of 4"]);
  assert.deepEqual(await reader.page.$$eval("#tab progress", (bars) => bars.map((bar) => bar.position)), [0, 0.75]);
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
  assert.deepEqual(await reader.texts("[data-head='State']"), ["cancelled", "finished"]);
  await reader.open(`queue/${queue}?tab=bundles&bundle=import-9`, "no bundle of that name");

  await reader.open("topics"); // The queue's page would report the deletion as an error.
  await call("queue-delete", { queue, force: true });
  await call("queue-delete", { queue: rows, force: true });
};
