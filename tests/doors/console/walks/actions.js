// Every button that changes something acts once, and on what the page shows, however slow the responses are.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { call, consume, fill, gateway, startGateway, stats, until } = require("../cluster.js");
const { CASES, LOOKING } = require("../buttons.js");

const SPEC = "proto/spec/operations";
const spec = fs.readdirSync(SPEC).map((file) => fs.readFileSync(`${SPEC}/${file}`, "utf8"));
const CHANGES = [
  ...[...spec.join("\n").matchAll(/^\[(\w+)\]\nnumber = \d+\nkind = "logged"/gm)].map(([, name]) =>
    name.toLowerCase().replaceAll("_", "-"),
  ),
  ...["transfer", "member-add", "member-remove", "cluster-upgrade", "connection-close", "import", "key"],
];

/** In the page: record the requests that change something, and keep responses back between hold() and release(). */
function installLine(changes) {
  const real = fetch;
  let gate;
  window.line = {
    sent: [],
    answered: 0,
    hold() {
      gate = new Promise((resolve) => {
        this.release = resolve;
      });
    },
  };
  window.fetch = async (path, options) => {
    const operation = path.split("/").at(-1);
    const body = typeof options.body === "string" ? options.body : "";
    const isChange = changes.includes(operation) && !body.includes('"dry_run":true');
    if (isChange) {
      window.line.sent.push({ operation, body });
    }
    let response = isChange && window.line.withholds ? Response.json({}) : await real(path, options);
    if (operation === "nodes" && window.line.nodes && response.ok) {
      response = Response.json((await response.json()).map((one) => ({ ...one, ...window.line.nodes })));
    }
    window.line.answered += isChange ? 1 : 0;
    await gate;
    return response;
  };
}

/** A fresh page that does not refresh by itself, so that only the test decides when it loads. */
async function begin({ page }) {
  await page.reload();
  await page.evaluate(installLine, CHANGES);
  await page.select("#pace", "0");
}

const hold = ({ page }) => page.evaluate(() => window.line.hold());
const release = ({ page }) => page.evaluate(() => window.line.release());
const sent = ({ page }) => page.evaluate(() => window.line.sent);
const load = ({ page }) => page.select("#pace", "0");
const clearOutcome = ({ page }) => page.$eval("#outcome", (outcome) => outcome.replaceChildren());

async function clickWhileLoading(reader, button) {
  await hold(reader);
  await load(reader);
  assert.equal(await button.evaluate((one) => one.ariaDisabled), "true");
  await button.click();
  await release(reader);
  await reader.sees("");
  assert.equal(await reader.page.$("dialog[open]"), null);
  assert.deepEqual(await sent(reader), []);
}

/** A double click, and another click while the response is on its way. */
async function clickImpatiently(reader, button) {
  await hold(reader);
  await button.click({ count: 2 });
  await button.click();
  await release(reader);
}

async function exercise(reader, { path, name, beside, choose, answer, file, said, requests, target, line = {} }) {
  const { page } = reader;
  await page.evaluate((given) => Object.assign(window.line, { sent: [], withholds: false, nodes: null }, given), line);
  await reader.open(path);
  await load(reader);
  await clearOutcome(reader);
  if (choose) {
    await reader.sees("");
    await page.click(choose);
  }
  let button = await reader.find(name, beside);
  const offered = await reader.texts("main button:not(.text)");
  await clickWhileLoading(reader, button);

  for (const [at, fields] of [answer ?? []].flat().entries()) {
    await button.click({ count: 2 });
    await reader.wait(
      (old) =>
        document.querySelector("dialog[open] .primary:not([aria-disabled])") &&
        (old.closest("main") || !old.isConnected),
      button,
    );
    assert.deepEqual(await sent(reader), [], `before answer ${at}`);
    await reader.fill(fields);
    if (file) {
      await (await page.$("dialog [name=file]")).uploadFile(file);
    }
    button = await page.$("dialog[open] .primary");
  }
  await clickImpatiently(reader, button);
  await reader.sees(...[said].flat().concat("#outcome").slice(0, 2));
  const changes = await sent(reader);
  assert.deepEqual(
    changes.map(({ operation }) => operation),
    [requests].flat(),
  );
  assert.ok(
    changes.every(({ body }) => body.includes(target ?? "")),
    `${JSON.stringify(changes)} lacks ${target}`,
  );
  assert.doesNotMatch(String(await reader.texts("dialog[open]")), /The action failed/);
  await page.$eval("dialog", (dialog) => dialog.close());
  return offered;
}

