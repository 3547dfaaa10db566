/** Checks that an engine can use the schemas of all databases, in slices. It checks again only what has changed. */
import type { Engine } from '../../../wasm/engine.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { schemaProblem } from '../../state-machine/database/engines.ts';
import type { QuorliteError } from '../../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { ChangedDatabases } from '../database-watchers.ts';
import type { LinkTimeouts } from '../peers/link-timeouts.ts';
import type { Replica } from '../replica/replica.ts';
import type { Watchers } from '../watchers.ts';

const SLICE_MS = 25;

/** What `SchemaCheck` needs from its node. */
interface SchemaCheckNode {
  readonly replica: Pick<Replica, 'slowLink' | 'stateMachine'>;
  readonly timeouts: LinkTimeouts;
  readonly watchers: Watchers;
  now(): number;
  confirmTokens(
    timeoutMs: number,
    done: (error: QuorliteError | null) => void,
    isBehindLongEntry?: boolean,
  ): boolean;
}

export class SchemaCheck {
  readonly #target: Engine;
  readonly #node: SchemaCheckNode;
  readonly #changed: ChangedDatabases;
  readonly #pending = new Set<DatabaseId>();
  /** The last schema change of each database when it was checked. */
  readonly #checkedAt = new WeakMap<StateMachine, LogIndex>();
  readonly #problems = new Map<DatabaseId, string>();

  constructor(node: SchemaCheckNode, target: Engine) {
    this.#target = target;
    this.#node = node;
    this.#changed = new ChangedDatabases(node);
  }

  /** The number of databases that the last `step` has left unchecked. */
  get remaining(): number {
    return this.#pending.size;
  }

  /** A problem in a schema that is still current. */
  get problem(): { readonly database: DatabaseId; readonly text: string } | null {
    for (const [database, text] of this.#problems) {
      const machine = this.#node.replica.stateMachine.databases.get(database);
      if (machine && this.#isChecked(machine)) return { database, text };
    }
    return null;
  }

  /** Runs one slice, between two entries. */
  step(): void {
    const until = this.#node.now() + SLICE_MS;
    for (const id of this.#changed.take().ids) this.#pending.add(id);
    this.#check(MAIN_ID);
    for (const id of this.#pending) {
      this.#check(id);
      this.#pending.delete(id);
      if (this.#node.now() >= until) return;
    }
  }

  stop(): void {
    this.#changed.stop();
  }

  #isChecked(machine: StateMachine): boolean {
    return this.#checkedAt.get(machine) === machine.schema!.changedAt();
  }

  #check(id: DatabaseId): void {
    const machine = this.#node.replica.stateMachine.databases.get(id);
    if (machine && this.#isChecked(machine)) return;
    this.#problems.delete(id);
    if (machine === undefined) return;
    const problem = schemaProblem(machine, this.#target);
    this.#checkedAt.set(machine, machine.schema!.changedAt());
    const where = id === MAIN_ID ? '' : `in the database "${machine.database.name}", `;
    if (problem !== null) this.#problems.set(id, `${where}it cannot use ${problem}`);
  }
}
