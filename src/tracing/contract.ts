/**
 * Tracing interfaces. The implementation arrives with the `tracing` option, so it is not loaded
 * otherwise.
 */
import type { Driver } from '../client/driver.ts';
import type { NodeService } from '../node/contract.ts';
import type { Clock } from '../platform/contract.ts';
import type { Entry } from '../wire/entry.ts';

/** The parent of a span: a W3C `traceparent`, `undefined` for the currently active span, or `null` for a root span. */
export type TraceParent = string | null | undefined;

/** Attributes of a span, by name. */
export type SpanAttributes = { readonly [name: string]: string | number | boolean | undefined };

/** A span that has been started by a `Tracer`. */
export interface Span {
  /** The W3C `traceparent` that identifies this span to its children, or `undefined` if tracing is inactive. */
  readonly traceparent: string | undefined;
  /** The W3C `tracestate` to pass on to its children, if any. */
  readonly tracestate?: string | undefined;
  /** Whether the span is being recorded. False if it was not sampled. */
  readonly recording: boolean;
  /**
   * Ends the span. The attribute `error.type` marks it as failed. `atMs` is the end time in milliseconds since the
   * Unix epoch; the default is now.
   */
  end(attributes: SpanAttributes, atMs?: number): void;
}

/** Adapter for a tracing SDK. Pass it to `tracingWith`. */
export interface Tracer {
  /**
   * Starts a span. `atMs` is the start time in milliseconds since the Unix epoch; the default is now. `tracestate` is the
   * W3C header that came with `parent`, unvalidated.
   */
  start(
    name: string,
    kind: 'client' | 'server' | 'internal',
    parent: TraceParent,
    atMs?: number,
    tracestate?: string,
  ): Span;
}

/** The stages of an entry on one node. */
export type Stage = 'appended' | 'stored' | 'committed' | 'applying';

export interface NodeTracing {
  mark(stage: Stage, entries: readonly Entry[]): void;
  /**
   * Wraps `service`, whose methods must be bound, with a span per request. `parent` is the default
   * trace parent.
   */
  service(service: NodeService, protocol: string, parent: TraceParent): NodeService;
}

/** The value of the `tracing` option of `connect` and `startNode`. Create it with `openTelemetry` or `tracingWith`. */
export interface Tracing {
  /** Instruments a client. Quorlite calls this method; applications do not. */
  client(driver: Driver): Driver;
  /** Instruments a node. Quorlite calls this method; applications do not. */
  node(clock: Clock): NodeTracing;
}
