/** `quorlite/tracing`: values for the `tracing` option of clients and nodes. */
export type {
  Span,
  SpanAttributes,
  TraceParent,
  Tracer,
  Tracing,
} from '../telemetry/tracing/contract.ts';
export { openTelemetry } from '../telemetry/tracing/open-telemetry.ts';
export { tracingWith } from '../telemetry/tracing/tracing.ts';
