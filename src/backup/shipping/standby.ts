/**
 * Checks that a follower could continue the leader's backup: it shares a key with it and finds the
 * backup in its own store. With a local directory on each machine, every directory would look valid
 * but only one would be current.
 */
import type { BackupStatus } from '../../node/backup-contract.ts';
import type { Clock } from '../../platform/contract.ts';
import { asQuorliteError } from '../../util/error.ts';
import { shareKey } from '../format/encryption-keys.ts';
import { headKey } from '../format/object-keys.ts';
import type { BackupStore } from '../stores/contract.ts';

/** Retry delay for a backup that was not found in the store. */
const RETRY_MS = 5000;

export class Standby {
  readonly #store: BackupStore;
  readonly #clock: Clock;
  #found: string | null = null;
  #checkAt = 0;
  #problem = '';

  constructor(store: BackupStore, clock: Clock) {
    this.#clock = clock;
    this.#store = store;
  }

  /** Returns the known problem, or ''. Polls the store until it finds the backup. */
  problemWith({ name, node, keys }: BackupStatus, ownKeys: readonly string[]): string {
    if (name === null) return '';
    if (keys.join() !== ownKeys.join() && !shareKey(keys, ownKeys))
      return `node ${node} is the leader and has a different backup.publicKey: use the same key on every voter, and list both keys during a rotation`;
    if (name !== this.#found && this.#clock.monotonicMs() >= this.#checkAt) void this.#check(name);
    return name === this.#found ? '' : this.#problem;
  }

  async #check(name: string): Promise<void> {
    this.#checkAt = Number.POSITIVE_INFINITY;
    this.#problem = await this.#store.get(headKey(name), 1).then(
      (head) => (head === null ? notShared(name, this.#store) : ''),
      (error) => asQuorliteError(error).message,
    );
    if (this.#problem === '') this.#found = name;
    this.#checkAt = this.#clock.monotonicMs() + RETRY_MS;
  }
}

/** The message for a node that cannot find the leader's current backup. */
export function notShared(name: string, { label, canBeUnmounted }: BackupStore): string {
  const unmounted = canBeUnmounted ? 'its volume is not mounted, ' : '';
  return `the leader's backup ${name} is not in ${label}: ${unmounted}it was deleted, or the voters do not share that store`;
}
