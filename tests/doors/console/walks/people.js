// The page can be used without a mouse, rests when nobody looks, and says when it is out of date.
const assert = require("node:assert/strict");
const { fill, gateway, startGateway } = require("../cluster.js");

exports.the_keyboard_is_enough_and_a_refresh_keeps_its_place = async (reader) => {
  const { keyboard } = reader.page;
  await reader.open("queue/many/0050", "No messages are ready");
  await keyboard.press("Tab");
  await fill("many/0050", 1, { body: "meanwhile" });
  await reader.sees("meanwhile");
  await keyboard.press("Enter");
  await keyboard.type("typed");
  await keyboard.press("Tab");
  await keyboard.press("Enter");
  await reader.sees("typed");
  assert.deepEqual(await reader.texts(":focus"), ["Send"]);
};

exports.a_hidden_page_asks_nothing = async (reader) => {
  // The page looks at document.hidden each time that it would refresh: count the calls between two looks.
  const calls = await reader.page.evaluate(
    () =>
      new Promise((resolve) => {
        let [looks, began] = [0, 0];
        const get = () => {
          if (++looks === 1) {
            performance.clearResourceTimings();
            began = performance.now();
          } else {
            delete document.hidden;
            resolve(performance.getEntriesByType("resource").filter(({ startTime }) => startTime > began).length);
          }
          return true;
        };
        Object.defineProperty(document, "hidden", { configurable: true, get });
      }),
  );
  assert.equal(calls, 0);
};

exports.the_policy_refuses_markup_from_text = async (reader) => {
  await assert.rejects(
    reader.page.$eval("main", (main) => main.insertAdjacentHTML("beforeend", "<b></b>")),
    /TrustedHTML/,
  );
  await reader.open("queues");
  reader.errors.length = 0;
};

exports.a_lost_gateway_is_said_and_the_figures_stay = async (reader) => {
  await reader.open("queue/many/0077?tab=totals", "1,000,000");
  await reader.sees("as of", "header");
  gateway.process.kill("SIGSTOP");
  await reader.sees("No response yet. Showing data from", "#connection");
  gateway.process.kill("SIGKILL");
  await reader.sees("The gateway is not responding. Showing data from", "#connection");
  await reader.sees("1,000,000");
  await reader.inspect();
  await reader.does("Send", {}, "may have succeeded", "dialog");
  await reader.press("Close");
  await startGateway();
  await reader.sees("Retrying", "#connection", false); // the cluster has kept the session
  await reader.sees("many/0077", "h1");
};
