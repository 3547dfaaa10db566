/**
 * How soon a remote client dials a node again, tries a second one, goes back to the leader, or repeats a refused call.
 * When it asks a silent node for a sign of life, and takes it for dead. How many calls may wait, and bytes of them,
 * before `OVERLOADED`; how much of a stream of rows may be on its way. How long connecting and closing may take.
 */

const KIB = 1024;
const MIB = 1024 * KIB;

/** Every queue, buffer and wait of a remote client. */
export interface RemoteLimits {
  /** Calls that are unanswered at a time; beyond, `OVERLOADED`. */
  readonly calls: number;
  /** Bytes of unanswered calls; beyond, `OVERLOADED`. */
  readonly callBytes: number;
  /** Sequences between the oldest unanswered write and the newest one. */
  readonly sessionWindow: number;
  /** Bytes on their way out; beyond, calls wait here. */
  readonly bufferedBytes: number;
  /** Bytes that are sent at once instead of after the turn. */
  readonly flushBytes: number;
  /** Bytes of rows that may be on their way to one stream. */
  readonly streamCreditBytes: number;
  /** Milliseconds for connecting until the challenge, and again from the proof until the welcome. */
  readonly connectMs: number;
  /** Milliseconds after which a second node is dialled while the first one has not answered. */
  readonly hedgeMs: number;
  /** Least milliseconds between two moves away from a node that cannot serve. */
  readonly avoidMs: number;
  /** Milliseconds without a byte, while calls wait, after which the node is asked for a sign of life. */
  readonly silenceMs: number;
  /** The same while all of those calls listen; also the `avoidMs` of a client that only listens. */
  readonly listenMs: number;
  /** Milliseconds without a byte on an idle connection, after which the node is asked. */
  readonly idleMs: number;
  /** Milliseconds that the sign of life may take. */
  readonly pongMs: number;
  /** So many more while only calls wait that no other node can take over, such as a restore or a stream that has begun. */
  readonly graceMs: number;
  /** Shortest and longest pause before the same node is dialled again, milliseconds. */
  readonly redialMs: readonly [number, number];
  /** Shortest and longest pause before the leader is dialled again while another node serves, milliseconds. */
  readonly followMs: readonly [number, number];
  /** Shortest and longest pause before a refused attempt is repeated, milliseconds. */
  readonly retryMs: readonly [number, number];
  /** Milliseconds that closing may take for ending the session. */
  readonly closeMs: number;
}

/** What a client starts with. */
export const DEFAULT_REMOTE_LIMITS: RemoteLimits = {
  calls: 16_384,
  callBytes: 64 * MIB,
  sessionWindow: 1024,
  bufferedBytes: 8 * MIB,
  flushBytes: 256 * KIB,
  streamCreditBytes: 512 * KIB,
  connectMs: 3_000,
  hedgeMs: 300,
  avoidMs: 250,
  silenceMs: 500,
  listenMs: 3_000,
  idleMs: 30_000,
  pongMs: 700,
  graceMs: 5_000,
  redialMs: [50, 2_000],
  followMs: [200, 30_000],
  retryMs: [10, 500],
  closeMs: 500,
};

/** A pause that grows with the number of failures, with half of it left to chance. */
export function backoff(
  [shortest, longest]: readonly [number, number],
  failures: number,
  random: number,
): number {
  const full = Math.min(shortest * 2 ** Math.min(failures - 1, 30), longest);
  return full * (0.5 + random / 2);
}
