// The console and the CLI read each other's files of definitions.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { WORK, call, tool } = require("../cluster.js");

const EXAMPLE = /```json\n(.*?)```/s.exec(fs.readFileSync("docs/definitions.md", "utf8"))[1];
let files = 0;

function saved(content) {
  const path = `${WORK}/definitions-${files++}.json`;
  fs.writeFileSync(path, content);
  return path;
}

async function imports(reader, content, ...said) {
  await (await reader.page.$("[name=file]")).uploadFile(saved(content));
  await reader.answer({}, ...said);
}

async function removeExample() {
  const nothing = { prefix: "shop/", policies: [], queues: [], topics: [] };
  await tool("apply", saved(JSON.stringify(nothing)), "--prune", "--force");
  await call("user-remove", { user: "shop" });
}

exports.an_import_names_the_line_of_a_mistake_and_creates_nothing = async (reader) => {
  const before = await tool("export");
  await reader.open("cluster");
  await reader.press("Import");
  for (const [from, to, said] of [
    ['"shop/dead"}\n', '"shop/dead"},\n', "Line 7: trailing comma: remove it"],
    ['"topics": [', '"topics": [ // new', "Line 9: JSON has no comments"],
    ['"2m"', "\u201c2m\u201d", "Line 6: curly quotes"],
    ['"2m"', '"13h"', "Line 6: queue shop/mail: attribute lease must be from 1s to 12h"],
    ['"lease"', '"leas"', "Line 6: queue shop/mail: there is no attribute leas"],
    ['"name": "shop/dead"', '"name": "shop dead"', "Line 7: queue shop dead: queue is not a name"],
    ['"name": "shop/dead"', '"name": "shop/mail"', "Line 7: queue shop/mail: it is defined twice"],
    ['"shop/mail", "key"', '"shop/male", "key"', "Line 13: rule shop/male digest: there is no queue shop/male"],
    ['"filter"', '"filtre"', 'Line 10: unknown field "filtre"'],
    ['"manage"', '"admin"', "Line 17: grant shop shop/*: rights must be"],
  ]) {
    await imports(reader, EXAMPLE.replace(from, to), said, "dialog");
  }
  await imports(reader, Buffer.from(`\ufeff${EXAMPLE}`, "utf16le"), "save it as UTF-8", "dialog");
  await imports(reader, EXAMPLE.replace("30 8", "61 8"), "Line 13: rule shop/mail digest: ", "dialog");
  assert.equal(await tool("export"), before);

  await imports(
    reader,
    EXAMPLE,
    "Created 1 policy, 2 queues, 1 topic, 1 subscription, 1 recurring rule, 1 user and 1 grant.",
  );
  await removeExample();
};

exports.the_console_and_the_cli_read_each_others_files = async (reader) => {
  await tool("apply", saved(EXAMPLE));
  const exported = await tool("export");
  await reader.open("cluster");
  for (const content of [exported, `\ufeff${EXAMPLE.replaceAll("\n", "\r\n")}`]) {
    await removeExample();
    await reader.press("Import");
    await imports(reader, content, "2 queues, 1 topic, 1 subscription, 1 recurring rule, 1 user");
    assert.equal(await tool("export"), exported);
  }
  await reader.does("Export", { prefix: "shop/" }, "1 policy, 2 queues, 1 topic, 1 recurring rule and 1 user");
  const file = await reader.downloaded("holdfast-definitions.json");
  assert.equal(await tool("apply", file, "--prune"), "No changes.");
  fs.rmSync(file);
  await removeExample();
};

exports.filters_push_targets_and_topic_settings_survive_both_exports = async (reader) => {
  const file = JSON.parse(EXAMPLE);
  const settings = { check_after: 0, check_interval: "2m", check_max: 3, max_held: 1000 };
  const where = "region = 'eu' AND amount > 100";
  file.recurring = [];
  Object.assign(file.topics[0], settings).subscriptions[0].where = where;
  file.queues[1].attributes = { max_inflight: 0 };
  file.push = [
    { queue: "shop/dead", url: "http://127.0.0.1:1/not-allowed", unsigned: true },
    { queue: "shop/mail", url: "http://127.0.0.1:1/not-allowed?key=1", timeout: "5s", reject_on: "400,422" },
  ];
  await tool("apply", saved(JSON.stringify(file)));
  const exported = await tool("export");
  const [{ check_after = 0, check_interval, check_max, max_held, subscriptions }] = (
    await call("topic-show", { topic: "shop/orders" })
  ).topics;
  assert.deepEqual(
    [check_after, check_interval, check_max, max_held, subscriptions[0].where],
    [0, 120000, 3, 1000, where],
  );
  assert.match(exported, /"check_interval": "2m"/);
  await reader.open("cluster");
  await reader.does("Export", { prefix: "shop/" }, "2 queues");
  const download = await reader.downloaded("holdfast-definitions.json");
  assert.equal(await tool("apply", download, "--prune"), "No changes.");
  for (const content of [exported, fs.readFileSync(download)]) {
    await removeExample();
    await reader.press("Import");
    await imports(reader, content, "2 queues");
    assert.equal(await tool("export"), exported);
  }
  fs.rmSync(download);
  await tool("apply", saved(EXAMPLE));
  assert.doesNotMatch(await tool("export"), /check_|max_held/); // what a file leaves out is reset
  await removeExample();
};
