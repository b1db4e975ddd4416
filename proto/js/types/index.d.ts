import type { ConnectionOptions } from "node:tls";
import type * as records from "../generated/records.js";
import type { Attributes, Duration } from "./values.js";

export * from "../generated/enums.js";
export * from "../generated/errors.js";
export { HandlersAbandoned, HoldfastError } from "./error.js";
export * from "./kinds.js";
export type { Attributes, Duration, records };

export interface ClientOptions {
  /** Any nodes of the cluster, as "HOST:PORT,...". Default: HOLDFAST_CLUSTER, or 127.0.0.1:7400. */
  cluster?: string | readonly string[] | undefined;
  /** The time limit of each call, including its retries. Default: 10 s. */
  timeout?: Duration | undefined;
  /** Identifies this client in the console and in logs. Default: host name and process id. */
  name?: string | undefined;
  /** Default: HOLDFAST_USER. */
  user?: string | undefined;
  /** Default: HOLDFAST_PASSWORD. */
  password?: string | undefined;
  /** It is sent over TLS or loopback only. Default: HOLDFAST_TOKEN. */
  token?: string | undefined;
  /** A file whose first line is the token. It is read at each login. */
  tokenFile?: string | undefined;
  /** Default: by HOLDFAST_TLS and HOLDFAST_TLS_CA, _CERT and _KEY. Workers allow no function or `secureContext`. */
  tls?: boolean | ConnectionOptions | undefined;
  /** The name in the nodes' certificates. Default: HOLDFAST_TLS_SERVER_NAME, or the host of each address. */
  tlsServerName?: string | undefined;
  /** See `tracing` in "holdfast-client/otel". */
  hooks?: Hooks | undefined;
}

export interface Hooks {
  /** Runs around a send. It may change the attributes of each message before it calls `send`. */
  sending<R>(destination: string, attributes: Attributes[], send: () => Promise<R>): Promise<R>;
  /** Runs around a handler. */
  handling<R>(message: Message, handle: () => Promise<R>): Promise<R>;
}

/** A connection to a cluster, made at the first call. Create one and share it. */
export class Client {
  constructor(options?: ClientOptions);
  /** Every operation of the protocol. */
  readonly ops: records.Ops;
  /** Names a queue, without creating it. `T` is the type of its JSON bodies, which is not checked at run time. */
  queue<T = unknown>(name: string): Queue<T>;
  /** Names a topic, without creating it. */
  topic<T = unknown>(name: string): Topic<T>;
  /** Acks, cancels and sends messages atomically, and resolves to their results in this order. */
  tx(transaction: Transaction): Promise<records.TxResult[]>;
  /** Stops the workers, waits for open sends, and disconnects. */
  close(): Promise<void>;
}

/** The waits between the attempts of one job. The properties stand for the queue attributes `retry` and `retry...`. */
export interface RetryPolicy {
  policy?: "exponential" | "fixed" | "linear" | "steps" | undefined;
  initial?: Duration | undefined;
  multiplier?: number | undefined;
  max?: Duration | undefined;
  jitter?: number | undefined;
  steps?: readonly Duration[] | undefined;
}

export interface MessageOptions {
  attributes?: Attributes | undefined;
  /** The time until the message becomes ready. Default: the queue's `delay`. */
  delay?: Duration | undefined;
  /** When it becomes ready, instead of `delay`. */
  deliverAt?: Date | undefined;
  /** Your own id for the message, by which you can cancel or reschedule it. */
  key?: string | undefined;
  /** Several such ids. */
  keys?: readonly string[] | undefined;
  /** Messages of one group are delivered in order. */
  group?: string | undefined;
  /** A later message with the same id is dropped; see the queue's `dedupWindow` and `dedupMode`. */
  dedupId?: string | undefined;
  /** A label that receivers can filter by. */
  tag?: string | undefined;
  /** From 1, which is delivered first, to 16. */
  priority?: number | undefined;
  /** The time until the message expires, counted from when it first becomes ready. */
  ttl?: Duration | undefined;
  /** Overrides the queue's retry policy, as in `{ policy: "fixed", initial: "30s" }`. */
  retryPolicy?: RetryPolicy | undefined;
  /** The bundle that the message becomes a part of, from `queue.bundle(name)` or `message.bundle`. */
  bundle?: BundleName | undefined;
}

