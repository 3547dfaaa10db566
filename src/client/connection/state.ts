/**
 * The state of a SQLite connection, for a script or session that reaches the cluster as several commands. The cluster keeps
 * nothing between commands, so each command that needs this state starts with PRAGMAs that restore it.
 */

import { statementsOf } from '../../sql/statements.ts';
import { firstTokens, Tokens } from '../../sql/tokenizer.ts';
import { amendError, QuorliteError } from '../../util/error.ts';

/** Matches every call of the three functions. A false match only costs a PRAGMA. */
const CALLS_COUNTER =
  /\b(?:last_insert_rowid|(?:total_)?changes)["'`\]]?\s*(?:\(\s*(?:\)|\/\*|--)|\/\*|--)/i;
const WRITES_ROWS = /^(?:INSERT|REPLACE|UPDATE|DELETE)$/;
const SET_COUNTERS = 'PRAGMA quorlite_counters';

/** The part of a statement's result that changes the state. */
interface Counted {
  readonly lastInsertRowid: number | bigint;
  readonly rowsAffected: number;
  readonly columns?: readonly unknown[] | undefined;
}

interface Statement {
  readonly sql: string;
}

/** A statement without parameters. */
export interface Plain extends Statement {
  readonly params: readonly never[];
}

export function plain(sql: string): Plain {
  return { sql, params: [] };
}

/** Whether `sql` may call `last_insert_rowid()`, `changes()` or `total_changes()`. */
export function callsCounter(sql: string): boolean {
  return CALLS_COUNTER.test(sql);
}

/** The owner runs statements serially. */
export class ConnectionState {
  /** `PRAGMA foreign_keys = OFF` is in effect. */
  keysOff = false;
  /** `PRAGMA defer_foreign_keys = ON` is in effect, until the end of the next transaction. */
  defersKeys = false;
  /** The value of `last_insert_rowid()`. */
  lastInsertRowid: number | bigint = 0;
  /** The value of `changes()`. */
  changes = 0;
  /** Whether the connection has written. Until then the cluster refuses both functions, instead of returning 0. */
  hasCounters = false;
  /** Whether the connection has changed rows, which `total_changes()` would omit in a later command. */
  hasChangedRows = false;
  /**
   * The PRAGMAs that the open interactive transaction has not received yet. Null outside a
   * transaction.
   */
  #pending: { keys: boolean; counters: boolean; hadChangedRows: boolean } | null = null;

  /** Whether `sql`, sent outside a transaction, must go through `run` to see the right counters. */
  readsCounters(sql: string): boolean {
    return this.#pending === null && this.hasCounters && callsCounter(sql);
  }

  /** Whether writes outside a transaction must go through `run` for the sake of foreign keys. */
  get loosensKeys(): boolean {
    return this.keysOff || this.defersKeys;
  }

  get #keyPragmas(): string[] {
    if (this.keysOff) return ['PRAGMA foreign_keys = OFF'];
    return this.defersKeys ? ['PRAGMA defer_foreign_keys = ON'] : [];
  }

  get #counterPragma(): string {
    return `${SET_COUNTERS} = '${this.changes},${this.lastInsertRowid}'`;
  }

  /**
   * Applies `PRAGMA foreign_keys`, which only reads the setting if `on` is null. Returns false if the open transaction must
   * run it instead. As in SQLite, keys that were off at BEGIN stay off.
   */
  switchKeys(on: boolean | null): boolean {
    if (this.#pending !== null) return this.keysOff;
    if (on !== null) this.keysOff = !on;
    return true;
  }

  /**
   * Runs statements as one atomic command. `send` gets them with `pragmas` in front, and returns all results. The results
   * and error positions that the caller gets do not count the PRAGMAs.
   */
  async run<S extends Statement, R extends Counted>(
    statements: readonly S[],
    send: (all: readonly (S | Plain)[], pragmas: readonly string[]) => Promise<readonly R[]>,
  ): Promise<R[]> {
    if (this.hasChangedRows) for (const [i, { sql }] of statements.entries()) refuseTotal(sql, i);
    const keys = this.#keyPragmas;
    this.defersKeys = false;
    const readsCounters = statements.some(({ sql }) => this.readsCounters(sql));
    const pragmas = readsCounters ? [this.#counterPragma, ...keys] : keys;
    const results = await send([...pragmas.map(plain), ...statements], pragmas).then(
      (all) => all.slice(pragmas.length),
      (error) => this.#failed(withoutPragmas(error, pragmas.length)),
    );
    for (const [i, result] of results.entries()) this.#note(statements[i]?.sql ?? '', result);
    return results;
  }

  /** Records the outcome of a statement that was sent without `run`. */
  async track<R extends Counted>(sql: string, running: Promise<R>): Promise<R> {
    const result = await running.catch((error) => this.#failed(error));
    this.#note(sql, result);
    return result;
  }

  enterTransaction(): void {
    this.#pending = { keys: true, counters: this.hasCounters, hadChangedRows: this.hasChangedRows };
  }

  leaveTransaction(): void {
    this.#pending = null;
    this.defersKeys = false;
  }

  /** Sends the open transaction the PRAGMAs that `sql` needs, through `execute`. `needsKeys`: foreign keys affect `sql`. */
  async prepare(
    sql: string,
    needsKeys: boolean,
    execute: (pragma: string) => Promise<unknown>,
  ): Promise<void> {
    const pending = this.#pending;
    if (pending?.hadChangedRows) refuseTotal(sql);
    if (pending?.keys && needsKeys) {
      for (const pragma of this.#keyPragmas) await execute(pragma);
      pending.keys = false;
    }
    if (pending?.counters && callsCounter(sql)) {
      pending.counters = false;
      await execute(this.#counterPragma);
    }
  }

  #note(sql: string, { lastInsertRowid, rowsAffected, columns = [] }: Counted): void {
    if (Number(lastInsertRowid) !== 0) this.lastInsertRowid = lastInsertRowid;
    this.hasChangedRows ||= rowsAffected > 0;
    const mayChangeState = this.changes > 0 || !this.hasCounters;
    if (rowsAffected > 0 || (mayChangeState && writesRows(sql, columns.length > 0))) {
      this.changes = rowsAffected;
      this.hasCounters = true;
    }
  }

  /** As in SQLite, a statement that violates a constraint has changed no rows. */
  #failed(error: unknown): never {
    if (error instanceof QuorliteError && error.code === 'SQL_CONSTRAINT') {
      this.changes = 0;
      this.hasCounters = true;
    }
    throw error;
  }
}

/** Throws `SQL_NOT_ALLOWED` if `script` calls `total_changes()`. A view or trigger that it defines does not run yet. */
function refuseTotal(script: string, statement?: number): void {
  if (!/total_changes/i.test(script)) return;
  for (const { sql } of statementsOf(script)) {
    const tokens = new Tokens(sql);
    if (tokens.take('CREATE') && !tokens.take('TABLE')) continue;
    while (tokens.token !== '') {
      if (tokens.name().toLowerCase() !== 'total_changes' || !tokens.take('(', ')')) continue;
      throw new QuorliteError(
        'SQL_NOT_ALLOWED',
        'total_changes() cannot count the rows of earlier calls on this connection',
        { hint: "the statement did not run; add up the writes' row counts instead", statement },
      );
    }
  }
}

function writesRows(sql: string, hasColumns: boolean): boolean {
  const [verb = ''] = firstTokens(sql, 0, 1);
  return verb === 'WITH' ? !hasColumns || /\breturning\b/i.test(sql) : WRITES_ROWS.test(verb);
}

function withoutPragmas(error: unknown, count: number): unknown {
  if (count === 0 || !(error instanceof QuorliteError) || !error.statement) return error;
  return amendError(error, { statement: Math.max(0, error.statement - count) });
}