exports.every_button_acts_once_and_not_while_its_page_loads = async (reader) => {
  const [offered, pressed] = [new Set(), new Set(LOOKING)];
  await begin(reader);
  for await (const one of CASES()) {
    const names = await exercise(reader, one).catch((cause) => {
      throw new Error(`${one.name} on ${one.path}`, { cause });
    });
    for (const name of names) {
      offered.add(name);
    }
    pressed.add(one.name);
  }
  assert.deepEqual(
    [...offered].filter((name) => !pressed.has(name)),
    [],
    "these buttons need a case in buttons.js",
  );
};

async function failed(queue, kind, tags) {
  await call("queue-create", { queue, attributes: { retry: "fixed", retry_initial: "1h", retry_max: "1h" } });
  for (const [tag, count] of tags) {
    await fill(queue, count, { tag });
    await consume(queue, count, kind, "timeout");
  }
}

exports.a_button_never_acts_on_the_previous_filter = async (reader) => {
  await begin(reader);
  for (const [queue, name] of [
    ["stale/these", "Retry these now"],
    ["stale/all", "Retry all now"],
  ]) {
    await failed(queue, "fail", [
      ["resize", 2],
      ["invite", 5],
    ]);
    await reader.open(`queue/${queue}?tab=retrying`);
    const button = await reader.find(name);
    await hold(reader);
    await reader.page.type("[name=tag]", "resize");
    await button.click();
    await release(reader);
    await reader.press("Retry matching now");
    await reader.sees("Retrying 2 messages", "#outcome");
    assert.equal((await stats(queue)).ready, 2);
    await clearOutcome(reader);
  }

  // If the new list cannot be loaded, the old one stays on the screen.
  await reader.open("queue/stale/all?tab=retrying");
  const button = await reader.find("Retry all now");
  await reader.page.setOfflineMode(true);
  await reader.page.type("[name=tag]", "x");
  await reader.sees("not responding", "#connection");
  assert.equal(await button.evaluate((one) => one.ariaDisabled), "true");
  await reader.page.setOfflineMode(false);
};

exports.the_second_click_of_a_double_click_spares_the_next_row = async (reader) => {
  const [queue, { mouse }] = ["stale/rows", reader.page];
  await failed(queue, "reject", [["mail", 3]]);
  await begin(reader);
  await reader.open(`queue/${queue}?tab=parked`);
  await reader.press("Retry");
  await reader.sees("1 message ready again", "#outcome");
  await (await reader.find("Retry")).hover();
  await mouse.down({ clickCount: 2 });
  await mouse.up({ clickCount: 2 });
  assert.equal((await sent(reader)).length, 1);
};

/** Begin to delete all dead letters, and keep the response to the first step back. Returns how many are gone. */
async function deleteFirstPart(reader, queue) {
  await failed(queue, "reject", Array(10).fill(["mail", 250]));
  await begin(reader);
  await reader.open(`queue/${queue}?tab=dead`);
  await reader.press("Delete all");
  await reader.fill({ confirmed: queue });
  await hold(reader);
  await reader.page.click("dialog[open] .primary");
  await reader.wait(() => window.line.answered === 1);
  const { dead } = await stats(queue);
  assert.ok(dead > 0 && dead < 2500, `${dead} are left`);
  return (2500 - dead).toLocaleString("en-US");
}

exports.an_interrupted_deletion_says_how_much_it_has_deleted = async (reader) => {
  const gone = await deleteFirstPart(reader, "interrupted/gateway");
  gateway.process.kill("SIGKILL");
  await once(gateway.process, "exit");
  await release(reader);
  await reader.sees(`Deleted at least ${gone} of 2,500 messages`, "dialog [role=alert]");
  await startGateway();
};

exports.closing_the_dialog_stops_a_deletion_and_says_how_far_it_got = async (reader) => {
  const gone = await deleteFirstPart(reader, "interrupted/escape");
  await reader.page.keyboard.press("Escape");
  await release(reader);
  await reader.sees(`Deleted ${gone} of 2,500 messages. The action has stopped`, "#outcome");
  assert.equal((await sent(reader)).length, 1);
};

exports.a_reload_asks_before_it_ends_a_retry_and_says_how_far_it_got = async (reader) => {
  const [queue, { page }] = ["interrupted/reload", reader];
  await failed(queue, "reject", [["mail", 250]]);
  await begin(reader);
  await reader.open(`queue/${queue}?tab=dead`);
  await reader.press("Retry all");
  await reader.fill({ rate: 1 });
  await page.click("dialog[open] .primary");
  await until(async () => (await stats(queue)).ready >= 2);
  const questions = [];
  page.once("dialog", (question) => questions.push(question.type()) && question.accept());
  await page.reload();
  assert.deepEqual(questions, ["beforeunload"]);
  const said = await reader.wait(() => /Retried at least (\d+) of 250 messages/.exec(document.body.textContent)?.[1]);
  const unreported = (await stats(queue)).ready - Number(await said.jsonValue());
  assert.ok(unreported === 0 || unreported === 1, `${unreported} more were retried`);
};
