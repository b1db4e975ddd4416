// The conformance driver of the JavaScript client. ../../README.md describes the protocol.

import { createInterface } from "node:readline";
import { Client, Later, Reject, Retry, serve } from "holdfast-client";

const timeout = Number(process.argv.at(-1));
const tokenFile = process.env.HOLDFAST_DRIVER_TOKEN_FILE;
const plain = { client: new Client({ timeout, tokenFile }), traceId: () => undefined, inSpan: (action) => action() };
let traced; // made on demand, because OpenTelemetry is slow to import
const received = new Map(); // by receipt
const orders = new Map(); // for each running handler, the function that takes its `finish` command
const cancellable = new AbortController();
let worker;
let serving; // It stops its workers on SIGTERM by itself.

const emit = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const bytes = (hex) => Buffer.from(hex, "hex");
const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/** Converts fields whose values are [type, value] into the argument of an operation. */
function untyped(fields) {
  const convert = { bytes, time: (ms) => new Date(ms), fields: untyped, maps: (items) => items.map(untyped) };
  const entries = Object.entries(fields).map(([name, [type, value]]) => [
    camel(name),
    name !== "receipt" && type in convert ? convert[type](value) : value,
  ]);
  return Object.fromEntries(entries);
}

async function withTracing() {
  const { context, SpanStatusCode, trace } = await import("@opentelemetry/api");
  const { AsyncLocalStorageContextManager } = await import("@opentelemetry/context-async-hooks");
  const { TracerProvider } = await import("@opentelemetry/sdk-trace");
  const { tracing } = await import("holdfast-client/otel");
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  const nothing = async () => {};
  const onEnd = ({ name, status, attributes }) =>
    emit({ event: "span", name, error: status.code === SpanStatusCode.ERROR, attributes });
  const printer = { onEnd, onStart: nothing, forceFlush: nothing, shutdown: nothing };
  const provider = new TracerProvider({ spanProcessors: [printer] });
  return {
    client: new Client({ timeout, hooks: tracing(provider) }),
    traceId: () => trace.getActiveSpan().spanContext().traceId,
    inSpan: (action) => provider.getTracer("driver").startActiveSpan("test", action),
  };
}

const PARSERS = {
  nil: () => null,
  bool: (text) => text === "true",
  int: BigInt,
  float: Number,
  text: (hex) => bytes(hex).toString(),
  bytes,
};

function outgoing(message) {
  const { body, attributes, tag, key, group, priority, dedup_id: dedupId, delay_ms: delay, bundle: names } = message;
  const retryPolicy = message.retry_ms && { policy: "fixed", initial: `${message.retry_ms}ms` };
  const values = attributes && Object.fromEntries(attributes.map(([name, type, text]) => [name, PARSERS[type](text)]));
  const bundle = names && plain.client.queue(names[0]).bundle(names[1]);
  return { body: bytes(body), attributes: values, tag, key, group, priority, dedupId, delay, bundle, retryPolicy };
}

function describeAttribute([name, value]) {
  if (typeof value === "string" || Buffer.isBuffer(value)) {
    return [name, typeof value === "string" ? "text" : "bytes", Buffer.from(value).toString("hex")];
  }
  if (value === null) {
    return [name, "nil", ""];
  }
  const numeric = typeof value === "bigint" || Number.isInteger(value) ? "int" : "float";
  return [name, typeof value === "boolean" ? "bool" : numeric, String(value)];
}

function describe({ id, receipt, body, attributes, deliveries, failures, bundle, bundleCounts: counts }) {
  const described = Object.entries(attributes).map(describeAttribute);
  return {
    id,
    receipt,
    body: body.toString("hex"),
    attributes: described,
    deliveries,
    failures,
    bundle: bundle && [bundle.queue, bundle.name],
    bundle_counts: counts && [counts.bundle, counts.succeeded, counts.dead, counts.removed],
  };
}

function describeBundle({ bundle, state, total, pending, succeeded, dead, removed }) {
  return { name: bundle, state, counts: [total, pending, succeeded, dead, removed] };
}

