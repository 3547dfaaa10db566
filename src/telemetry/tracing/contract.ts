/** What tracing asks of an SDK, and what clients and nodes ask of tracing. Its code comes with the option, so others load none. */
import type { Driver } from '../../client/driver.ts';
import type { NodeService } from '../../node/contract.ts';
import type { Clock } from '../../platform/contract.ts';
import type { Entry } from '../../wire/entry.ts';

/** A W3C `traceparent`; undefined for the span that is active in the program; null for none. */
export type TraceParent = string | null | undefined;

/** What is said of a span. */
export type SpanAttributes = { readonly [name: string]: string | number | boolean | undefined };

/** A span that has begun. */
export interface Span {
  /** Names it as a parent; undefined when nobody traces. */
  readonly traceparent: string | undefined;
  /** False when it was not sampled. */
  readonly recording: boolean;
  /** It failed when there is an `error.type`. `atMs`: milliseconds since 1970, else now. */
  end(attributes: SpanAttributes, atMs?: number): void;
}

/** Makes spans: all that an SDK has to offer. */
export interface Tracer {
  start(
    name: string,
    kind: 'client' | 'server' | 'internal',
    parent: TraceParent,
    atMs?: number,
  ): Span;
}

/** How far an entry has come on one node. */
export type Stage = 'appended' | 'stored' | 'committed' | 'applying';

/** The tracing of one node. */
export interface NodeTracing {
  mark(stage: Stage, entries: readonly Entry[]): void;
  /** `service`, which needs no `this`, with a span for each request. `parent` is for requests that bring none. */
  service(service: NodeService, protocol: string, parent: TraceParent): NodeService;
}

/** The option `tracing` of `connect` and `startNode`, as `quorlite/tracing` makes it. */
export interface Tracing {
  client(driver: Driver): Driver;
  node(clock: Clock): NodeTracing;
}