export interface Abortable {
  /** Ends the call with the signal's reason, or with `UnknownOutcome` if a send may have been written. */
  signal?: AbortSignal | undefined;
}

/** A message for a batch, a transaction or a recurring rule. */
export type Outgoing<T = unknown> = MessageOptions & ({ body: string | Uint8Array } | { json: T });

export type SendResult = Pick<records.SendResult, "id" | "due" | "duplicate" | "replaced">;
export type PublishResult = Pick<records.PublishResult, "topicMessageId" | "count" | "duplicate">;

/** One message, or all that have a key. */
export type Target = { key: string } | { id: string };

export interface CancelOptions {
  /** Also remove messages that are due but were never delivered. */
  includeReady?: boolean | undefined;
  /** Also remove messages that are leased, whose handlers are cancelled, or are ready again after a delivery. */
  revoke?: boolean | undefined;
}

export interface CancelReport {
  cancelled: number;
  /** How many messages with the key are still there. */
  left: number;
  /** Why they were left. */
  explanation: string;
}

/** The states of a job that has ended. */
export type EndState = "dead" | "done" | "cancelled" | "expired" | "removed";

export interface JobStatus extends Omit<records.Job, "state" | "attempts"> {
  /** It is "unknown" if the job was never sent to this queue, or has been forgotten. */
  state: "unknown" | "waiting" | "running" | "retrying" | EndState;
  /** Its last attempts that have ended, oldest first. */
  attempts: (Omit<records.JobAttempt, "outcome"> & {
    outcome: "done" | "failed" | "timedOut" | "released" | "interrupted";
  })[];
}

export interface WaitOptions extends Abortable {
  /** Default: no limit. */
  timeout?: Duration | undefined;
}

export interface FinishedOptions extends Abortable {
  /** Only the jobs that were sent with this key. */
  key?: string | undefined;
  /** Only those that ended in this state. */
  state?: EndState | undefined;
  /** Only those that ended before this time. */
  before?: Date | undefined;
  /** Default: 100. */
  limit?: number | undefined;
}

/** Why a worker has cancelled a handler: the `cause` of `message.signal.reason`. */
export type CancelCause = "cancelled" | "leaseLost" | "gaveUp" | "stopping";

export interface BundleName {
  /** The queue that gets the final job. */
  readonly queue: string;
  readonly name: string;
}

export interface BundleOptions {
  /** With "continue", dead parts do not hold the final job back. Default: "wait". */
  onDead?: "wait" | "continue" | undefined;
  /** The final job is sent only if every part has succeeded, or after `release`. */
  requireSuccess?: boolean | undefined;
  /** The bundle is abandoned unless it is closed within this time. Default: a day. */
  closeWithin?: Duration | undefined;
}

export interface BundleStatus extends Omit<records.BundleInfo, "state" | "onDead" | "jobState"> {
  state: "open" | "closed" | "finished" | "cancelled" | "abandoned";
  onDead: "wait" | "continue";
  /** The state of its final job. */
  jobState: JobStatus["state"];
}

/** How the parts of a bundle had ended when its final job was sent. */
export interface BundleCounts {
  bundle: string;
  succeeded: number;
  dead: number;
  removed: number;
}

/** A set of jobs, its parts, with a final job that runs when all of them have ended. */
export interface Bundle<T = unknown> extends BundleName {
  /** Lets parts join. Resolves to false, and changes nothing, if the bundle exists in any state. */
  open(options?: BundleOptions): Promise<boolean>;
  /**
   * Gives the bundle its final job, which is sent once, when no part is left. Without one, the bundle only finishes.
   * Rejects with `BundleEnded` if the bundle was cancelled or abandoned.
   */
  close(finalJob?: Outgoing<T>): Promise<void>;
  /** Cancels the parts, and the final job is never sent. Rejects with `BundleEnded` if the bundle has finished. */
  cancel(): Promise<void>;
  /** Lets the final job of a closed bundle run although parts did not succeed. No part may be pending. */
  release(): Promise<void>;
  /** Its state and counts. Rejects with `NotFound` if it was never opened, or has been forgotten. */
  status(): Promise<BundleStatus>;
  /** Up to `limit` (10) of the parts that are dead or pending. */
  parts(options?: { limit?: number | undefined }): Promise<records.BundlePart[]>;
}