async function runBundle(queue, { action, name, limit, message, on_dead: onDead, close_within_ms: closeWithin }) {
  const bundle = queue.bundle(name);
  const rule = onDead === "require_success" ? { requireSuccess: true } : { onDead };
  switch (action) {
    case "open":
      return { created: await bundle.open({ ...rule, closeWithin }) };
    case "close":
      return bundle.close(message && outgoing(message));
    case "cancel":
      return bundle.cancel();
    case "release":
      return bundle.release();
    case "parts":
      return { parts: (await bundle.parts({ limit })).map((part) => [part.id, part.queue, part.isDead]) };
    case "list":
      return { bundles: (await queue.bundles({ after: name, limit })).map(describeBundle) };
    default:
      return describeBundle(await bundle.status());
  }
}

function describeJob({ id, state, result, progress, attempts }) {
  return { id, state, result: result.toString(), progress, attempts: attempts.length };
}

const describeError = (error) => ({ status: error.constructor.name, message: error.message, element: error.element });

function fail() {
  throw new Error("no text");
}

function revokedProxy() {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}

const ODD = [
  () => null,
  () => undefined,
  () => Symbol("odd"),
  () => Object.create(null),
  () => Object.defineProperties(new Error(), { stack: { get: fail }, message: { get: fail }, cause: { get: fail } }),
  () => AbortSignal.abort().reason,
  () => ((error) => Object.assign(error, { cause: error }))(new Error("its own cause")),
  revokedProxy,
];

const THROWN = {
  error: (order) => new Error(order.reason),
  retry: (order) => new Retry(order.delay_ms),
  later: (order) => new Later(order.delay_ms),
  reject: (order) => new Reject(order.reason),
  odd: (order) => ODD[order.n % ODD.length](),
};

async function handle(message, { auto, carries_on: carriesOn }, traceId) {
  received.set(message.receipt, message);
  emit({ event: "begin", message: describe(message), last_try: message.lastTry, trace_id: traceId() });
  if (auto) {
    return;
  }
  const signal = carriesOn ? undefined : message.signal;
  signal?.addEventListener("abort", () => {
    emit({ event: "cancelled", receipt: message.receipt, cause: signal.reason.cause });
  });
  const order = await new Promise((resolve) => orders.set(message.receipt, resolve));
  if (!Buffer.from("swallows").equals(message.body) && signal?.aborted && order.outcome === "ack") {
    return;
  }
  if (order.burn_ms) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, order.burn_ms); // blocks the loop, at no cost
  }
  const { body, ...options } = order.message ? outgoing(order.message) : {};
  if (order.outcome === "forward") {
    await message.finish({ send: [{ ...outgoing(order.message), queue: order.to }] });
  } else if (order.outcome === "send") {
    for (let sent = 0; sent < (order.count ?? 1); sent++) {
      await plain.client.queue(order.to).send(body, options);
    }
  } else if (order.outcome === "publish") {
    await plain.client.topic(order.to).publish(body, options);
  } else if (order.outcome === "timer") {
    await plain.client.topic(order.to).publishWhenDue(outgoing(order.message));
  } else if (order.outcome === "prepare") {
    await plain.client.topic(order.to).prepare(outgoing(order.message));
  } else if (order.outcome === "bundle") {
    const bundle = plain.client.queue(order.to).bundle("next");
    await bundle.open();
    await bundle.close(outgoing(order.message));
  } else if (order.outcome !== "ack") {
    const cause = THROWN[order.outcome](order);
    throw order.wrapped ? new Error("outer", { cause: new AggregateError([cause], "inner") }) : cause;
  }
}

function work(client, command, traceId) {
  return client.queue(command.queue).work((message) => handle(message, command, traceId), {
    concurrency: command.concurrency,
    ahead: command.ahead,
    lease: command.lease_ms,
    grace: command.grace_ms,
    giveUpAfter: command.give_up_after_ms,
    isolateSuspects: command.isolate_suspects,
  });
}

