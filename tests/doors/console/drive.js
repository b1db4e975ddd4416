// Runs the walks through the console: see console.sh. A walk is a function of the reader, and its name is its claim.
// WALKS=PATTERN runs only those whose FILE/NAME matches, also long ones.
const assert = require("node:assert/strict");
const { LONG, ROOT_TOKEN, call, fill, many, start } = require("./cluster.js");
const { Reader } = require("./reader.js");

const QUEUES = LONG ? 10000 : 120;
const BATCHES = LONG ? 4000 : 1; // of 250 messages
// The leader dies in first.js, and its node stays away until the last file.
const FILES = [
  "jobs",
  "bundles",
  "kept",
  "losses",
  "first",
  ...(LONG || process.env.WALKS
    ? ["queues", "messages", "failed", "tasks", "push", "topics", "users", "viewer", "people", "figures", "nodes"]
    : []),
];

async function walkAll(reader, files) {
  const walksOf = (file) => Object.entries(require(`./walks/${file}.js`)).map((walk) => [file, ...walk]);
  for (const [file, name, walk] of files.flatMap(walksOf)) {
    if (`${file}/${name}`.match(process.env.WALKS)) {
      const began = Date.now();
      await walk(reader);
      assert.deepEqual(reader.errors, []);
      console.log(`console: ${name} (${Date.now() - began} ms)`);
    }
  }
}

async function main() {
  const reader = new Reader();
  await start();
  await reader.start();
  try {
    await reader.signIn({ token: ROOT_TOKEN });
    await reader.sees("root", "#who");
    await walkAll(reader, ["definitions"]); // these export and import every queue
    await walkAll(reader, process.env.WALKS ? ["bad_deploy_guide", "bad_deploy"] : []); // these kill leaders, so they need all nodes
    await walkAll(reader, process.env.WALKS ? ["actions", "truth"] : []); // these leave queues and users behind
    await reader.open("topics"); // the first page would count the queues while they are being created
    await many(QUEUES, (i) => call("queue-create", { queue: `many/${String(i).padStart(4, "0")}` }));
    await many(BATCHES, () => fill("many/0077", 250));
    await walkAll(reader, FILES);
  } catch (error) {
    const screen = await reader.page.$$eval("#connection, main, #outcome, dialog[open]", (all) =>
      all.map((one) => one.innerText.slice(0, 1200)),
    );
    console.error(error, screen.join("\n"), reader.errors);
    process.exitCode = 1;
  }
  await reader.browser.close();
  process.exit();
}

main();