export interface Transaction {
  ack?: readonly Message[] | undefined;
  cancel?: readonly (Target & CancelOptions & { queue: string })[] | undefined;
  send?: readonly (Outgoing & { queue: string })[] | undefined;
}

export interface Rule {
  /** Names the rule. */
  key: string;
  every?: Duration | undefined;
  /** A cron expression, instead of `every`. */
  cron?: string | undefined;
  /** The time zone of `cron`. */
  zone?: string | undefined;
  /** Which of the firings that a cluster without a leader missed are made up for. Default: "skip". */
  catchUp?: "skip" | "one" | "all" | undefined;
  /** Whether to fire while the message of an earlier firing exists. Default: "allow". */
  overlap?: "allow" | "skip" | undefined;
  until?: Date | undefined;
  /** The number of firings after which the rule ends. */
  count?: number | undefined;
}

export interface Queue<T = unknown> {
  readonly name: string;
  /** Resolves to false if the queue existed, and rejects with `QueueExists` if its attributes differ. */
  create(attributes?: records.QueueAttributes): Promise<boolean>;
  /** Creates the queue if it is missing, and resolves to whether it did. Otherwise it sets these attributes. */
  ensure(attributes?: records.QueueAttributes): Promise<boolean>;
  /** Changes these attributes of the queue, and keeps the others. A change that deletes stored data needs `force`. */
  set(attributes: records.QueueAttributes, options?: { force?: boolean | undefined }): Promise<void>;
  /** The queue's counters, such as `ready`, `leased` and `scheduled`. */
  stats(): Promise<records.QueueInfo>;
  /** Resolves when a majority of the nodes has stored the message. It is stored once, despite retries. */
  send(body: string | Uint8Array, options?: MessageOptions & Abortable): Promise<SendResult>;
  /** Sends a value as JSON, and sets the attribute `content-type`. */
  sendJson(value: T, options?: MessageOptions & Abortable): Promise<SendResult>;
  /** This is not atomic. If any message fails, it rejects with the first error, whose `results` has all outcomes. */
  sendBatch(messages: readonly Outgoing<T>[], options?: Abortable): Promise<SendResult[]>;
  /** The status of a job in any state. */
  status(target: Target & Abortable): Promise<JobStatus>;
  /**
   * Resolves to the status when the job has ended or is unknown. When `timeout` has passed, it resolves to the current
   * status, so check `state`.
   */
  wait(target: Target & WaitOptions): Promise<JobStatus>;
  /** Lists the jobs that have ended, newest first. */
  finished(options?: FinishedOptions): Promise<JobStatus[]>;
  /** Names a bundle whose final job goes to this queue, without opening it. */
  bundle(name: string): Bundle<T>;
  /** Lists up to `limit` bundles (100, at most 1,000) by name. For the next page, give the last name as `after`. */
  bundles(options?: { after?: string | undefined; limit?: number | undefined }): Promise<BundleStatus[]>;
  /**
   * Removes scheduled messages, and resolves to their number, which is too low if a reply was lost on the way.
   * Rejects with `MessageNotFound` if there is none, and with `InFlight` if a consumer holds it.
   */
  cancel(target: Target & CancelOptions): Promise<number>;
  /** Like `cancel`, but also tells how many messages with the key were left, and why. */
  cancelWithReport(target: Target & CancelOptions): Promise<CancelReport>;
  /** Gives scheduled messages a new time, and resolves to their number. */
  reschedule(target: Target & ({ delay: Duration } | { deliverAt: Date })): Promise<number>;
  /** Creates or replaces a rule that sends the message at an interval or by a cron expression. */
  recur(message: Outgoing<T>, rule: Rule): Promise<records.RecurSetReply>;
  /** Sends the message of a rule now, and resolves to its id. The rule's schedule stays as it is. */
  runRecurring(rule: { key: string }): Promise<string>;
  /** Removes a rule. The messages that it has sent are kept. */
  removeRecurring(rule: { key: string }): Promise<void>;
  /** Makes the gateways POST the queue's messages to `url`. */
  setPush(url: string, settings?: PushSettings): Promise<void>;
  /** Stops pushing. The messages stay in the queue. */
  removePush(): Promise<void>;
  /** Leases up to `max` messages (1), waiting for up to `wait` (0). Their leases are not renewed. */
  receive(
    options?: {
      max?: number | undefined;
      wait?: Duration | undefined;
      lease?: Duration | undefined;
      filter?: string | undefined;
    } & Abortable,
  ): Promise<Message<T>[]>;
  /** Starts a worker, which calls the handler for each message and renews its lease meanwhile. */
  work(handler: Handler<T>, options?: WorkOptions): Worker;
}