async function flood(queue, { lanes, count }) {
  const errors = [];
  const lane = async (_, number) => {
    for (let index = 0; index < count; index++) {
      await queue.send(`${number}:${index}`).catch((error) => errors.push(error.status));
    }
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return { errors };
}

async function run(command) {
  if (command.trace) {
    traced ??= withTracing();
  }
  const { client, traceId, inSpan } = command.trace ? await traced : plain;
  const queue = client.queue(command.queue ?? "");
  const { body, ...options } = command.message ? outgoing(command.message) : {};
  switch (command.do) {
    case "create":
    case "ensure":
    case "set":
      return void (await queue[command.do]({ maxFailures: command.max_failures, lease: command.lease_ms }));
    case "stats": {
      const { ready, leased, scheduled } = await queue.stats();
      return { ready, leased, scheduled };
    }
    case "send":
      return inSpan(async () => {
        const { id } = await queue.send(body, { ...options, signal: command.cancellable && cancellable.signal });
        return { id, trace_id: traceId() };
      });
    case "abort":
      return cancellable.abort();
    case "batch":
      return queue.sendBatch(command.messages.map(outgoing)).then(
        (results) => ({ results }),
        (error) => ({
          results: error.results.map((result) => (result instanceof Error ? { error: describeError(result) } : result)),
          failure: describeError(error),
        }),
      );
    case "publish":
      return client.topic(command.topic).publish(body, options);
    case "prepare":
      await client.topic(command.topic).prepare({ body, ...options });
      return {};
    case "check": {
      const { filter, max, wait_ms: wait } = command;
      const messages = await client.topic(command.topic).check({ filter, max, wait });
      return { bodies: messages.map((message) => message.body.toString("hex")) };
    }
    case "operation": {
      const { session, ...fields } = command.fields;
      return void (await client.ops[camel(command.op)]({ ...fields, session: session && bytes(session) }));
    }
    case "request":
      return void (await client.ops[camel(command.op)](untyped(command.fields)));
    case "flood":
      return flood(queue, command);
    case "receive": {
      const signal = command.cancellable && cancellable.signal;
      const messages = await queue.receive({ max: command.max, wait: command.wait_ms, signal });
      for (const message of messages) {
        received.set(message.receipt, message);
      }
      return { messages: messages.map(describe) };
    }
    case "ack":
      if (command.result) {
        received.get(command.receipt).setResult(command.result);
      }
      return received.get(command.receipt).ack();
    case "result":
      return received.get(command.receipt).setResult(command.result);
    case "progress":
      return received.get(command.receipt).setProgress(command.progress);
    case "status":
      return describeJob(await queue.status({ id: command.job, key: command.key }));
    case "wait":
      return describeJob(await queue.wait({ id: command.job, key: command.key, timeout: command.timeout_ms }));
    case "finished": {
      const { key, state, limit, before_ms: before } = command;
      return {
        jobs: (await queue.finished({ key, state, limit, before: before && new Date(before) })).map(describeJob),
      };
    }
    case "bundle":
      return runBundle(queue, command);
    case "tx":
      return void (await client.tx({
        ack: [received.get(command.receipt)],
        send: [{ body, ...options, queue: command.to }],
      }));
    case "reschedule":
      return void (await queue.reschedule({ key: command.key, delay: command.delay_ms }));
    case "cancel": {
      const target = { key: command.key, includeReady: command.include_ready, revoke: command.revoke };
      return command.report ? queue.cancelWithReport(target) : void (await queue.cancel(target));
    }
    case "run_recurring":
      return { id: await queue.runRecurring({ key: command.key }) };
    case "recur":
      return queue.recur({ body, ...options }, { key: command.key, every: command.every_ms });
    case "work":
      worker = work(client, command, traceId);
      return worker.done;
    case "serve":
      serving = serve(command.workers.map((each) => work(client, each, traceId)));
      return serving;
    case "finish":
      return void setImmediate(orders.get(command.receipt), command); // after this command's result
    case "stop":
      return void worker.stop();
    default:
      throw new Error(`unknown command ${command.do}`);
  }
}

const lines = createInterface(process.stdin);
lines.on("line", (line) => {
  const command = JSON.parse(line);
  run(command).then(
    (result) => emit({ id: command.id, result }),
    (error) => emit({ id: command.id, error: describeError(error) }),
  );
});
lines.on("close", async () => {
  await plain.client.close();
  await (await traced)?.client.close();
  process.stdin.destroy();
});
process.once("SIGTERM", () => (serving ?? plain.client.close()).then(() => lines.close()));
