/** What all requests of a proxy share, and what it says while its cluster is away. */
import type { NodeLimits } from '../config/limits.ts';
import { type Outcome, QuorliteError } from '../wire/error.ts';
import type { Pool } from './cluster/pool.ts';
import type { Watch } from './cluster/watch.ts';
import type { Admission } from './copy/admission.ts';
import type { Traffic } from './traffic.ts';

/** It holds no token: nothing that serves a caller can use the proxy's own. */
export interface ProxyContext {
  readonly pool: Pool;
  readonly watch: Pick<Watch, 'heard' | 'learn'>;
  readonly admission: Admission;
  readonly limits: NodeLimits;
  readonly traffic: Traffic;
  /** Bytes kept of the bodies of all requests. */
  keptBytes: number;
  /** What asks each stream and WebSocket to leave when the proxy stops. */
  readonly lasting: Set<() => void>;
}

/** Anybody may read it, so it names no address. */
export function clusterAway(outcome: Outcome = 'not-applied'): QuorliteError {
  return new QuorliteError('NO_QUORUM', 'the proxy cannot reach a ready node', {
    outcome,
    hint: 'see the proxy log for the state of each node',
  });
}