export interface Topic<T = unknown> {
  readonly name: string;
  /** Resolves to false if the topic existed. */
  create(): Promise<boolean>;
  /** Lets a queue get the topic's messages, or those that pass the filters. An omitted one stays, and "*" removes one. */
  subscribe(queue: string, options?: { filter?: string | undefined; where?: string | undefined }): Promise<void>;
  /** Puts a copy of the message into each subscribed queue whose filter matches, atomically. */
  publish(body: string | Uint8Array, options?: MessageOptions & Abortable): Promise<PublishResult>;
  publishJson(value: T, options?: MessageOptions & Abortable): Promise<PublishResult>;
  /** Lets the topic hold a message until its `delay` or `deliverAt`. The subscribers of that moment get it. */
  publishWhenDue(message: Outgoing<T>, options?: Abortable): Promise<PublishResult>;
  /** Removes messages of `publishWhenDue`, and resolves to their number. */
  cancel(target: Target): Promise<number>;
  /** Gives messages of `publishWhenDue` a new time, and resolves to their number. */
  reschedule(target: Target & ({ delay: Duration } | { deliverAt: Date })): Promise<number>;
  /** Stores a message that no queue gets until it is committed, and resolves to its id. */
  prepare(message: Outgoing<T>, options?: Abortable): Promise<string>;
  /** Publishes a prepared message. Throws `AlreadyDecided` if it was rolled back. */
  commit(id: string): Promise<void>;
  /** Discards a prepared message. Throws `AlreadyDecided` if it was committed. */
  rollback(id: string): Promise<void>;
  /**
   * Gets prepared messages that are still undecided; with `filter`, only those with one of its tags, as in "a || b".
   * One that you leave undecided is offered again later.
   */
  check(
    options?: { max?: number | undefined; wait?: Duration | undefined; filter?: string | undefined } & Abortable,
  ): Promise<records.Message[]>;
}

/** The settings of `holdfast push set`. */
export interface PushSettings {
  timeout?: Duration;
  format?: string;
  contentType?: string;
  rejectOn?: string;
  breaker?: boolean;
  unsigned?: boolean;
}

