/** Adapter for the application's `@opentelemetry/api`, including W3C `traceparent` parsing. */
import { badRequest } from '../util/error.ts';
import type { SpanAttributes, TraceParent, Tracing } from './contract.ts';
import { tracingWith } from './tracing.ts';

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  isRemote?: boolean;
  traceState?: TraceState;
}

interface TraceState {
  serialize(): string;
}

interface ApiSpan {
  spanContext(): SpanContext;
  isRecording(): boolean;
  setAttributes(attributes: SpanAttributes): unknown;
  setStatus(status: { code: number }): unknown;
  end(atMs?: number): void;
}

/** The subset of the `@opentelemetry/api` module that Quorlite uses. */
export interface OpenTelemetryApi<Context> {
  /** The context without a parent span. */
  readonly ROOT_CONTEXT: Context;
  /** The OpenTelemetry context API. */
  readonly context: { active(): Context };
  /** Parses a W3C `tracestate`. */
  createTraceState?(header: string): TraceState;
  /** The OpenTelemetry trace API. */
  readonly trace: {
    getTracer(name: string): {
      startSpan(
        name: string,
        options: { kind: number; startTime?: number },
        context: Context,
      ): ApiSpan;
    };
    setSpanContext(context: Context, span: SpanContext): Context;
  };
}

/** `SpanKind` and `SpanStatusCode.ERROR`. */
const KINDS = { internal: 0, server: 1, client: 2 } as const;
const STATUS_ERROR = 2;

/** Ids of zeros and version ff are invalid; versions after 00 may append fields. */
const TRACEPARENT =
  /^(?!ff|00.{54})[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:$|-)/;

/**
 * Creates the `tracing` option from the `@opentelemetry/api` module. Spans go to the SDK that is registered with it.
 * Throws `BAD_REQUEST` if `api` is not that module.
 *
 * @example
 * import * as api from '@opentelemetry/api';
 *
 * const db = connect('http://127.0.0.1:4001', { tracing: openTelemetry(api) });
 */
export function openTelemetry<Context>(api: OpenTelemetryApi<Context>): Tracing {
  if (!api?.trace || !api.ROOT_CONTEXT) {
    throw badRequest(
      "openTelemetry requires the whole API module: import * as api from '@opentelemetry/api'",
    );
  }
  const tracer = api.trace.getTracer('quorlite');

  function contextOf(parent: TraceParent, isRemote: boolean, state?: string): Context {
    if (parent === undefined) return api.context.active();
    const [, traceId, spanId, flags] = TRACEPARENT.exec(parent ?? '') ?? [];
    if (!traceId || !spanId) return api.ROOT_CONTEXT;
    const traceFlags = Number(`0x${flags}`);
    const traceState = state && api.createTraceState?.(state);
    const span = { traceId, spanId, traceFlags, isRemote, ...(traceState && { traceState }) };
    return api.trace.setSpanContext(api.ROOT_CONTEXT, span);
  }

  return tracingWith({
    start(name, kind, parent, startTime, tracestate) {
      const options = { kind: KINDS[kind], ...(startTime !== undefined && { startTime }) };
      const span = tracer.startSpan(
        name,
        options,
        contextOf(parent, kind === 'server', tracestate),
      );
      const { traceId, spanId, traceFlags, traceState } = span.spanContext();
      const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
      return {
        traceparent: TRACEPARENT.test(traceparent) ? traceparent : undefined,
        tracestate: traceState?.serialize(),
        recording: span.isRecording(),
        end(attributes, atMs) {
          span.setAttributes(attributes);
          if (attributes['error.type']) span.setStatus({ code: STATUS_ERROR });
          span.end(atMs);
        },
      };
    },
  });
}
