/** The read leases of one Raft group on one node, which may both hold and grant them (decision 0054). */

import { LeaseGrants, type LeaseGrantsOptions } from './lease-grants.ts';
import { OwnLease } from './own-lease.ts';

export interface ReadLeasesOptions extends LeaseGrantsOptions {
  /** The node option `readLeases`. */
  readonly mayHold: boolean;
}

export class ReadLeases {
  readonly own: OwnLease;
  readonly grants: LeaseGrants;
  readonly #mayHold: boolean;

  constructor(options: ReadLeasesOptions) {
    const { clock } = options.platform;
    this.#mayHold = options.mayHold && clock.isReliable === true;
    this.grants = new LeaseGrants(options);
    this.own = new OwnLease({
      clock,
      request: (context) => {
        const raft = options.raft();
        const isLeader = raft.role === 'leader';
        raft.readIndex(context, isLeader ? this.grants.grant(raft.id) : this.own.durationMs);
        options.wake();
      },
    });
  }

  /** See `LeaseGrants.tick`. */
  tick(durationMs: number, mayStore: boolean): void {
    this.own.durationMs = this.#mayHold ? durationMs : 0;
    this.own.tick();
    this.grants.tick(durationMs, mayStore);
  }

  roleChanged(): void {
    this.own.drop();
    this.grants.roleChanged();
  }

  /** Called when a membership entry or a snapshot is applied. The new voters may not have promised anything (rule Q4). */
  membershipChanged(): void {
    this.own.drop();
    this.grants.membershipChanged();
  }

  stop(): void {
    this.own.drop();
    this.grants.stop();
  }
}
