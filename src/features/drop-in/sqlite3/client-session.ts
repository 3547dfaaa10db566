/**
 * The SQLite connection of a `Database`, over a client. It adds the package's values, read-only mode, more PRAGMAs, and
 * Sequelize's table rebuilds.
 */

import { NO_RESULT, SqliteConnection } from '../../../client/connection/connection.ts';
import type { Bound } from '../../../client/connection/parameters.ts';
import { isStepOfRebuild } from '../../../client/connection/rebuild-detection.ts';
import { Script } from '../../../client/connection/script.ts';
import { callsCounter, plain } from '../../../client/connection/state.ts';
import { isControl, type Kind, kindOf } from '../../../client/connection/statement-kind.ts';
import type { Row } from '../../../client/contract.ts';
import { lastWins } from '../../../client/rows.ts';
import { foldCase } from '../../../sql/names.ts';
import { tableChangeAt } from '../../../sql/rebuilds.ts';
import { rowWriteOf } from '../../../sql/row-writes.ts';
import { firstTokens, tokensOf, unquoted } from '../../../sql/tokenizer.ts';
import { pragmaAt, refuseMore, switchOf } from '../../../state-machine/database/pragmas.ts';
import { amendError, type QuorliteError } from '../../../util/error.ts';
import { type TransactionMode, transactionEnded } from '../../../wire/transaction-steps.ts';
import type { SqlInput } from '../../../wire/value.ts';
import type { ArrayResult, Connection, OpenTransaction } from '../../compat/adapters/connection.ts';
import { KEY_NAME, keyRefusalMessage } from '../sql-keys.ts';
import { driverError } from './errors.ts';
import type { Executed, Session } from './session.ts';
import { type Bindings, bindTo, convertRow } from './values.ts';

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

