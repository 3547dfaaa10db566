/** Compiles an application's statements, and finds out from SQLite's authorizer what each of them does. */
import { type Authorizer, CONFIG, type LocalDatabase } from '../../wasm/local/database.ts';
import { SqliteFailure } from '../../wasm/local/errors.ts';
import type { LocalStatement } from '../../wasm/local/statement.ts';
import { ACTION } from '../../wasm/sqlite/authorizer.ts';
import { SQLITE } from '../../wasm/sqlite/codes.ts';
import { rewriteLimitedWrite } from '../../wasm/sqlite/limited-writes.ts';
import { foldCase } from '../sql/names.ts';
import { firstTokens, tokensOf } from '../sql/tokenizer.ts';
import { notReplicable } from './errors.ts';
import { type FilePragmas, isEmulated, setsKey } from './pragmas.ts';

/** `write` changes the main database. `local` changes TEMP or attached memory databases, or the pending foreign keys. */
export type Kind =
  | 'read'
  | 'write'
  | 'local'
  | 'begin'
  | 'commit'
  | 'rollback'
  | 'savepoint'
  | 'release'
  | 'rollbackTo'
  | 'vacuum'
  | 'vacuumInto';

/** What the authorizer has reported about one statement, including its triggers. Names are lower case. */
export class Facts {
  control: Kind | null = null;
  savepoint = '';
  pragma: { name: string; value: string | null; database: string | null } | null = null;
  isAttach = false;
  inserts = false;
  /** Whether the application's authorizer has changed it with `SQLITE_IGNORE`. */
  isAltered = false;
  /** Whether it writes to the schema table, by itself or as DDL. */
  writesSchema = false;
  /** The databases and tables that it writes. */
  readonly written: Set<string> = new Set();
  readonly tables: Set<string> = new Set();
  readonly databases: Set<string> = new Set();
  readonly functions: Set<string> = new Set();
  /** The tables that it reads, and the module of a virtual table that it creates. */
  readonly sources: Set<string> = new Set();
  /** The triggers and views through which it works. */
  readonly programs: Set<string> = new Set();
}

export interface Compiled {
  readonly sql: string;
  readonly statement: LocalStatement;
  readonly kind: Kind;
  readonly facts: Facts;
  /** Whether it is an INSERT, UPDATE or DELETE. */
  readonly changesRows: boolean;
  /** Whether it is BEGIN EXCLUSIVE. */
  readonly isExclusive: boolean;
  /** Whether the connection may keep its effect after a rollback: statistics, or an option of FTS5. */
  readonly outlivesRollback: boolean;
  /** The `Compiler.epoch` at which `kind` and `facts` were true, or -1 if it must be compiled for each run. */
  readonly epoch: number;
  /** The number of the application's functions when `refuseLocalObjects` accepted this write, or -1. */
  checkedNames: number;
  /** The names of the parameters, if the statement was rewritten. */
  readonly names: readonly (string | undefined)[] | null;
}

const DENY = 1;
const IGNORE = 2;
const ANALYZE = 28;
const CONTROLS: { readonly [action: number]: { readonly [verb: string]: Kind } } = {
  [ACTION.TRANSACTION]: { BEGIN: 'begin', COMMIT: 'commit', ROLLBACK: 'rollback' },
  [ACTION.SAVEPOINT]: { BEGIN: 'savepoint', RELEASE: 'release', ROLLBACK: 'rollbackTo' },
};
const CHANGES_ROWS = /^(?:INSERT|REPLACE|UPDATE|DELETE|WITH)$/;
const MEMORY_NAME = /^(?::memory:|file::memory:.*|file:.*[?&]mode=memory.*|)$/;

export class Compiler {
  /** Changes when a statement may do something else than at its compilation. */
  epoch = 0;
  /** Counts the PRAGMAs that were compiled. Most take effect then. */
  pragmas = 0;
  /** Whether a statement has created a TEMP object or attached a database. */
  hasLocalSchemas = false;
  /** Whether LIKE may have had another meaning earlier. */
  hasChangedLike = false;
  readonly #local: LocalDatabase;
  /** Null for a memory database. */
  readonly #filePragmas: FilePragmas | null;
  #facts: Facts | null = null;

  constructor(local: LocalDatabase, filePragmas: FilePragmas | null) {
    this.#local = local;
    this.#filePragmas = filePragmas;
    local.authorizer = this.#authorize;
  }

  /** Compiles the first statement of `text`, which takes `length` characters. */
  compile(text: string): { compiled: Compiled | null; length: number } {
    const facts = new Facts();
    let { statement, length, names } = this.#compileWith(facts, text);
    if (statement === null) return { compiled: null, length };
    const sql = text.slice(0, length).toWellFormed();
    const [verb = '', second] = firstTokens(sql.replace(/^[\s;]+/, ''), 0, 2);
    let kind = kindOf(statement, facts, verb);
    let substitute: string | null = null;
    if (facts.pragma && !statement.isExplain && isEmulated(facts.pragma, this.#filePragmas)) {
      const isDefensive = this.#local.config(CONFIG.defensive);
      kind = 'read';
      substitute = this.#filePragmas?.substitute(facts.pragma, isDefensive) ?? null;
    }
    const into = kind === 'vacuum' && [...tokensOf(sql)].find(({ word }) => word === 'INTO');
    if (into) [kind, substitute] = ['vacuumInto', `SELECT ${sql.slice(into.to)}`];
    if (substitute !== null) {
      statement.finalize();
      statement = this.#local.compile(substitute).statement!;
    }
    const compiled: Compiled = {
      sql,
      statement,
      kind,
      facts,
      changesRows: CHANGES_ROWS.test(verb),
      isExclusive: kind === 'begin' && second === 'EXCLUSIVE',
      outlivesRollback: verb === 'ANALYZE' || (facts.inserts && /\brank\b/i.test(sql)),
      epoch: substitute === null ? this.epoch : -1,
      checkedNames: -1,
      names,
    };
    return { compiled, length };
  }

  setAuthorizer(authorizer: Authorizer | null): void {
    this.epoch++;
    this.#local.setApplicationAuthorizer(
      authorizer &&
        ((action, ...names) => {
          const result = authorizer(action, ...names);
          const facts = this.#facts;
          // For a DELETE, it only makes SQLite delete the rows one by one.
          if (facts !== null && result === IGNORE && action !== ACTION.DELETE)
            facts.isAltered = true;
          return result;
        }),
    );
  }

