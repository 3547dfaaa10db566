/**
 * Checks the backups after a run. Every listed point must equal the cluster's state at that index.
 * A restore into the running cluster must be atomic, match the outcome that its caller saw, and
 * change no other database.
 */

import type { Client } from '../../../client/contract.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { DRAFT } from '../../../state-machine/modules/databases.ts';
import { restore } from '../../../state-machine/steps/restore/state.ts';
import { type Outcome, QuorliteError } from '../../../util/error.ts';
import { HAS_SHARING } from '../../../wire/action-tables.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { Violation } from '../contract.ts';
import type { Invariants } from '../invariants/safety.ts';
import type { Random } from '../virtual/random.ts';

const TIMEOUT_MS = 20_000;

export class RestoreDrill {
  readonly #cluster: Cluster;
  readonly #invariants: Invariants;
  readonly #client: Client;
  readonly #random: Random;
  /** The index to restore, and the last index written before the restore. */
  #target: LogIndex = 0;
  #before: LogIndex = 0;
  #outcome: Outcome = 'unknown';
  /** A restore keeps a newer sharing definition, so its pages may then be those of no index. */
  #mayKeepSharing = false;

  constructor(cluster: Cluster, invariants: Invariants, client: Client, random: Random) {
    this.#cluster = cluster;
    this.#invariants = invariants;
    this.#client = client;
    this.#random = random;
  }

  /** Verifies the newest point and a random one, which becomes the restore target. */
  async verify(): Promise<void> {
    const { backups } = this.#client;
    const { index: written } = await this.#client.execute('CREATE TABLE backed_up (a)');
    const { index: newest } = await backups.flush({ timeoutMs: TIMEOUT_MS });
    if (newest < written)
      throw new Violation(`a flush after index ${written} reached only index ${newest}`);
    const { from, to } = this.#random.pick(await backups.list());
    this.#target = this.#random.between(from.index, to.index);
    if (this.#pagesAt(this.#target) === undefined) this.#target = newest;
    this.#before = written;
    this.#mayKeepSharing = (await this.#client.query(HAS_SHARING)).length > 0;
    for (const index of [newest, this.#target]) {
      const { hash } = await backups.verify({ index });
      const had = this.#invariants.hashAt(index);
      if (hash !== had) throw new Violation(`the backup of index ${index} is ${hash}, not ${had}`);
      this.#cluster.run.count('backups verified');
    }
  }

  async restore(): Promise<void> {
    const options = { index: this.#target, timeoutMs: TIMEOUT_MS };
    const { warnings } = await this.#client.backups.restore(options);
    this.#mayKeepSharing = warnings.some((one) => one.includes('sharing definition stays'));
    this.#outcome = 'applied';
    this.#cluster.run.count('backups restored');
  }

  /** Restores under faults, which may make it fail. */
  async tryRestore(): Promise<void> {
    const { run, swarm } = this.#cluster;
    await run.sleep(this.#random.below(swarm.electionMs));
    try {
      await this.restore();
    } catch (error) {
      if (!(error instanceof QuorliteError)) throw error;
      this.#outcome = error.outcome;
      run.count('backups not restored for faults');
    }
  }

  /** No restore is running, and no database has paused its writes. */
  get isIdle(): boolean {
    return this.#cluster.members.every(
      ({ node }) =>
        !node?.service.backups?.isReplaying &&
        !node?.inside.replica.stateMachine.databases.all().some(isPaused),
    );
  }

  /** Every member is idle, and has applied the leader's log. */
  get hasEnded(): boolean {
    const { leader, members } = this.#cluster;
    const last = leader?.node?.inside.replica.raft.lastIndex;
    return (
      this.isIdle &&
      members.every(({ node }) => node?.inside.replica.stateMachine.applied.index === last)
    );
  }

  #pagesAt(index: LogIndex, name: string = this.#cluster.swarm.database): string | undefined {
    return this.#invariants.pagesAt(index)?.[name];
  }

  check(): void {
    const last = this.#cluster.leader!.node!.inside.replica.raft.lastIndex;
    const all = {
      ...this.#invariants.databasesAt(this.#before),
      ...this.#invariants.databasesAt(last),
    };
    for (const name of Object.keys(all)) {
      // The leader may discard the draft of an interrupted fork at any time.
      if (name === this.#cluster.swarm.database || name === DRAFT) continue;
      if (this.#pagesAt(last, name) !== this.#pagesAt(this.#before, name))
        throw new Violation(`the restore of another database changed ${name}`);
    }
    const pages = this.#pagesAt(last);
    const isAsBefore = pages === this.#pagesAt(this.#before);
    const isAsTarget =
      pages === this.#pagesAt(this.#target) || (this.#mayKeepSharing && !isAsBefore);
    const isRestored = isAsTarget && this.#outcome !== 'not-applied';
    const isUntouched = isAsBefore && this.#outcome !== 'applied';
    if (isRestored || isUntouched) return;
    const known = `${this.#pagesAt(this.#target)} at index ${this.#target}, ${this.#pagesAt(this.#before)} before`;
    throw new Violation(
      `a restore with outcome ${this.#outcome} left page hash ${pages}; expected ${known}`,
    );
  }
}

function isPaused(machine: StateMachine): boolean {
  return machine.modules?.recordsIfAny(restore)?.get('') !== undefined;
}
