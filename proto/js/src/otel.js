"use strict";

const {
  context,
  createTraceState,
  isSpanContextValid,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
} = require("@opentelemetry/api");
const { describe, isError } = require("./values.js");
const { attempt, findVerdict, Later } = require("./verdict.js");

/** @import { Span, SpanContext } from "@opentelemetry/api" */
/** @import { Attributes } from "../types/values.js" */

const CHILD_WITHIN = 60_000;
const MAX_DEPTH = 3; // How many handlers in a row continue one trace.
const DEPTH = "holdfast"; // The member of `tracestate` that counts them.
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})/;

/**
 * @param {SpanContext} span
 * @param {Attributes} attributes
 */
function inject(span, attributes) {
  if (isSpanContextValid(span) && !("traceparent" in attributes)) {
    attributes.traceparent = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`;
    const state = span.traceState?.serialize();
    if (state) {
      attributes.tracestate = state;
    }
  }
}

/**
 * @param {Attributes} attributes
 * @returns {SpanContext | undefined}
 */
function extract({ traceparent, tracestate }) {
  const [, traceId = "", spanId = "", flags] = TRACEPARENT.exec(String(traceparent)) ?? [];
  const traceState = typeof tracestate === "string" ? createTraceState(tracestate) : undefined;
  const span = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), traceState, isRemote: true };
  return isSpanContextValid(span) ? span : undefined;
}

/**
 * The descendants of the result inherit the depth with the rest of `tracestate`.
 * @param {SpanContext} span
 * @param {number} depth
 * @returns {SpanContext}
 */
function atDepth(span, depth) {
  return { ...span, traceState: (span.traceState ?? createTraceState()).set(DEPTH, String(depth)) };
}

/**
 * @param {string} operation
 * @param {string} destination
 */
function labels(operation, destination) {
  return {
    "messaging.system": "holdfast",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.destination.name": destination,
  };
}

/**
 * A subclass that sets no name of its own inherits "Error".
 * @param {unknown} error
 */
function errorType(error) {
  return isError(error) ? String(error.name === "Error" ? error.constructor.name : error.name) : undefined;
}

/**
 * @template R
 * @param {Span} span
 * @param {() => Promise<R>} action
 */
async function within(span, action) {
  try {
    return await context.with(trace.setSpan(context.active(), span), action);
  } catch (error) {
    if (!(findVerdict(error) instanceof Later)) {
      attempt(() => span.recordException(isError(error) ? error : describe(error)));
      span.setAttribute("error.type", attempt(() => errorType(error)) || "_OTHER");
      span.setStatus({ code: SpanStatusCode.ERROR, message: describe(error) });
    }
    throw error;
  } finally {
    span.end();
  }
}

/** @type {typeof import("../types/otel.js").tracing} */
function tracing(provider = trace.getTracerProvider()) {
  const tracer = provider.getTracer("holdfast-client");
  return {
    sending(destination, messages, send) {
      const count = messages.length > 1 ? { "messaging.batch.message_count": messages.length } : {};
      const attributes = { ...labels("send", destination), ...count };
      const span = tracer.startSpan(`send ${destination}`, { kind: SpanKind.PRODUCER, attributes });
      const sender = messages.length > 1 ? atDepth(span.spanContext(), MAX_DEPTH) : span.spanContext();
      for (const message of messages) {
        inject(sender, message);
      }
      return within(span, send);
    },

    handling(message, handle) {
      const sender = extract(message.attributes);
      const waited = Number(message.details.firstReceivedAt ?? Date.now()) - Number(message.sentAt);
      const depth = Math.max(Number(sender?.traceState?.get(DEPTH)) || 0, 0);
      const isChild = sender && message.deliveries === 1 && waited <= CHILD_WITHIN && depth < MAX_DEPTH;
      const options = {
        kind: SpanKind.CONSUMER,
        attributes: { ...labels("process", message.queue), "messaging.message.id": message.id },
        links: sender && !isChild ? [{ context: sender }] : [],
      };
      const parent = isChild ? trace.setSpanContext(ROOT_CONTEXT, atDepth(sender, depth + 1)) : ROOT_CONTEXT;
      return within(tracer.startSpan(`process ${message.queue}`, options, parent), handle);
    },
  };
}

exports.tracing = tracing;
