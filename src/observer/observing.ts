/** The public API for monitoring and controlling an observer. */
import type { OnApplied } from '../node/contract.ts';
import { onAppliedOf } from '../node/observers/on-applied.ts';
import type { ObserverService, ObserverState } from './contract.ts';

/** Status and control of a node that runs as an observer (read replica). */
export interface Observing {
  /** The same function as the node's `onApplied`. */
  readonly onApplied: OnApplied;
  /** Returns the replication status: the source node, the applied log index and what the observer is waiting for. */
  state(): ObserverState;
  /** Retries the connection to the cluster immediately. Call it when the device resumes or comes back online. */
  wake(): void;
}

export function observingOf(service: ObserverService): Observing {
  return {
    onApplied: onAppliedOf(service),
    state: () => service.observing(),
    wake: () => service.wake(),
  };
}
