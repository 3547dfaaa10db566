/**
 * Emulates one SQLite connection over a client: transactions that SQL text begins and ends, the PRAGMAs of a connection,
 * and table rebuilds that arrive one statement at a time. An aborted transaction stays attached until the application
 * ends it, so that its remaining statements cannot run in autocommit mode.
 */
import type { Bound } from '../../api/hrana/sql/arguments.ts';
import { isControl, type Kind, kindOf } from '../../api/hrana/sql/kind.ts';
import { isStepOfRebuild } from '../../api/rebuild-detection.ts';
import { ConnectionState, callsCounter } from '../../client/connection-state.ts';
import type { Row } from '../../client/contract.ts';
import { lastWins } from '../../client/rows.ts';
import { foldCase } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { firstTokens, tokensOf, unquoted } from '../../sql/tokenizer.ts';
import { pragmaAt, refuseMore, switchOf } from '../../state-machine/database/pragmas.ts';
import { maintenanceOf } from '../../state-machine/database/sql-text.ts';
import { amendError, type QuorliteError } from '../../util/error.ts';
import { type TransactionMode, transactionEnded } from '../../wire/transaction-steps.ts';
import type { SqlInput } from '../../wire/value.ts';
import type { ArrayResult, Connection, OpenTransaction } from '../connection.ts';
import { driverError } from './errors.ts';
import { Script } from './script.ts';
import { type Bindings, bindTo, convertRow } from './values.ts';

/** The result of a statement, with the connection's counters after it. */
export interface Executed {
  readonly rows: Row[];
  readonly lastID: number;
  readonly changes: number;
}

