// Three nodes that want logins, a gateway that can make keys, and ways to them that go past the browser.
const { execFile, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const { json } = require("node:stream/consumers");
const { setTimeout: pause } = require("node:timers/promises");
const { promisify } = require("node:util");

const { HOLDFAST_BUILD: BUILD, WORK, HOLDFAST_LONG: LONG, BASE_PORT } = process.env;
const ROOT_TOKEN = "a-token-of-the-root-of-this-test";
const PATIENCE_MS = 1000 * (process.env.HOLDFAST_PATIENCE ?? 120); // only ends a test that hangs
const agent = new http.Agent({ keepAlive: true });
const gateway = {}; // {url, process}

const run = async (program, words) => (await promisify(execFile)(program, words)).stdout.trim();
const local = (command, ...words) => run("deploy/local-cluster", [command, "--dir", `${WORK}/cluster`, ...words]);
const tool = (...words) => run(`${BUILD}/holdfast`, words);

/** A program that ends with this one at the latest. */
function launch(program, ...words) {
  const child = spawn(`${BUILD}/${program}`, words, { stdio: ["ignore", "pipe", "ignore"] });
  process.on("exit", () => child.kill("SIGKILL"));
  return child;
}

async function call(operation, fields = {}, token = ROOT_TOKEN, program = "test") {
  const request = http.request(`${gateway.url}/v1/${operation}`, {
    method: "POST",
    agent,
    headers: { Authorization: `Bearer ${token}`, "User-Agent": program },
  });
  const [answer] = await once(request.end(JSON.stringify(fields)), "response");
  const output = await json(answer);
  if (answer.statusCode !== 200) {
    throw new Error(`${operation}: ${JSON.stringify(output)}`);
  }
  return output;
}

/** Ask until the answer is true, and give it. */
async function until(condition) {
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await pause(100)) {
    const answer = await condition();
    if (answer) {
      return answer;
    }
  }
  throw new Error(`it never came true: ${condition}`);
}

async function startGateway() {
  if (!gateway.url) {
    const probe = net.createServer().listen(BASE_PORT ? Number(BASE_PORT) + 80 : 0, "127.0.0.1");
    await once(probe, "listening");
    gateway.url = `http://127.0.0.1:${probe.address().port}`;
    await once(probe.close(), "close");
  }
  const flags = `--http-listen ${new URL(gateway.url).host} --grpc-listen off --auth --hints`;
  const published = ["--public-url", `${gateway.url}/mq`, "--drain-time", "0"];
  gateway.process = launch(
    "holdfast-gateway",
    ...flags.split(" "),
    ...published,
    "--token-file",
    `${WORK}/root`,
    "--push-allow",
    `${WORK}/push-allow`,
    "--key-secret-file",
    `${WORK}/key-secret`,
  );
  await once(gateway.process.stdout, "data", { signal: AbortSignal.timeout(PATIENCE_MS) });
}

async function start() {
  fs.writeFileSync(`${WORK}/root`, `${ROOT_TOKEN}\n`, { mode: 0o600 });
  fs.writeFileSync(`${WORK}/key-secret`, "the-secret-that-keys-of-this-test-are-made-with\n", { mode: 0o600 });
  fs.writeFileSync(`${WORK}/push-allow`, "* http://127.0.0.1:*/jobs addresses=127.0.0.1\n", { mode: 0o600 });
  process.env.HOLDFAST_TOKEN = ROOT_TOKEN;
  const ports = BASE_PORT ? ["--base-port", BASE_PORT] : [];
  const flags = ["--election-ms", "1000", "--auth", "yes", "--root-token-file", `${WORK}/root`];
  await local("start", ...ports, "--build", BUILD, "--", ...flags);
  process.env.HOLDFAST_CLUSTER = await local("addresses");
  await startGateway();
  await until(async () => (await call("node-status")).level > 1);
}

/** work(0) to work(count - 1), many at a time, so that they share syncs of the disk. */
async function many(count, work) {
  let next = 0;
  await Promise.all(
    Array.from({ length: 32 }, async () => {
      while (next < count) {
        await work(next++);
      }
    }),
  );
}

const stats = async (queue) => (await call("queue-show", { queue })).queue_infos[0];
const peek = async (queue, state) => (await call("peek", { queue, state })).messages ?? [];
const fill = (queue, count, entry = {}) =>
  call("send", { queue, entries: Array(count).fill({ body: "work", ...entry }) });

/** Receive up to `max` messages and settle them. */
async function consume(queue, max, kind, reason) {
  const { messages } = await call("receive", { queues: [queue], max, consumer: "worker-1" });
  return messages && call("settle", { queue, kind, entries: messages.map(({ receipt }) => ({ receipt, reason })) });
}

/** A push endpoint on loopback. `respond()` returns [status, body, headers]. */
async function endpoint(respond) {
  const server = http.createServer((request, response) => {
    const [status, body, headers] = respond();
    request.resume().on("end", () => response.writeHead(status, headers).end(body));
  });
  await once(server.listen(BASE_PORT ? Number(BASE_PORT) + 81 : 0, "127.0.0.1"), "listening");
  return { url: `http://127.0.0.1:${server.address().port}/jobs`, server };
}

/** An error as Python prints it. */
const traceback = (exception) =>
  `Traceback (most recent call last):\n  File "mailer.py", line 41, in deliver\n    smtp.send(message)\n${exception}`;

module.exports = {
  LONG,
  PATIENCE_MS,
  ROOT_TOKEN,
  WORK,
  call,
  consume,
  endpoint,
  fill,
  gateway,
  launch,
  local,
  many,
  peek,
  start,
  startGateway,
  stats,
  tool,
  traceback,
  until,
};
