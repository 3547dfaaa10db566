/** What transactions and long writes need from their node. */

import type { Raft } from '../../raft/contract.ts';
import type { ClusterMachine } from '../../state-machine/contract.ts';
import type { OpenMachineOptions } from '../open-machine.ts';
import type { PartOptions } from '../part-options.ts';
import type { FollowerTrials } from '../peers/follower-trials.ts';
import type { LinkTimeouts } from '../peers/link-timeouts.ts';
import type { ReadGate } from '../reads/read-gate.ts';
import type { ApplyWaiters } from '../replica/apply-waiters.ts';
import type { Proposals } from '../writes/proposals.ts';

type Writing = 'answer' | 'route' | 'enqueue' | 'proposeAlone' | 'tick' | 'queues';
type Borrowing = 'submit' | 'abandon' | 'submittedSql';

/** A Durable Object without peers blocks no heartbeats, and its CPU limit bounds each write. It needs no `slow` mark. */
export function isLoneObject({ options, replica }: Host): boolean {
  return Boolean(options.cpuMs) && replica.raft.membership.members.length === 1;
}

export interface Host {
  readonly options: OpenMachineOptions & Pick<PartOptions, 'cpuMs' | 'storage' | 'trials'>;
  readonly replica: {
    readonly stateMachine: ClusterMachine;
    readonly raft: Pick<
      Raft,
      'term' | 'commitBound' | 'firstIndex' | 'lastIndex' | 'membership' | 'entries' | 'awaitedBy'
    >;
    readonly proposals: Pick<Proposals, Writing | Borrowing | 'wall'>;
    readonly reads: Pick<ReadGate, 'whenFresh'>;
    readonly applyWaiters: Pick<ApplyWaiters, 'applied' | 'wait'>;
    /** When this node had applied the entries of an earlier leader. `Infinity` until then. */
    readonly succeededAt: number;
    /** See `Replica.trialMs`. */
    trialMs: number;
    wake(): void;
  };
  readonly timeouts: Pick<LinkTimeouts, 'movingLink' | 'quorumRttMs' | 'requestMs'>;
  /** Null until a peer has connected. */
  readonly peering?: { readonly trials: Pick<FollowerTrials, 'share'> } | null;
  readonly shuttingDown: boolean;
  now(): number;
}
