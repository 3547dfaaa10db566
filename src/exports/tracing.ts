/** `quorlite/tracing`: what the option `tracing` of clients and nodes takes. */
export type {
  Span,
  SpanAttributes,
  TraceParent,
  Tracer,
  Tracing,
} from '../telemetry/tracing/contract.ts';
export { openTelemetry } from '../telemetry/tracing/open-telemetry.ts';
export { tracingWith } from '../telemetry/tracing/tracing.ts';
