/** The databases that a caller can open. To the caller, every other database except `main` does not exist. */

import type { LogEntry, LogPage, NodeService } from '../../../node/contract.ts';
import { operationBytes } from '../../../node/writes/encode-command.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { listIn } from '../../../state-machine/modules/arguments.ts';
import { DRAFT, databases, MAIN_RECORD } from '../../../state-machine/modules/databases.ts';
import { QuorliteError } from '../../../util/error.ts';
import { coversByPrefix, coversDatabase, hasRight } from '../../../wire/access/grant.ts';
import {
  type DatabaseId,
  type DatabaseInfo,
  databaseDeleted,
  databaseNameIn,
  MAIN,
  MAIN_ID,
  noSuchDatabase,
} from '../../../wire/databases.ts';
import { writeOperation } from '../../../wire/operation.ts';
import type { BoundValue } from '../../../wire/value.ts';
import type { Holder } from '../contract.ts';
import { predates } from '../credentials/issue-time.ts';
import { callsIn } from './rights.ts';

export class DatabaseAccess {
  readonly opensAll: boolean;
  readonly #service: NodeService;
  readonly #holder: Holder;
  readonly #opensMain: boolean;

  constructor(service: NodeService, holder: Holder) {
    this.#service = service;
    this.#holder = holder;
    this.opensAll = hasRight(holder.grant, 'admin');
    this.#opensMain = coversDatabase(holder.grant, MAIN);
  }

  /** Only members accept tokens. */
  get #main(): StateMachine {
    return this.#service.inside!.replica.stateMachine.main;
  }

  opens(id: DatabaseId | undefined): boolean {
    if (!id || this.opensAll) return this.#opensMain;
    const record = this.#main.databases.recordOf(id);
    return record !== undefined && this.#opensRecord(record);
  }

  /** Whether the database is newer than the caller's JWT. */
  isTooNew(id: DatabaseId): boolean {
    if (this.#holder.issuedAt === undefined) return false;
    return predates(this.#holder, this.#main.databases.recordOf(id)?.createdAt ?? null);
  }

  #opensRecord({ name, id }: Pick<DatabaseInfo, 'name' | 'id'>): boolean {
    const { kind, grant, databaseIds = [] } = this.#holder;
    if (name === DRAFT || !coversDatabase(grant, name)) return false;
    if (id === MAIN_ID) return true;
    const isNamed = kind === 'token' ? databaseIds.includes(id) : !this.isTooNew(id);
    return isNamed || coversByPrefix(grant, name);
  }

  /** Throws `FORBIDDEN` for `main`, and `NOT_FOUND` for another database. */
  check(id: DatabaseId | undefined): void {
    if (this.opens(id)) return;
    if (id) throw databaseDeleted();
    throw new QuorliteError('FORBIDDEN', `this token cannot open the database "${MAIN}"`, {
      hint: 'select one of its databases with a URL that ends in /databases/NAME',
    });
  }

  /**
   * Checks a change of one database's record, and binds it to that database's id. This node may lag, so the state machine
   * checks that the name has that id. Throws `NOT_FOUND`.
   */
  bindChange(operation: Uint8Array): Uint8Array {
    if (this.opensAll) return operation;
    const args = callsIn(operation)[0]![1];
    const [named, givenId, ...rest] = Array.isArray(args) ? args : [];
    const name = databaseNameIn(named);
    const id = givenId ?? this.#main.databases.recordOf(name)?.id;
    if (id === undefined || !this.#opensRecord({ name, id })) throw noSuchDatabase(name);
    const params = [name, id, ...rest];
    return operationBytes((out) =>
      writeOperation(out, { op: 'call', code: operation[0]!, params }),
    );
  }

  /** The caller's result of `databases.list`. Filtering the operation's own result page would end the listing early. */
  list(args: readonly BoundValue[]): DatabaseInfo[] {
    const main = this.#main;
    const [prefix, after, limit] = listIn(args);
    const all = main.modules?.recordsIfAny(databases)?.inOrder(prefix, after, 0) ?? [];
    const hasMain = MAIN.startsWith(prefix) && MAIN > after && this.#opensRecord(MAIN_RECORD);
    const found = hasMain ? [main.databases.recordOf(MAIN_ID)!] : [];
    for (const [, { id }] of all) {
      // It is missing while its deletion is being applied.
      const record = main.databases.recordOf(id);
      if (record && this.#opensRecord(record)) found.push(record);
      if (found.length > limit) break;
    }
    found.sort((one, other) => (one.name < other.name ? -1 : 1));
    return found.slice(0, limit).map((record) => main.databases.infoOf(record));
  }

  /** Shows the entries of other databases as empty ones, so that paging and searches still advance. */
  visibleLog(page: LogPage): LogPage {
    const entries = page.entries.map((entry) =>
      entry.kind !== 'commands' || this.opens(entry.databaseId) ? entry : emptied(entry),
    );
    return { ...page, entries };
  }
}

function emptied({ index, term }: LogEntry): LogEntry {
  return {
    index,
    term,
    kind: 'empty',
    bytes: 0,
    slow: false,
    wallMs: null,
    commandCount: 0,
    commands: [],
    membership: null,
  };
}
