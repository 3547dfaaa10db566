/** Inside a node and in the client protocol, a W3C trace context is one string: `traceparent`, a space and `tracestate`. */

/** The length that the specification asks systems to propagate. */
const MAX_STATE_LENGTH = 512;

/** A long state loses its last members, as the specification recommends. */
export function joinTrace(
  parent: string | undefined,
  state: string | null | undefined,
): string | undefined {
  if (!parent || !state) return parent;
  const end =
    state.length > MAX_STATE_LENGTH ? state.lastIndexOf(',', MAX_STATE_LENGTH) : state.length;
  return end > 0 ? `${parent} ${state.slice(0, end)}` : parent;
}

export function splitTrace<T>(trace: string | T): [parent: string | T, state: string | undefined] {
  const at = typeof trace === 'string' ? trace.indexOf(' ') : -1;
  if (at < 0) return [trace, undefined];
  return [
    (trace as string).slice(0, at),
    (trace as string).slice(at + 1, at + 1 + MAX_STATE_LENGTH),
  ];
}