const NOTHING: ArrayResult = {
  rowsAffected: 0,
  lastInsertRowid: 0,
  index: 0,
  columns: [],
  rows: [],
};
const DEFER_KEYS = 'PRAGMA defer_foreign_keys = ON';
const LEGACY_ALTER = 'PRAGMA legacy_alter_table = ON';
/** The statement with which Sequelize copies a table before it drops it and creates it again. */
const SEQUELIZE_COPY = /^INSERT INTO `([^`]+)_backup` SELECT `[^;]+` FROM `\1`;$/;
const READS_SCHEMA = /^PRAGMA (?:table_x?info|index_(?:list|x?info)|foreign_key_list)\(/i;

/** Whether a statement neither changes the state of the connection nor reads its counters. */
export function isIndependent(sql: string): boolean {
  const { verb } = kindOf(sql);
  return verb === 'read' || verb === 'write' ? !callsCounter(sql) : READS_SCHEMA.test(sql);
}

interface Transaction {
  /** Begins it on the first call. Later calls reject if that failed. */
  open(): Promise<OpenTransaction>;
  /** Null until `open` is called. */
  opening: Promise<OpenTransaction> | null;
  /** The savepoints of a transaction begun by SAVEPOINT, which commits when the first is released. */
  readonly savepoints: string[] | null;
}

/** Methods reject with `QuorliteError`. Only independent statements may run concurrently. */
export class Session {
  readonly #connection: Connection;
  readonly #isReadOnly: boolean;
  readonly #state = new ConnectionState();
  /** The PRAGMAs `query_only` and `legacy_alter_table`. */
  readonly #flags = new Map([
    ['query_only', false],
    ['legacy_alter_table', false],
  ]);
  #transaction: Transaction | null = null;
  /** Set until the next statement. SQLite would keep the transaction open, so a ROLLBACK may follow. */
  #failedCommit: QuorliteError | null = null;
  /** The table that Sequelize has copied since the last schema change. */
  #copied: string | null = null;
  /** The DROP TABLE and CREATE TABLE of Sequelize's rebuild, which are sent with the statement that restores the rows. */
  #held: { readonly table: string; readonly statements: Bound[] } | null = null;
  #reads = new AbortController();

  constructor(connection: Connection, isReadOnly: boolean) {
    this.#connection = connection;
    this.#isReadOnly = isReadOnly;
  }

  async execute(sql: string, bindings: Bindings): Promise<Executed> {
    const kind = kindOf(sql);
    const result = await this.#execute(kind, bindTo(sql, bindings));
    // A concurrent statement may have changed the state since.
    return {
      rows: lastWins(result).map(convertRow),
      lastID: Number(result.lastInsertRowid) || Number(this.#state.lastInsertRowid),
      changes: kind.verb === 'write' ? result.rowsAffected : this.#state.changes,
    };
  }

  /** Passes each row to `take`, until that returns false. A read that exceeds the size limit is repeated as a stream. */
  async rows(sql: string, bindings: Bindings, take: (row: Row) => unknown): Promise<void> {
    const { client, options } = this.#connection;
    let rows: Row[];
    try {
      ({ rows } = await this.execute(sql, bindings));
    } catch (error) {
      const isPlainRead = !this.#transaction && kindOf(sql).verb === 'read' && !callsCounter(sql);
      const isTooLarge = (error as QuorliteError).code === 'RESULT_TOO_LARGE';
      if (!isTooLarge || !isPlainRead || client.stream === undefined) throw error;
      const bound = bindTo(sql, bindings);
      const { consistency, timeoutMs } = options;
      const { signal } = this.#reads;
      const streaming = { consistency, timeoutMs, signal, decode: false };
      for await (const row of client.stream(bound.sql, bound.params, streaming))
        if (take(convertRow(row)) === false) break;
      return;
    }
    rows.some((row) => take(row) === false);
  }

  /** Rejects if a statement does not compile. A transaction cannot compile a statement without running it. */
  async compile(sql: string): Promise<void> {
    const { verb } = kindOf(sql);
    const [first] = firstTokens(sql, 0, 1);
    const isSkipped = verb === 'other' ? first === 'PRAGMA' : verb !== 'read' && verb !== 'write';
    if (this.#transaction || this.#held || isSkipped || first === 'EXPLAIN') return;
    await this.#read(bindTo(`EXPLAIN ${sql}`, [])).catch((error: QuorliteError) => {
      if (error.code === 'SQL_ERROR') throw error;
    });
  }

  /** Runs a script up to its first error. */
  async script(sql: string): Promise<void> {
    const script = new Script(sql);
    for (let at = 0; at < script.statements.length; ) {
      const isAlone = this.#transaction || this.#held || this.#refusesWrites;
      const group = isAlone ? [] : script.groupAt(at, this.#state.loosensKeys);
      if (group.length < 2) {
        await this.execute(script.statements[at++]!, []);
        continue;
      }
      await this.#atomically(group.map((one) => bindTo(one, [])));
      for (const kind of group.map(kindOf))
        if (kind.verb === 'foreignKeys' && kind.on !== null) this.#state.keysOff = !kind.on;
      at += group.length;
    }
  }

  /** Cancels the reads that are running outside a transaction. */
  interrupt(): void {
    this.#reads.abort();
    this.#reads = new AbortController();
  }

  /** Rolls back the open transaction. */
  async close(): Promise<void> {
    await this.#rollback();
    if (this.#held) await this.#sendHeld([]);
  }

  get #refusesWrites(): boolean {
    return this.#isReadOnly || this.#flags.get('query_only')!;
  }

  async #execute(kind: Kind, bound: Bound): Promise<ArrayResult> {
    const failedCommit = this.#failedCommit;
    if (failedCommit && kind.verb === 'commit') throw endedBy(failedCommit);
    this.#failedCommit = null;
    if (failedCommit && kind.verb === 'rollback') return NOTHING;
    const local = this.#localPragma(kind, bound.sql);
    if (local !== null) return local;
    if (this.#refusesWrites && writes(kind, bound.sql))
      throw driverError('SQLITE_READONLY', 'attempt to write a readonly database');
    if (this.#held && isControl(kind)) await this.#sendHeld([]);
    const copied = this.#copied;
    const isRebuild = copied !== null && bound.sql === `DROP TABLE \`${copied}\`;`;
    if (kind.verb === 'schema') this.#copied = null;
    if (isRebuild && !this.#transaction) {
      this.#held = { table: foldCase(copied), statements: [plain(DEFER_KEYS), bound] };
      return NOTHING;
    }
    if (isRebuild) await this.#inTransaction(kind, plain(DEFER_KEYS));
    const result = await (this.#transaction
      ? this.#inTransaction(kind, bound)
      : this.#autocommit(kind, bound));
    if (kind.verb === 'write') this.#copied = SEQUELIZE_COPY.exec(bound.sql)?.[1] ?? this.#copied;
    return result;
  }

  /** Handles the PRAGMAs whose values last for the connection. Null for a statement that the cluster must run. */
  #localPragma(kind: Kind, sql: string): ArrayResult | null {
    const pragma = kind.verb === 'other' || kind.verb === 'foreignKeys' ? pragmaAt(sql) : null;
    if (pragma === null) return null;
    const { name } = pragma;
    // Sequelize sends it for a password, without a callback. The package ignores it unless it is built with SQLCipher.
    if (name === 'key') return NOTHING;
    const state = this.#state;
    const on = switchOf(pragma);
    let value = this.#flags.get(name);
    if (value !== undefined) {
      refuseMore(sql);
      this.#flags.set(name, on ?? value);
    } else if (name === 'foreign_keys' && (!this.#transaction || state.keysOff)) {
      refuseMore(sql);
      value = !state.keysOff;
      // As in SQLite, a transaction cannot turn them on.
      if (on !== null && !this.#transaction) state.keysOff = !on;
    } else if (name === 'defer_foreign_keys' && !this.#transaction) {
      refuseMore(sql);
      value = state.defersKeys;
      state.defersKeys = on ?? value;
    } else {
      return null;
    }
    if (on !== null) return NOTHING;
    return { ...NOTHING, columns: [{ name, decltype: null }], rows: [[Number(value)]] };
  }

  async #autocommit(kind: Kind, bound: Bound): Promise<ArrayResult> {
    switch (kind.verb) {
      case 'begin':
        return this.#begin(kind.mode);
      case 'savepoint':
        this.#attach(undefined, []);
        return this.#inTransaction(kind, bound).catch(async (error) => {
          await this.#rollback();
          throw error;
        });
      case 'commit':
      case 'rollback':
        throw driverError('SQLITE_ERROR', `cannot ${kind.verb} - no transaction is active`);
      case 'release':
      case 'rollbackTo':
        throw driverError('SQLITE_ERROR', `no such savepoint: ${kind.name}`);
      case 'read':
        return this.#state.readsCounters(bound.sql) ? this.#write(bound) : this.#read(bound);
      case 'write':
        if (this.#held && mentions(bound.sql, this.#held.table)) return this.#sendHeld([bound]);
        return this.#write(bound);
      case 'schema':
        return this.#changeSchema(bound);
      default:
        return this.#send(bound);
    }
  }

  async #changeSchema(bound: Bound): Promise<ArrayResult> {
    const change = tableChangeAt(bound.sql);
    const held = this.#held;
    if (held) {
      const isNext = change?.verb === 'create' && change.table === held.table;
      if (!isNext || held.statements.length > 2) return this.#sendHeld([bound]);
      held.statements.push(bound);
      return NOTHING;
    }
    if (change?.verb === 'drop' && !this.#state.loosensKeys) {
      const read = async (sql: string) => (await this.#read(plain(sql))).rows;
      if (await isStepOfRebuild(change.table, read))
        return this.#atomically([plain('PRAGMA foreign_keys = OFF'), bound]);
    }
    return this.#write(bound);
  }

  #sendHeld(next: readonly Bound[]): Promise<ArrayResult> {
    const { statements } = this.#held!;
    this.#held = null;
    return this.#atomically([...statements, ...next]);
  }

  #write(bound: Bound): Promise<ArrayResult> {
    const { sql } = bound;
    const state = this.#state;
    const needsState = state.loosensKeys || state.readsCounters(sql) || this.#isLegacyAlter(sql);
    return needsState && maintenanceOf(sql) === null
      ? this.#atomically([bound])
      : state.track(sql, this.#send(bound));
  }

  /** Also true for DROP TABLE, because the cluster tries the rename that must follow it. */
  #isLegacyAlter(sql: string): boolean {
    return this.#flags.get('legacy_alter_table')! && tableChangeAt(sql) !== null;
  }

  /** Returns the result of the last statement. */
  async #atomically(given: readonly Bound[]): Promise<ArrayResult> {
    const isLegacy = given.some(({ sql }) => this.#isLegacyAlter(sql));
    const statements = isLegacy ? [plain(LEGACY_ALTER), ...given] : given;
    const { client, options } = this.#connection;
    const { timeoutMs, waitForLongWrites, slow } = options;
    const writing = { timeoutMs, waitForLongWrites, slow, format: 'arrays' } as const;
    const results = await this.#state.run(statements, (pragmas) =>
      client.txn([...pragmas.map(plain), ...statements], writing),
    );
    return results.at(-1)!;
  }

  #read(bound: Bound): Promise<ArrayResult> {
    return this.#connection.run(bound.sql, paramsOf(bound), this.#reads.signal);
  }

  #send(bound: Bound): Promise<ArrayResult> {
    return this.#connection.run(bound.sql, paramsOf(bound));
  }

  /**
   * In SQLite, a deferred BEGIN cannot fail, so programs queue statements after it without checking. It therefore
   * begins with the first statement, and its failure fails every statement of the transaction.
   */
  async #begin(mode: TransactionMode | undefined): Promise<ArrayResult> {
    const transaction = this.#attach(mode === 'deferred' ? undefined : mode, null);
    if (mode !== 'immediate') return NOTHING;
    await transaction.open().catch((error) => {
      void this.#detach();
      throw error;
    });
    return NOTHING;
  }

  #attach(mode: TransactionMode | undefined, savepoints: string[] | null): Transaction {
    const transaction: Transaction = {
      savepoints,
      opening: null,
      open: () =>
        transaction.opening?.catch((error) => Promise.reject(endedBy(error))) ??
        (transaction.opening = this.#connection.begin(this.#isReadOnly ? 'readonly' : mode)),
    };
    this.#transaction = transaction;
    this.#state.enterTransaction();
    return transaction;
  }

  #detach(): Promise<OpenTransaction> | null {
    const opening = this.#transaction?.opening ?? null;
    this.#transaction = null;
    this.#state.leaveTransaction();
    return opening;
  }

  async #inTransaction(kind: Kind, bound: Bound): Promise<ArrayResult> {
    if (kind.verb === 'begin')
      throw driverError('SQLITE_ERROR', 'cannot start a transaction within a transaction');
    if (kind.verb === 'rollback') return this.#rollback();
    const transaction = this.#transaction!;
    const { savepoints } = transaction;
    const at = 'name' in kind ? (savepoints?.lastIndexOf(foldCase(kind.name)) ?? -1) : -1;
    if (kind.verb === 'commit' || (kind.verb === 'release' && at === 0)) return this.#commit();
    const open = await transaction.open();
    const { sql } = bound;
    try {
      const needsKeys = kind.verb !== 'read' && kind.verb !== 'other';
      await this.#state.prepare(sql, needsKeys, (pragma) => open.run(pragma, []));
      if (this.#isLegacyAlter(sql)) await open.run(LEGACY_ALTER, []);
      const result = await this.#state.track(sql, open.run(sql, paramsOf(bound)));
      if (this.#isLegacyAlter(sql)) await open.run('PRAGMA legacy_alter_table = OFF', []);
      if (kind.verb === 'savepoint') savepoints?.push(foldCase(kind.name));
      else if (at >= 0) savepoints!.length = kind.verb === 'release' ? at : at + 1;
      return result;
    } catch (error) {
      // `OR ROLLBACK` returns to autocommit mode, as in SQLite.
      if (!open.tx.isOpen && (error as QuorliteError).code === 'SQL_CONSTRAINT')
        void this.#detach();
      throw error;
    }
  }

  async #commit(): Promise<ArrayResult> {
    try {
      const open = await this.#detach()?.catch((error) => Promise.reject(endedBy(error)));
      await open?.tx.commit();
      return NOTHING;
    } catch (error) {
      this.#failedCommit = error as QuorliteError;
      throw error;
    }
  }

  async #rollback(): Promise<ArrayResult> {
    const open = await this.#detach()?.catch(() => null);
    await open?.tx.rollback();
    return NOTHING;
  }
}

function writes({ verb }: Kind, sql: string): boolean {
  if (verb !== 'other') return verb === 'write' || verb === 'schema';
  const { name, value = null } = pragmaAt(sql) ?? {};
  return name === 'optimize' || (value !== null && /^(?:user_version|application_id)$/.test(name!));
}

function mentions(sql: string, table: string): boolean {
  for (const { from, to } of tokensOf(sql))
    if (foldCase(unquoted(sql.slice(from, to))) === table) return true;
  return false;
}

function plain(sql: string): Bound {
  return { sql, params: [] };
}

/** The client also accepts the object that holds named parameters. */
function paramsOf({ params }: Bound): readonly SqlInput[] {
  return params as readonly SqlInput[];
}

function endedBy(cause: QuorliteError): QuorliteError {
  return amendError(transactionEnded(cause.message), { cause, outcome: cause.outcome });
}
