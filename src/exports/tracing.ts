/** `quorlite/tracing`: values for the `tracing` option of clients and nodes. */
export type {
  Span,
  SpanAttributes,
  TraceParent,
  Tracer,
  Tracing,
} from '../tracing/contract.ts';
export { openTelemetry } from '../tracing/open-telemetry.ts';
export { tracingWith } from '../tracing/tracing.ts';
