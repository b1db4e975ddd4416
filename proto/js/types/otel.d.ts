import type { TracerProvider } from "@opentelemetry/api";
import type { Hooks } from "./index.js";

/**
 * Hooks that make the spans "send QUEUE" and "process QUEUE", and connect them by the attribute `traceparent`.
 *
 * A first delivery within a minute of its send continues the sender's trace. Any other begins a new trace with a link
 * to the send, so that no trace lasts for days. So do the messages of a batch, and one whose trace has already passed
 * through three handlers.
 */
export function tracing(provider?: TracerProvider): Hooks;