/** Methods reject with `QuorliteError`. Only independent statements may run concurrently. */
export class ClientSession extends SqliteConnection<ArrayResult> implements Session {
  readonly traces = false;
  protected readonly noResult: ArrayResult = NO_RESULT;
  readonly #connection: Connection;
  readonly #isReadOnly: boolean;
  /** The PRAGMAs `query_only` and `legacy_alter_table`. */
  readonly #flags = new Map([
    ['query_only', false],
    ['legacy_alter_table', false],
  ]);
  /** Set until the next statement. SQLite would keep the transaction open, so a ROLLBACK may follow. */
  #failedCommit: QuorliteError | null = null;
  /** The table that Sequelize has copied since the last schema change. */
  #copied: string | null = null;
  /** The statements that bring its copy up to date. Empty once this connection may have moved rows between the two. */
  #copyAgain: Bound[] = [];
  /** The DROP TABLE and CREATE TABLE of Sequelize's rebuild, which are sent with the statement that restores the rows. */
  #pendingRebuild: {
    readonly table: string;
    readonly statements: Bound[];
    hasCreate?: boolean;
  } | null = null;
  #reads = new AbortController();

  constructor(connection: Connection, isReadOnly: boolean) {
    super();
    // The application owns this connection, so 0 is the right value before its first write.
    this.state.hasCounters = true;
    this.#connection = connection;
    this.#isReadOnly = isReadOnly;
  }

  open(): void {}

  checkBindings(sql: string, bindings: Bindings): void {
    bindTo(sql, bindings);
  }

  async execute(sql: string, bindings: Bindings): Promise<Executed> {
    const kind = kindOf(sql);
    const result = await this.#execute(kind, bindTo(sql, bindings));
    // A concurrent statement may have changed the state since.
    return {
      rows: lastWins(result).map(convertRow),
      lastID: Number(result.lastInsertRowid) || Number(this.state.lastInsertRowid),
      changes: kind.verb === 'write' ? result.rowsAffected : this.state.changes,
    };
  }

  /** Passes each row to `take`, until that returns false. A read that exceeds the size limit is repeated as a stream. */
  async rows(sql: string, bindings: Bindings, take: (row: Row) => unknown): Promise<void> {
    const { client, options } = this.#connection;
    let rows: Row[];
    try {
      ({ rows } = await this.execute(sql, bindings));
    } catch (error) {
      const isPlainRead = this.isAutocommit && kindOf(sql).verb === 'read' && !callsCounter(sql);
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
    if (!this.isAutocommit || this.#pendingRebuild || isSkipped || first === 'EXPLAIN') return;
    await this.read(bindTo(`EXPLAIN ${sql}`, [])).catch((error: QuorliteError) => {
      if (error.code === 'SQL_ERROR') throw error;
    });
  }

  /** Runs a script up to its first error. */
  async script(sql: string): Promise<void> {
    const script = new Script(sql);
    for (let at = 0; at < script.statements.length;) {
      const isAlone = !this.isAutocommit || this.#pendingRebuild || this.#refusesWrites;
      const group = isAlone ? [] : script.groupAt(at, this.state.loosensKeys);
      if (group.length < 2) {
        await this.execute(script.statements[at++]!, []);
        continue;
      }
      await this.atomically(group.map((one) => bindTo(one, [])));
      for (const kind of group.map(kindOf))
        if (kind.verb === 'foreignKeys') this.state.switchKeys(kind.on);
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
    await this.rollback();
    if (this.#pendingRebuild) await this.#sendHeld([]);
  }

  get #refusesWrites(): boolean {
    return this.#isReadOnly || this.#flags.get('query_only')!;
  }

  async #execute(kind: Kind, bound: Bound): Promise<ArrayResult> {
    const failedCommit = this.#failedCommit;
    if (failedCommit && kind.verb === 'commit') throw endedBy(failedCommit);
    this.#failedCommit = null;
    if (failedCommit && kind.verb === 'rollback') return NO_RESULT;
    const local = this.#localPragma(kind, bound.sql);
    if (local !== null) return local;
    if (this.#refusesWrites && writes(kind, bound.sql))
      throw driverError('SQLITE_READONLY', 'attempt to write a readonly database');
    if (this.#pendingRebuild && isControl(kind)) await this.#sendHeld([]);
    const copied = this.#copied;
    const isRebuild = copied !== null && bound.sql === `DROP TABLE \`${copied}\`;`;
    if (kind.verb === 'schema') this.#copied = null;
    if (isRebuild && this.isAutocommit) {
      this.#pendingRebuild = {
        table: foldCase(copied),
        statements: [plain(DEFER_KEYS), ...this.#copyAgain, bound],
      };
      return NO_RESULT;
    }
    if (isRebuild) await this.run(kind, plain(DEFER_KEYS));
    const result = await (this.#continueRebuild(kind, bound) ?? this.run(kind, bound));
    if (kind.verb === 'write') this.#noteCopy(bound);
    return result;
  }

  /** Other writers may change the table before it is dropped, so the command that drops it repeats the copy. */
  #noteCopy(bound: Bound): void {
    const table = SEQUELIZE_COPY.exec(bound.sql)?.[1];
    if (table !== undefined) {
      this.#copied = table;
      this.#copyAgain = [plain(`DELETE FROM \`${table}_backup\``), bound];
    } else if (this.#copied !== null) {
      const { verb, table: target, isPartial } = rowWriteOf(bound.sql);
      const empties = verb === 'delete' && !isPartial && target === foldCase(this.#copied);
      if (empties || mentions(bound.sql, foldCase(`${this.#copied}_backup`))) this.#copyAgain = [];
    }
  }

  /** Handles further PRAGMAs whose values last for the connection. Null for any other statement. */
  #localPragma(kind: Kind, sql: string): ArrayResult | null {
    const pragma = kind.verb === 'other' ? pragmaAt(sql) : null;
    if (pragma === null) return null;
    const { name } = pragma;
    if (KEY_NAME.test(name)) {
      if (pragma.value === null || /^(?:''|"")$/.test(pragma.value)) return NO_RESULT;
      throw driverError('SQLITE_AUTH', keyRefusalMessage('PRAGMA key'));
    }
    const state = this.state;
    const on = switchOf(pragma);
    let value = this.#flags.get(name);
    if (value !== undefined) {
      refuseMore(sql);
      this.#flags.set(name, on ?? value);
    } else if (name === 'defer_foreign_keys' && this.isAutocommit) {
      refuseMore(sql);
      value = state.defersKeys;
      state.defersKeys = on ?? value;
    } else {
      return null;
    }
    return on === null ? this.flagResult(name, value) : NO_RESULT;
  }

  /** Holds or sends the next statement of Sequelize's rebuild. Null for any other statement. */
  #continueRebuild({ verb }: Kind, bound: Bound): Promise<ArrayResult> | ArrayResult | null {
    const held = this.#pendingRebuild;
    if (held === null) return null;
    if (verb === 'write' && mentions(bound.sql, held.table)) return this.#sendHeld([bound]);
    if (verb !== 'schema') return null;
    const change = tableChangeAt(bound.sql);
    const isNext = change?.verb === 'create' && change.table === held.table;
    if (!isNext || held.hasCreate) return this.#sendHeld([bound]);
    held.hasCreate = true;
    held.statements.push(bound);
    return NO_RESULT;
  }

  async #sendHeld(next: readonly Bound[]): Promise<ArrayResult> {
    const { statements } = this.#pendingRebuild!;
    this.#pendingRebuild = null;
    return (await this.atomically([...statements, ...next])).at(-1)!;
  }

  /** Also true for DROP TABLE, because the cluster tries the rename that must follow it. */
  #isLegacyAlter(sql: string): boolean {
    return this.#flags.get('legacy_alter_table')! && tableChangeAt(sql) !== null;
  }

  protected override needsState(sql: string): boolean {
    return super.needsState(sql) || this.#isLegacyAlter(sql);
  }

  override atomically(given: readonly Bound[]): Promise<ArrayResult[]> {
    const isLegacy = given.some(({ sql }) => this.#isLegacyAlter(sql));
    return super.atomically(isLegacy ? [plain(LEGACY_ALTER), ...given] : given, false);
  }

  protected override async step(
    kind: Kind,
    bound: Bound,
    send: (bound: Bound) => Promise<ArrayResult>,
  ): Promise<ArrayResult> {
    const isLegacy = this.#isLegacyAlter(bound.sql);
    if (isLegacy) await send(plain(LEGACY_ALTER));
    const result = await super.step(kind, bound, send);
    if (isLegacy) await send(plain('PRAGMA legacy_alter_table = OFF'));
    return result;
  }

  protected override async isRebuilding(table: string): Promise<boolean> {
    const read = async (sql: string) => (await this.read(plain(sql))).rows;
    return !this.state.loosensKeys && isStepOfRebuild(table, read);
  }

  protected override needsKeys({ verb }: Kind): boolean {
    return verb !== 'read' && verb !== 'other';
  }

  protected read(bound: Bound): Promise<ArrayResult> {
    return this.#connection.run(bound.sql, paramsOf(bound), this.#reads.signal);
  }

  protected write(bound: Bound): Promise<ArrayResult> {
    return this.#connection.run(bound.sql, paramsOf(bound));
  }

  protected writeAll(statements: readonly Bound[]): Promise<ArrayResult[]> {
    return this.#connection.writeAll(statements);
  }

  /** Not through `read`, because `interrupt` must not cancel a write. */
  protected override runOther(_kind: Kind, bound: Bound): Promise<ArrayResult> {
    return this.write(bound);
  }

  /**
   * In SQLite, a deferred BEGIN cannot fail, so programs queue statements after it without checking. It therefore
   * begins with the first statement, and its failure fails every statement of the transaction.
   */
  protected async begin(given: TransactionMode | undefined): Promise<void> {
    const mode = this.#isReadOnly ? 'readonly' : given === 'deferred' ? undefined : given;
    let opening: Promise<OpenTransaction> | undefined;
    let open: OpenTransaction | undefined;
    const start = () => (opening = this.#connection.begin(mode));
    const started = () => opening?.catch((error) => Promise.reject(endedBy(error)));
    if (given === 'immediate') await start();
    this.attach({
      async run(bound) {
        open = await (started() ?? start());
        return open.run(bound.sql, paramsOf(bound));
      },
      commit: async () => {
        try {
          await (await started())?.tx.commit();
        } catch (error) {
          this.#failedCommit = error as QuorliteError;
          throw error;
        }
      },
      rollback: async () => (await opening?.catch(() => null))?.tx.rollback(),
      isRolledBack: () => open?.tx.isOpen === false,
    });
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

/** The client also accepts the object that holds named parameters. */
function paramsOf({ params }: Bound): readonly SqlInput[] {
  return params as readonly SqlInput[];
}

function endedBy(cause: QuorliteError): QuorliteError {
  return amendError(transactionEnded(cause.message), { cause, outcome: cause.outcome });
}
