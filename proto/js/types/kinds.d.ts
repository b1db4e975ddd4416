import type {
  Abortable,
  Bundle,
  BundleOptions,
  Client,
  ClientOptions,
  Duration,
  JobStatus,
  Message,
  MessageOptions,
  Outgoing,
  Target,
  WaitOptions,
  WorkOptions,
} from "./index.js";

/** A validator that follows Standard Schema, as those of zod, Valibot and ArkType do. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface KindOptions {
  /** Default: "default". */
  queue?: string | undefined;
  /** A job that has failed this often becomes a dead letter. Default: it is retried for ever. */
  tries?: number | undefined;
  /** A handler that runs for this long is cancelled, and its attempt fails. Default: 12 hours. */
  timeLimit?: Duration | undefined;
  /** From 1, which runs first, to 16. */
  priority?: number | undefined;
  /** `setSchedules` has the cluster send a job at this interval. */
  every?: Duration | undefined;
  /** A cron expression, instead of `every`. */
  cron?: string | undefined;
  /** The time zone of `cron`. Default: UTC. */
  zone?: string | undefined;
}

export interface BatchOptions extends KindOptions {
  /** The most jobs in one call. */
  size: number;
  /** How long a job waits for others. Default: 1 s. */
  within?: Duration | undefined;
}

export type JobOptions = Omit<MessageOptions, "tag">;

/** What it returns is the job's result. It can throw what any `Handler` can. */
export type KindHandler<Args, Result> = (args: Args, job: Message) => Result | Promise<Result>;

/** If it throws, all jobs of the batch fail. The time limit and the cancellation are those of `first`. */
export type BatchHandler<Args> = (jobs: BatchJob<Args>[], first: Message) => unknown;

export interface BatchJob<Args> {
  readonly args: Args;
  readonly id: string;
  /** Ends only this job as if its handler had thrown `error`, which can also be `Retry`, `Later` or `Reject`. */
  fail(error: unknown): void;
}

export interface Sent<Result> {
  readonly id: string;
  /** Waits for the job, and resolves to what its handler has returned. Rejects with `JobFailed` or `Timeout`. */
  result(options?: WaitOptions): Promise<Result>;
}

/** A kind of job. Its producers give `Args`, which a validator may turn into another type for the handler. */
export interface Kind<Args, Result = void, Checked = Args> {
  readonly name: string;
  readonly queue: string;
  /** Gives the kind its handler, if it was declared without one. */
  handle(handler: KindHandler<Checked, Result>): this;
  /** Resolves when a majority of the nodes has stored the job. */
  send(args: Args, options?: JobOptions & Abortable): Promise<Sent<Result>>;
  /** A job that is not sent yet: for `sendAll`, a transaction, or `finish`. */
  job(args: Args, options?: JobOptions): Outgoing & { queue: string };
  /** The job with this id, which another process may have sent. */
  sent(id: string): Sent<Result>;
  /** Cancels the kind's jobs with this key, or the job with this id, even running ones. Resolves to their number. */
  cancel(target: Target): Promise<number>;
  /** Opens a bundle whose final job is of this kind, by default with a random name. Parts join it by `bundle`. */
  openBundle(name?: string, options?: BundleOptions): Promise<Bundle>;
  /** Closes a bundle with a job of this kind, which runs once, when all parts are done. */
  closeBundle(bundle: Bundle, args: Args, options?: JobOptions): Promise<void>;
  /** The columns of a job for the outbox table. */
  outboxRow(args: Args): { queue: string; tag: string; body: string; priority: number | null };
}

/** The kinds of jobs of an application. It connects at its first call. */
export class Jobs {
  constructor(options?: ClientOptions);
  /** For everything else, such as transactions and statuses. */
  readonly client: Client;
  /** Declares a kind whose arguments the validator `args` checks. A program that only sends it needs no handler. */
  kind<Args, Checked, Result = void>(
    name: string,
    options: KindOptions & { args: Schema<Args, Checked> },
    handler?: KindHandler<Checked, Result>,
  ): Kind<Args, Result, Checked>;
  /** Declares a kind whose arguments only the compiler checks. */
  kind<Args extends object = Record<string, never>, Result = void>(
    name: string,
    options?: KindOptions,
    handler?: KindHandler<Args, Result>,
  ): Kind<Args, Result>;
  /** Declares a kind whose handler takes many jobs at once. */
  batch<Args, Checked>(
    name: string,
    options: BatchOptions & { args: Schema<Args, Checked> },
    handler: BatchHandler<Checked>,
  ): Kind<Args, void, Checked>;
  batch<Args extends object>(name: string, options: BatchOptions, handler: BatchHandler<Args>): Kind<Args>;
  /** Sends the results of `kind.job` in few requests. This is not atomic; `client.tx({ send })` is. */
  sendAll(jobs: readonly (Outgoing & { queue: string })[]): Promise<void>;
  /** Sets the declared schedules, and removes the others that this call has set for the same `application`. */
  setSchedules(application: string): Promise<void>;
  /**
   * Runs the jobs of all kinds that have a handler, or those of some `queues`, until SIGTERM, SIGINT or the abort of
   * `signal`. `concurrency` counts for all queues together, and its default is 10.
   */
  work(options?: Omit<WorkOptions, "filter"> & Abortable & { queues?: readonly string[] | undefined }): Promise<void>;
  /** Stops the workers, waits for open sends, and disconnects. */
  close(): Promise<void>;
}

/** A job has ended without a result, or the queue does not know it. */
export class JobFailed extends Error {
  constructor(message: string, job: JobStatus);
  /** Its status. */
  readonly job: JobStatus;
}
