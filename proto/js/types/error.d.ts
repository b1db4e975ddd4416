import type { ErrorDetails } from "../generated/records.js";
import type { SendResult } from "./index.js";

/** A call failed. It may have taken effect only after `UnknownOutcome`, or as `results` says. */
export class HoldfastError extends Error {
  static readonly code: number;
  constructor(message: string, options?: { details?: Partial<ErrorDetails>; code?: number; cause?: unknown });
  /** The name of the status, such as "QueueFull". */
  readonly status: string;
  /** The number of the status. */
  readonly code: number;
  /** The class of the status, such as "retriable" or "client". */
  readonly category: string;
  /** The field or attribute at fault, or "". */
  readonly element: string;
  /** The milliseconds that the cluster advises to wait, or 0. */
  readonly retryAfter: number;
  /** All fields of the rejection, such as `low`, `high`, `gone` and `item`. */
  readonly details: Partial<ErrorDetails>;
  /** If a message of a batch has failed: the result or the error of each message, in order. */
  readonly results: readonly (SendResult | HoldfastError)[];
}

/** A worker has stopped, because `concurrency` handlers ignored their time limit. Restart the process. */
export class HandlersAbandoned extends Error {
  constructor(queue: string, count: number);
}
