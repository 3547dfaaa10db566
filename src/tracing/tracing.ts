/** Builds the `tracing` option from any tracer. */
import { tracedDriver } from './client-spans.ts';
import type { Span, Tracer, Tracing } from './contract.ts';
import { nodeTracing } from './node-spans.ts';

const NO_SPAN: Span = { traceparent: undefined, recording: false, end() {} };

/**
 * Creates the `tracing` option from a custom tracer. If the tracer throws, the first exception is logged to the console
 * and the span is dropped; the request is not affected.
 *
 * @example
 * const tracing = tracingWith({
 *   start: (name) => ({ traceparent: undefined, recording: true, end: (attributes) => console.log(name, attributes) }),
 * });
 */
export function tracingWith(given: Tracer): Tracing {
  const tracer = guarded(given);
  return {
    client: (driver) => tracedDriver(driver, tracer),
    node: (clock) => nodeTracing(tracer, clock),
  };
}

/**
 * Catches the tracer's exceptions. Spans end while an entry is being applied, where an exception
 * would stop the node.
 */
function guarded(tracer: Tracer): Tracer {
  let isLogged = false;
  function attempt<T>(run: () => T): T | undefined {
    try {
      return run();
    } catch (error) {
      if (!isLogged)
        globalThis.console.error(
          'quorlite: dropping spans because the tracer threw an error:',
          error,
        );
      isLogged = true;
      return undefined;
    }
  }
  return {
    start(...begin) {
      const span = attempt(() => tracer.start(...begin)) ?? NO_SPAN;
      const { traceparent, tracestate, recording } = span;
      return {
        traceparent,
        tracestate,
        recording,
        end: (...end) => attempt(() => span.end(...end)),
      };
    },
  };
}