  /** Also compiles UPDATE and DELETE with LIMIT, which this build of SQLite lacks. */
  #compileWith(
    facts: Facts,
    sql: string,
  ): { statement: LocalStatement | null; length: number; names: Compiled['names'] } {
    const local = this.#local;
    const outer = this.#facts;
    this.#facts = facts;
    try {
      return { ...local.compile(sql), names: null };
    } catch (error) {
      if (!(error instanceof SqliteFailure) || !error.message.endsWith('syntax error')) throw error;
      const rowsOf = (query: string) => local.rows(query, false);
      const limited = rewriteLimitedWrite({ rowsOf, hasTemp: this.hasLocalSchemas }, sql);
      if (limited === null) throw error;
      return { ...local.compile(limited.sql), length: limited.next, names: limited.names };
    } finally {
      this.#facts = outer;
    }
  }

  readonly #authorize: Authorizer = (action, first, second, database, program) => {
    // SQLite also compiles while a statement runs.
    const facts = this.#facts ?? new Facts();
    if (program !== null) facts.programs.add(foldCase(program));
    // For ALTER TABLE, the usual place of the database has the column.
    const schema = action === ACTION.ALTER_TABLE ? first : database;
    if (schema !== null) facts.databases.add(schema);
    switch (action) {
      case ACTION.READ:
        facts.sources.add(foldCase(first ?? ''));
        break;
      case ACTION.FUNCTION:
        facts.functions.add(foldCase(second!));
        break;
      case ACTION.CREATE_VTABLE:
        facts.sources.add(foldCase(second!));
        break;
      case ACTION.INSERT:
      case ACTION.UPDATE:
      case ACTION.DELETE:
        facts.inserts ||= action === ACTION.INSERT;
        facts.tables.add(foldCase(first!));
        facts.writesSchema ||= first === 'sqlite_master';
        facts.written.add(database ?? 'main');
        this.hasLocalSchemas ||= database === 'temp';
        break;
      case ANALYZE:
        // The copies of TEMP tables have no statistics, and must get the same plans.
        return database === 'temp' && this.#filePragmas !== null ? IGNORE : SQLITE.OK;
      case ACTION.TRANSACTION:
      case ACTION.SAVEPOINT:
        facts.control = CONTROLS[action]![first!]!;
        facts.savepoint = foldCase(second ?? '');
        break;
      case ACTION.ATTACH:
      case ACTION.DETACH:
        facts.isAttach = this.hasLocalSchemas = true;
        if (action === ACTION.DETACH || MEMORY_NAME.test(first ?? '')) break;
        this.#local.fail(attachRefusal());
        return DENY;
      case ACTION.PRAGMA: {
        const pragma = { name: foldCase(first!), value: second, database };
        // Virtual tables run these two for themselves.
        if (second === null && /^(?:data_version|page_size)$/.test(pragma.name)) break;
        if (this.#filePragmas !== null && setsKey(pragma)) {
          this.#local.fail(encryptionRefusal());
          return DENY;
        }
        facts.pragma ??= pragma;
        this.hasChangedLike ||= pragma.name === 'case_sensitive_like';
        if (second !== null) this.pragmas++;
        if (isEmulated(pragma, this.#filePragmas)) return IGNORE;
      }
    }
    return SQLITE.OK;
  };
}

function kindOf(statement: LocalStatement, facts: Facts, verb: string): Kind {
  if (statement.isExplain) return 'read';
  if (facts.control !== null) return facts.control;
  if (verb === 'VACUUM') return 'vacuum';
  if (
    facts.isAttach ||
    (facts.pragma?.name === 'defer_foreign_keys' && facts.pragma.value !== null)
  )
    return 'local';
  if (statement.readonly) return 'read';
  const { written, pragma } = facts;
  if (verb === 'PRAGMA') return (pragma?.database ?? 'main') === 'main' ? 'write' : 'local';
  return written.size === 0 || written.has('main') ? 'write' : 'local';
}

export function attachRefusal(): SqliteFailure {
  return notReplicable(
    'ATTACH of a file',
    'no statement spans two databases of the cluster; open that file with a second connection',
  );
}

function encryptionRefusal(): SqliteFailure {
  const message =
    "Quorlite does not encrypt a database with PRAGMA key, so nothing was applied: remove the key (or Sequelize's password, which sends it), and encrypt the disks of the nodes";
  return new SqliteFailure('SQLITE_AUTH', message, { outcome: 'not-applied' });
}
