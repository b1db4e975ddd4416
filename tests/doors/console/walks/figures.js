// Figures that are counted on demand or sampled: of a queue, its consumers, connections and a node.
const assert = require("node:assert/strict");
const { ROOT_TOKEN, call, consume, fill, launch, local, many, stats, tool, until } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.ranks_and_expressions_go_beyond_the_first_page = async (reader) => {
  await many(60, (i) => fill(`many/${5000 + i}`, i + 1, { delay: "1d" }));
  await until(async () => {
    const { queue_infos } = await call("queue-search", { prefix: "many/50", order: "scheduled", limit: 60 });
    return queue_infos?.filter(({ score }) => score).length === 60;
  });
  for (const find of ["many/50", "/50..$"]) {
    await reader.open(`queues?order=scheduled&find=${encodeURIComponent(find)}`);
    await reader.sees("many/5059", "tbody tr");
    await reader.press("Next page");
    await reader.sees("many/5009", "tbody tr");
  }
  await reader.open(`queues?find=${encodeURIComponent("/(0|9)\\1{3}$")}`, "many/9999");
  assert.deepEqual(await reader.texts("tbody a"), ["many/0000", "many/9999"]);
  await reader.open("queues?find=(", "Invalid regular expression");
};

exports.a_queue_tells_its_contents_and_redeliveries = async (reader) => {
  const queue = "many/6000";
  await until(async () => (await call("queue-history", { queue })).samples); // a rate needs a sample before
  await call("receive", { queues: [queue] });
  await fill(queue, 3, { priority: 2 });
  await fill(queue, 5);
  await consume(queue, 2, "release");
  await call("receive", { queues: [queue], lease: "1h" });
  await reader.open(`queue/${queue}?tab=contents`, "Count again");
  assert.equal(
    (await reader.texts("#tab td")).join(" ").replaceAll("\u00a0", ""),
    "Ready all 7 28B 1 Ready 2 2 8B 1 Ready 8 5 20B 0 Leased 2 1 4B 1",
  );
  await reader.inspect();
  await reader.open("queue/many/0077?tab=contents&range=1m");
  await reader.sees("1,000,000", "#tab");
  await reader.open("queue/many/6001?tab=history", "100% of the time");
  await until(async () => (await call("queue-history", { queue })).samples.at(-1).redelivered === 1);
  await reader.open(`queue/${queue}?tab=history`);
  await until(async () => /redelivered: now \S+ at most 0\.1/.test(await reader.page.content()));
  assert.match(await reader.page.content(), /empty receives: now \S+ at most 0\.1/);
  await reader.sees("100% of the time", "main", false);
};

exports.the_active_consumer_is_marked = async (reader) => {
  const queue = "many/6002";
  const worker = () => launch("holdfast", "worker", queue, "--", "true");
  const turns = (expected) => until(async () => (await reader.texts("[data-head=Status] .badge")).join() === expected);
  await call("queue-set", { queue, attributes: { single_active_consumer: true } });
  const first = worker();
  await fill(queue, 1);
  await until(async () => (await stats(queue)).acked_total);
  const second = worker();
  await reader.open(`queue/${queue}?tab=clients`);
  await turns("active,standby");
  await reader.inspect();
  first.kill();
  await turns("standby");
  await fill(queue, 1);
  await turns("active");
  await reader.open("connections", "by token");
  await until(async () => /B\/s/.test(await reader.texts("[data-head='Bytes out']")));
  second.kill();
};

