/**
 * Whether a node that does not lead could continue the leader's backup: it has the same keys, and finds it in its own store. With a
 * folder on each machine, every folder looks like a good backup and all but one are outdated.
 */
import type { BackupStatus } from '../../node/backup-contract.ts';
import type { Clock } from '../../platform/contract.ts';
import { asQuorliteError } from '../../wire/error.ts';
import { headKey } from '../format/names.ts';
import type { BackupStore } from '../stores/contract.ts';

/** How soon the store is asked again for a backup that was not found, milliseconds. */
const AGAIN_MS = 5000;

/** See the file's comment. */
export class Standby {
  readonly #store: BackupStore;
  readonly #clock: Clock;
  #found: string | null = null;
  #lookAt = 0;
  #problem = '';

  constructor(store: BackupStore, clock: Clock) {
    this.#clock = clock;
    this.#store = store;
  }

  /** What is known to be wrong, or ''. Each backup is looked for in the background, until it is found. */
  problemWith({ name, node, keys }: BackupStatus, ownKeys: readonly string[]): string {
    if (name === null) return '';
    if (keys.join() !== ownKeys.join())
      return `node ${node} is the leader and has a different backup.publicKey: use the same key on every voter`;
    if (name !== this.#found && this.#clock.monotonicMs() >= this.#lookAt) void this.#look(name);
    return name === this.#found ? '' : this.#problem;
  }

  async #look(name: string): Promise<void> {
    this.#lookAt = Number.POSITIVE_INFINITY;
    this.#problem = await this.#store.get(headKey(name), 1).then(
      (head) => (head === null ? notShared(name, this.#store) : ''),
      (error) => asQuorliteError(error).message,
    );
    if (this.#problem === '') this.#found = name;
    this.#lookAt = this.#clock.monotonicMs() + AGAIN_MS;
  }
}

/** What is said when a node does not find the backup that is being written. */
export function notShared(name: string, { label }: BackupStore): string {
  return `the leader's backup ${name} is not in ${label}: it was deleted, or the voters do not share that store`;
}