export interface Message<T = unknown> {
  /** 32 hex digits, which stay the same when the message is delivered again. */
  readonly id: string;
  readonly queue: string;
  /** Identifies this delivery. */
  readonly receipt: string;
  readonly body: Buffer;
  readonly attributes: Attributes;
  readonly keys: string[];
  readonly tag: string | undefined;
  readonly group: string | undefined;
  /** The number of deliveries, including this one. */
  readonly deliveries: number;
  readonly failures: number;
  /** Whether this is the last attempt, by the queue's `maxFailures` or the `tries` of its kind. */
  readonly lastTry: boolean;
  /** The bundle that the message is a part of. To add a part, give it to a send as `bundle`. */
  readonly bundle: Bundle | undefined;
  /** For the final job of a bundle: how its parts have ended. */
  readonly bundleCounts: BundleCounts | undefined;
  readonly sentAt: Date;
  /** All fields, such as `priority`, `follows`, `lastError` and `deadLetters`. */
  readonly details: records.Message;
  /**
   * A worker aborts it when the handler should end. The message is then not acked, even if the handler returns.
   * `signal.reason.cause` is a `CancelCause`.
   */
  readonly signal: AbortSignal;
  /** The body, decoded as UTF-8. */
  text(): string;
  /** The body, parsed as JSON. */
  json(): T;
  /** Gives the job a result, which is stored with the ack, and only then. Throws `TooLarge` above 64 KiB. */
  setResult(result: string | Uint8Array): void;
  /** Like `setResult`, with a value as JSON. */
  setResultJson(value: unknown): void;
  /** Reports progress. A worker sends the latest text at most once a second. After `receive`, `extend` sends it. */
  setProgress(text: string): void;
  /** The value that an earlier attempt of this job has saved last, or else `initial`. */
  loadCheckpoint<C>(initial: C): C;
  /**
   * Stores a value of up to 4 KiB as JSON, which the next attempt gets, and renews the lease. If the worker is stopping,
   * it then rejects with `Later`, so that the job goes on in another worker.
   */
  saveCheckpoint(value: unknown): Promise<void>;
  /** Removes the message. */
  ack(): Promise<void>;
  /** Counts a failure. The message comes again after `delay`, or by the queue's retry policy. */
  fail(reason?: string, options?: { delay?: Duration | undefined }): Promise<void>;
  /** Gives the message back without counting a failure. */
  release(options?: { delay?: Duration | undefined }): Promise<void>;
  /** Moves the message to the dead-letter queue, or parks it if there is none. */
  reject(reason?: string): Promise<void>;
  /** Keeps the message for this long from now. A worker does that by itself. */
  extend(lease: Duration): Promise<void>;
  /** Acks the message and sends others, atomically. Those that name no queue go to this message's queue. */
  finish(options?: { send?: readonly (Outgoing & { queue?: string | undefined })[] }): Promise<records.TxResult[]>;
}

/** Return to ack the message. Throw to have it delivered again. */
export type Handler<T = unknown> = (message: Message<T>) => unknown;

export interface WorkOptions {
  /** How many handlers run at a time. Default: 1. */
  concurrency?: number | undefined;
  /** How many further messages are fetched in advance, unless the queue has a rate limit. Default: 0. */
  ahead?: number | undefined;
  /** Only messages with one of these tags, as in "a || b". */
  filter?: string | undefined;
  /** For how long a stop lets running handlers continue before it cancels them. Default: 20 s. */
  grace?: Duration | undefined;
  /** A handler that runs for this long is cancelled, and its message fails at once. Default: 12 hours. */
  giveUpAfter?: Duration | undefined;
  /** Whether a message whose last lease expired runs alone. Default: true. */
  isolateSuspects?: boolean | undefined;
  /** The length of each lease. Default: the queue's `lease`. */
  lease?: Duration | undefined;
  /** A lease is renewed when this plus `minLife` remains. Default: a third of the lease. Needs `lease`. */
  interval?: Duration | undefined;
  /** A message with less time left is released, not started. Default: a sixth of the lease. Needs `lease`. */
  minLife?: Duration | undefined;
  /** Gets the errors of handlers, any trouble of the worker, and the error that ends it. Default: `console.error`. */
  onError?: ((error: unknown, message?: Message) => void) | undefined;
}

export interface Worker {
  /**
   * Resolves when the worker has stopped. Rejects if the queue is missing or the login is refused at the start, and
   * with `HandlersAbandoned`.
   */
  readonly done: Promise<void>;
  /** Takes no new messages, lets running handlers finish within `grace`, and resolves when the worker has stopped. */
  stop(): Promise<void>;
}

/**
 * Waits for workers until SIGTERM, SIGINT or the abort of `signal`, and then stops them gracefully. If one of them ends
 * with an error, it stops the others and rejects with that error.
 */
export function serve(workers: readonly Worker[], options?: { signal?: AbortSignal | undefined }): Promise<void>;

/** Throw it in a handler to count a failure, and get the message again after this time. */
export class Retry extends Error {
  constructor(after: Duration, reason?: string);
  readonly after: number;
}

/** Throw it in a handler to get the message again after this time, without counting a failure. */
export class Later extends Error {
  /** With `wholeGroup`, no worker starts another message of its group before then, as after an HTTP 429. */
  constructor(after: Duration, options?: { wholeGroup?: boolean });
  readonly wholeGroup: boolean;
  readonly after: number;
}

/** Throw it in a handler to move the message to the dead-letter queue, or to park it if there is none. */
export class Reject extends Error {
  constructor(reason?: string);
}
