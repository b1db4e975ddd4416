// The Push tab, with an endpoint on loopback, and a queue at its rate limit.
const assert = require("node:assert/strict");
const { WORK, call, endpoint, fill, tool } = require("../cluster.js");
const { MARKUP } = require("../reader.js");

exports.a_push_target_is_set_watched_and_removed = async (reader) => {
  const queue = "many/0070";
  const target = async () => (await call("push-list", { queue })).targets?.[0];
  let response = [200, "ok"];
  const { url, server } = await endpoint(() => response);
  await reader.open(`queue/${queue}?tab=push`, "No push target");
  await reader.does("Set a target", { url: "ftp://127.0.0.1/" }, "http", "dialog [role=alert]");
  await reader.inspect();
  await reader.answer({ url: url.replace("/jobs", "/elsewhere") }, "is set");
  await reader.sees("No gateway is delivering");
  await reader.sees("push-allow", "#tab dl");
  await reader.does("Edit target", { url: `${url}?token=hidden` }, "is set");
  await reader.does("Edit target", { timeout: "5s" }, "is set");
  const { attributes } = await target();
  assert.deepEqual([attributes.url, attributes.timeout], [`${url}?token=hidden`, 5000]);
  await reader.sees("Push is active");
  await reader.sees("hidden", "main", false);
  await reader.does("Send a test", {}, "Sent as");
  await reader.sees("acked", "[data-head=Outcome]");

  response = [503, MARKUP, { "Retry-After": "3600" }];
  await fill(queue, 5);
  await reader.sees("Push is on hold for another");
  await reader.sees(MARKUP, "[data-head=Response]");
  await reader.inspect();
  await reader.press((await reader.texts("button.text"))[0]);
  await reader.sees("waiting Due at", "dialog .job-state"); // A 503 releases the message without a failure.
  await reader.press("Close");
  response = [200, "ok"];
  await reader.press("Try now");
  await reader.sees("on hold", "main", false);
  await reader.press("Stop push");
  await reader.press("Ready");
  await reader.sees("Push is stopped", "main .notice");
  await reader.press("Delivery");
  await reader.press("Resume push");
  await reader.sees("Push is stopped", "main", false);

  const before = (await target()).salt;
  await reader.does("Rotate secret", {}, "is rotated");
  assert.notEqual((await target()).salt, before);
  await reader.press("Show secret");
  await reader.sees(await tool("push", "secret", queue, "--key-secret-file", `${WORK}/key-secret`), "dialog");
  await reader.press("Close");
  await reader.does("Remove target", {}, "is removed");
  assert.equal(await target(), undefined);
  server.close();
};

exports.an_unreachable_endpoint_is_not_shown_as_healthy = async (reader) => {
  const queue = "many/0072";
  const { url, server } = await endpoint(() => [200, "ok"]);
  server.close();
  await call("push-set", { queue, attributes: { url } });
  await fill(queue, 1);
  await reader.open(`queue/${queue}?tab=push`, "The endpoint is unreachable");
  await reader.sees("not delivering", "#tab dl");
  await reader.sees("Push is active", "main", false);
  await call("push-remove", { queue });
};

exports.a_busy_endpoint_is_not_shown_as_healthy = async (reader) => {
  const queue = "many/0073";
  const { url, server } = await endpoint(() => [429, "busy", { "Retry-After": "3600" }]);
  await call("push-set", { queue, attributes: { url } });
  await fill(queue, 1);
  await reader.open(`queue/${queue}?tab=push`, "has 1 postponed message");
  await call("push-remove", { queue });
  server.close();
};

exports.a_queue_at_its_rate_says_how_long_it_takes = async (reader) => {
  const queue = "many/0071";
  await call("queue-set", { queue, attributes: { rate: 2, rate_period: "1h", lease: "1h" } });
  await fill(queue, 11);
  await reader.open(`queue/${queue}`, "work");
  await reader.sees("At its rate", "main", false);
  await call("receive", { queues: [queue] });
  await reader.sees("At its rate: 10 wait, about 5\u00a0h");
};
