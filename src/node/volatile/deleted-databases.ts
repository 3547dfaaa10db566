/**
 * Frees the volatile entries of deleted databases. The leader polls the databases in its store, which also covers a
 * change of leader, and a write that a lagging node accepted after the deletion.
 */

import type { DatabaseId } from '../../wire/databases.ts';
import type { Replica } from '../replica/replica.ts';
import { encodeCommand, NO_SESSION } from '../writes/encode-command.ts';
import { DROP_DATABASE_CODE } from './machine.ts';
import type { VolatileReplica } from './replica.ts';

const CHECKS_PER_TICK = 256;

/** What `DeletedDatabases` needs from its node. */
interface DeletedDatabasesNode {
  readonly replica: Pick<Replica, 'stateMachine'>;
}

export class DeletedDatabases {
  readonly #node: DeletedDatabasesNode;
  readonly #replica: VolatileReplica;
  /** The rest of the current pass. */
  #unchecked: Iterator<DatabaseId> | null = null;
  /** Commands without an outcome. */
  #pending = 0;

  constructor(node: DeletedDatabasesNode, replica: VolatileReplica) {
    this.#node = node;
    this.#replica = replica;
  }

  tick(): void {
    const { raft, machine } = this.#replica;
    if (!raft.ready) this.#unchecked = null;
    if (!raft.ready || this.#pending > 0) return;
    const { databases } = this.#node.replica.stateMachine;
    this.#unchecked ??= machine.store.databases();
    for (let left = CHECKS_PER_TICK; left > 0 && this.#unchecked !== null; left--) {
      const next: IteratorResult<DatabaseId> = this.#unchecked.next();
      if (next.done) this.#unchecked = null;
      else if (databases.isDeleted(next.value)) this.#drop(next.value);
    }
  }

  #drop(database: DatabaseId): void {
    const body = Uint8Array.of(DROP_DATABASE_CODE);
    const command = encodeCommand(NO_SESSION, body, undefined, { database });
    this.#pending++;
    this.#replica.proposals.proposeAlone(command, false, () => this.#pending--);
  }
}
