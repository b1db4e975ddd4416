// Takes the pictures of docs/console/: a small shop whose mailer stops for a while. Its plots need four minutes.
const { setTimeout: pause } = require("node:timers/promises");
const { ROOT_TOKEN, call, consume, endpoint, fill, start, traceback } = require("./cluster.js");
const { Reader } = require("./reader.js");

const SECONDS = 240;
const PAGES = { cluster: "cluster", queues: "queues", queue: "queue/mail", "dead-letters": "queue/mail?tab=dead" };
const ERRORS = [
  "smtplib.SMTPRecipientsRefused: 550 mailbox unavailable",
  "TimeoutError: timed out",
  "smtplib.SMTPRecipientsRefused: 550 mailbox unavailable",
  "KeyError: 'template'",
].map(traceback);
const mail = (i) => ({
  body: `{"order": ${48100 + i}, "template": "shipped", "to": "ann@example.org"}`,
  keys: [`order-${48100 + i}`],
  attributes: { shop: "north" },
});

async function openShop() {
  for (const queue of [
    "billing/invoices",
    "billing/reminders",
    "mail-dead",
    "search/index",
    "thumbnails",
    "sms",
    "webhooks",
  ]) {
    await call("queue-create", { queue });
  }
  await call("queue-create", { queue: "mail", attributes: { dead_letter: "mail-dead", max_failures: 1 } });
  await fill("billing/reminders", 214, { delay: "3d" });
  await fill("webhooks", 40);
  await consume("webhooks", 3, "park", "410 Gone");
  let requests = 0;
  const { url } = await endpoint(() => (++requests % 7 ? [200, "ok"] : [500, "upstream timed out"]));
  await call("push-set", { queue: "sms", attributes: { url } });
  await call("topic-create", { topic: "orders" });
  await call("topic-subscribe", { topic: "orders", queue: "billing/invoices", where: "amount > 100" });
  for (const i of [1, 2, 3]) {
    await call("topic-prepare", { topic: "orders", send: mail(i) });
  }
  await call("pause", { queue: "webhooks", mode: "receive", reason: "the partner is down" });
}

/** A job that succeeds at its third attempt, and others that wait for a retry. */
async function shipOrders() {
  const queue = "shipping";
  const settle = async (max, kind, more) => {
    const { messages } = await call("receive", { queues: [queue], max, consumer: "worker-2" });
    await pause(700);
    await call("settle", { queue, kind, entries: messages.map(({ receipt }, i) => ({ receipt, ...more(i) })) });
  };
  await call("queue-create", { queue, attributes: { keep_finished: "7d", retry: "fixed", retry_initial: 0 } });
  await fill(queue, 1, { keys: ["order-4711"] });
  await settle(1, "fail", () => ({ reason: "HTTP 503 from the carrier" }));
  await settle(1, "fail", () => ({ reason: ERRORS[1] }));
  await settle(1, "ack", () => ({ result: '{"parcel": "JJD0099"}' }));
  await call("send", { queue, entries: Array.from({ length: 214 }, (_, i) => mail(i)) });
  await settle(211, "fail", (i) => ({ delay: "1h", reason: `HTTP 503 from the carrier for order ${48100 + i}` }));
  await settle(3, "fail", (i) => ({ delay: "1h", reason: `no address for customer ${730 + i}` }));
}

async function trade(from, to) {
  for (let second = from; second < to; second++) {
    const orders = Math.round(30 + 10 * Math.sin(second / 17));
    await call("send", { queue: "mail", entries: Array.from({ length: orders }, (_, i) => mail(second * 40 + i)) });
    if (second < 90 || second > 160) {
      await consume("mail", 1, ...(second % 9 ? ["ack"] : ["fail", ERRORS[second % ERRORS.length]]));
      await consume("mail", 42, "ack");
    }
    await fill("sms", 1);
    await fill("thumbnails", 12);
    await consume("thumbnails", 12, "ack");
    await pause(1000);
  }
}

async function main(folder) {
  const reader = new Reader();
  const take = async (name, size, scheme) => {
    await reader.screen(size, scheme);
    await reader.page.mouse.move(0, 0);
    await reader.page.evaluate(() => new Promise(requestAnimationFrame));
    await reader.page.screenshot({ path: `${folder}/${name}-${size}-${scheme}.png`, fullPage: name === "node" });
  };
  await start();
  await openShop();
  await shipOrders();
  await trade(0, SECONDS);
  trade(SECONDS, Infinity);
  await reader.start();
  await reader.signIn({ token: ROOT_TOKEN });
  await reader.sees("root", "#who");
  for (const [name, path] of Object.entries(PAGES)) {
    await reader.open(path);
    await reader.sees("…", "main", false);
    for (const size of ["phone", "desktop"]) {
      await take(name, size, "light");
      await take(name, size, "dark");
    }
  }
  await reader.open(`node/${(await call("node-status")).leader_id}`);
  await take("node", "desktop", "light");
  await reader.open("connections");
  await reader.press("test");
  await reader.wait(() => document.querySelector("path.line0")?.getAttribute("d").split("L").length > 6);
  await take("connection", "desktop", "light");
  await reader.open("queue/mail?tab=history");
  await take("history", "desktop", "light");
  await reader.open("topic/orders?tab=undecided");
  await reader.sees("…", ".cards", false);
  await take("topic", "desktop", "light");
  await reader.open("queue/sms?tab=push");
  await take("push", "phone", "dark");
  await take("push", "desktop", "light");
  await reader.open("queue/shipping?tab=retrying");
  await reader.sees("…", ".cards", false);
  await take("retrying", "desktop", "light");
  await reader.open("queue/shipping?tab=finished&message=order-4711");
  await reader.sees("Attempts", "dialog[open]");
  await take("job", "desktop", "light");
  await reader.open("queue/mail?tab=dead");
  await reader.page.click("button.text");
  await reader.sees("Why", "dialog .why");
  await take("message", "desktop", "light");
  await take("message", "phone", "dark");
  await reader.browser.close();
  process.exit();
}

main(process.argv[2]);
