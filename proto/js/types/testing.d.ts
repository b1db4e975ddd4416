import type {
  BundleName,
  BundleStatus,
  Client,
  Duration,
  Handler,
  Jobs,
  Message,
  Outgoing,
  WorkOptions,
} from "./index.js";

/**
 * Starts a single node with an empty data directory. It runs the program or command in HOLDFASTD, or else the
 * `holdfastd` on the PATH. Every client without a `cluster` option uses this node from then on, also if it was created
 * earlier.
 */
export function startServer(): Promise<TestServer>;

/** A message to call a handler with. The methods that need a server, such as `finish`, reject with InvalidArgument. */
export function makeMessage<T = unknown>(
  outgoing: Outgoing<T>,
  delivery?: { queue?: string; failures?: number; lastTry?: boolean },
): Message<T>;

/** The result that a handler has set on a message from `makeMessage`. */
export function resultOf(message: Message): Buffer | undefined;

export interface DrainOptions extends WorkOptions {
  /** Default: 30 s. */
  timeout?: Duration;
  /** Stop at the first error other than `Retry`, `Later` and `Reject`, and reject with it. Default: false. */
  strict?: boolean;
}

export interface TestServer {
  /** The node's HOST:PORT. */
  readonly address: string;
  /** A client of the node. */
  readonly client: Client;
  /** Removes all messages, finished jobs, bundles and dedup ids. Queues, topics and subscriptions stay. */
  reset(): Promise<void>;
  /** Makes the queue's scheduled messages ready, including those that wait for a retry. Resolves to their number. */
  fireAll(queue: string): Promise<number>;
  /** Runs a worker until no message is ready or leased. One that fails is scheduled. */
  drain<T = unknown>(queue: string, handler: Handler<T>, options?: DrainOptions): Promise<void>;
  /**
   * Drains several queues in turn until all are idle, and resolves to the bundle's status. `handlers` has a handler for
   * each queue that gets parts, and one for the bundle's queue, which gets the final job.
   */
  drainBundle<Bodies extends Record<string, unknown>>(
    bundle: BundleName,
    handlers: { [Name in keyof Bodies]: Handler<Bodies[Name]> },
    options?: DrainOptions,
  ): Promise<BundleStatus>;
  /** Like `drain`, for all kinds that have a handler. `strict` is true by default, and a batch has one job. */
  drainJobs(jobs: Jobs, options?: DrainOptions): Promise<void>;
  /** Closes the client, kills the node and deletes its data. */
  close(): Promise<void>;
}