exports.programs_behind_the_gateway_are_named = async (reader) => {
  const queue = "many/6004";
  await call("user-set", { user: "poller" });
  await call("grant-set", { user: "poller", scope: queue, rights: 2 });
  const token = await tool("user", "token", "poller", "t");
  await many(140, (i) => call("send", { queue, entries: [{ body: "work" }] }, ROOT_TOKEN, `sender ${i}`));
  await call("receive", { queues: [queue], max: 3, wait: "1s" }, token, MARKUP);
  await assert.rejects(call("send", { queue, entries: [{ body: "" }] }, token, "stranger"), /AccessDenied/);
  await reader.open(`queue/${queue}?tab=clients`, "127.0.0.1, api through this gateway");
  for (let page = 1; page < 3; page++) {
    const rows = String(await reader.texts("#tab td b"));
    await reader.press("Next page");
    await until(async () => String(await reader.texts("#tab td b")) !== rows);
  }
  await reader.sees(MARKUP, "tbody tr:last-child");
  assert.deepEqual(await reader.texts("tr:last-child :is([data-head=User], [data-head=Leased])"), ["poller", "3"]);
  await reader.open("connections?find=poller", MARKUP);
  assert.equal(String(await reader.texts("[data-head=Uses]")).match(/3 held/g).length, 1); // not the gateway as well
  const { connections } = await call("connection-list");
  assert.deepEqual(
    connections.filter(({ user }) => user === "poller").flatMap(({ uses = [] }) => uses.map(({ held = 0 }) => held)),
    [0],
  );
  await reader.inspect();
  await reader.press(MARKUP);
  await reader.sees("held 3");
  await call("receive", { queues: [queue], max: 200 }, token, MARKUP);
  await until(async () => /to client: now [^,]+, at most [\d.]+&nbsp;KiB/.test(await reader.page.content()));
  await reader.inspect();
  const cut = assert.rejects(call("receive", { queues: [queue], wait: "20s" }, token, MARKUP), /hang up|ECONNRESET/);
  await reader.does("Disconnect", {}, "Disconnected");
  await cut;
  await reader.sees("0 open sockets");
};

exports.a_node_shows_its_process = async (reader) => {
  const now = () => call("node-status", { want_process: true, range: "hour" });
  await call("topic-create", { topic: "nowhere" });
  await call("publish", { topic: "nowhere", entries: [{ body: "" }] });
  await call("queue-create", { queue: "brief" });
  const before = (await now()).samples.at(-1);
  await call("queue-delete", { queue: "brief" });
  await until(async () => (await now()).samples.at(-1).queues_deleted > (before.queues_deleted ?? 0));
  const { files, count, limit, samples } = await now();
  assert.ok(count < files && files < limit && samples.at(-1).syncs > before.syncs);
  for (const figure of ["sync_us", "peer_in", "peer_out"]) {
    assert.ok(samples.at(-1)[figure] > before[figure], figure);
  }
  for (const figure of ["memory_log", "memory_queues", "memory_buffers", "memory_mapped", "unrouted"]) {
    assert.ok(samples.at(-1)[figure] > 0, figure);
  }
  await reader.open("cluster");
  await reader.press(`Node ${await local("leader")}`);
  await reader.sees("Open files");
  await reader.sees("MiB", ".legend");
  for (const line of ["log cache", "connections", "reclaimable memory", "to other nodes", "no subscription"]) {
    assert.ok(new RegExp(`${line}: now [^:]+, at most (0\\.)?[1-9]`).test(await reader.page.content()), line);
  }
  await reader.inspect();
  await reader.open("node/9", "is not responding");
};

/** No test waits for a day: older samples are put into the answer on its way. */
exports.the_plots_reach_a_day_back = async (reader) => {
  await reader.open("queue/many/6003?tab=history", "Wait time");
  await reader.page.evaluate(() => {
    const real = fetch;
    const older = Array.from({ length: 360 }, (_, i) => ({
      cluster_ms: Date.now() - (360 - i) * 240000,
      ready: 360 - i,
    }));
    window.fetch = async (path, options) => {
      const answer = await real(path, options);
      return answer.ok && options.body?.includes('"day"') ? Response.json({ samples: older }) : answer;
    };
  });
  for (const [range, most] of [
    ["1440m", /at most (359|360);/],
    ["480m", /at most (119|120);/],
  ]) {
    await reader.page.select("[name=range]", range);
    await until(async () => most.test(await reader.page.content()));
  }
  await reader.page.reload();
};
