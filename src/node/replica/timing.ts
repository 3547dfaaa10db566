/** The timeouts of a node, derived from `heartbeatMs` and `electionMs`. */

/** More ticks would only cost wake-ups. */
const TICKS_PER_HEARTBEAT = 3;

/** The leader's timeout for a join or promotion. */
export const JOIN_MS = 30_000;

/** Requests stop waiting for an entry that has been applying for this long, if they can. */
export const STALL_MS = 100;

export interface Timing {
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
  readonly electionMs: number;
  /** How long a slow command may suspend elections after its commit (rule T6). */
  readonly slowMaxMs: number;
}

/**
 * @example
 * timing({ heartbeatMs: 150, electionMs: 1000 }).tickMs === 50;
 */
export function timing(config: {
  readonly heartbeatMs: number;
  readonly electionMs: number;
}): Timing {
  const tickMs = config.heartbeatMs / TICKS_PER_HEARTBEAT;
  return {
    tickMs,
    heartbeatTicks: TICKS_PER_HEARTBEAT,
    electionTicks: Math.max(TICKS_PER_HEARTBEAT * 2, Math.round(config.electionMs / tickMs)),
    electionMs: config.electionMs,
    slowMaxMs: 60_000,
  };
}
