/**
 * Keeps the marks of `wire/index-marks.ts` true for the tables that a connection writes. An index that the connection
 * evaluates in its own way, and that has no mark yet, may have entries from another client, so it is rebuilt first.
 * Before a read, such an index is verified, and rebuilt only if it is wrong. Any other index that the leader has marked as
 * wrong is refused, as on the nodes.
 */

import { isBuiltIn } from '../../config/functions.ts';
import { foldCase, quotedName, quotedText } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { skipBlank, tokensOf, unquoted } from '../../sql/tokenizer.ts';
import {
  readWrongIndexes,
  useOf,
  type WrongIndex,
  wrongIndexReason,
} from '../../state-machine/database/index-use.ts';
import { LIKE_SKIPS_BLOBS, MARKS_TABLE, WRONG_ENTRIES } from '../../wire/index-marks.ts';
import type { Compiled } from './compiler.ts';
import type { ConnectedFile } from './connected-file.ts';
import { CONFIG } from './engine/database.ts';
import { SqliteFailure } from './engine/errors.ts';
import { CONSTRAINT, countersOf, type TransactionOwner } from './transaction.ts';

const CASE_SENSITIVE_LIKE = 'case_sensitive_like';
const JSON_OPERATORS = ['->', '->>'];
/** `integrity_check` stops after this many. */
const MAX_FINDINGS = 100;
const MAX_INTACT = 10_000;

const instances = new WeakMap<ConnectedFile, IndexMarks>();
/** The `schemaIndex` at which each index without a mark was found intact. A program may open a connection for each request. */
const intact = new WeakMap<object, Map<string, number>>();

interface Index {
  readonly name: string;
  readonly rootPage: number;
  readonly functions: readonly string[];
  /** Every UPDATE computes a stored generated column again, even if it leaves the index alone. */
  readonly mayUseStoredColumn: boolean;
  /** The reasons that are stored, and those that apply to this connection. Both are sorted. */
  readonly marked: readonly string[];
  readonly own: readonly string[];
}

/** Its SQL calls no function, because the application may have replaced any. */
export class IndexMarks {
  readonly #owner: TransactionOwner;
  readonly #file: ConnectedFile;
  /** The tables whose marks agree with the connection, as of `#epoch` and the number of the application's functions. */
  readonly #checked = new Set<string>();
  /** The statements that need no further check, likewise. */
  #accepted = new WeakSet<Compiled>();
  /** The statements that read no wrong index, likewise. */
  #verified = new WeakSet<Compiled>();
  /** The indexes of each table that lack this connection's mark, likewise. */
  readonly #unmarked = new Map<string, Index[]>();
  /** The wrong indexes that this connection computes like the nodes, likewise. Null until they are needed. */
  #wrong: readonly WrongIndex[] | null = null;
  #epoch = -1;
  #functions = 0;
  #replacesBuiltIn = false;

  static of(owner: TransactionOwner, file: ConnectedFile): IndexMarks {
    if (!instances.has(file)) instances.set(file, new IndexMarks(owner, file));
    return instances.get(file)!;
  }

  private constructor(owner: TransactionOwner, file: ConnectedFile) {
    this.#owner = owner;
    this.#file = file;
  }

  #forgetOutdated(): void {
    const { local, compiler } = this.#owner;
    const names = local.applicationNames;
    if (this.#epoch === compiler.epoch && this.#functions === names.size) return;
    if (this.#functions !== names.size) this.#replacesBuiltIn = [...names].some(isOnNodes);
    this.#epoch = compiler.epoch;
    this.#functions = names.size;
    this.#checked.clear();
    this.#unmarked.clear();
    this.#wrong = null;
    this.#accepted = new WeakSet();
    this.#verified = new WeakSet();
  }

  /** Throws if the statement would use an index that the leader has marked as wrong. The connection must hold a snapshot. */
  refuseWrongIndexes(compiled: Compiled): void {
    const { facts, statement, sql } = compiled;
    const usesTables = facts.sources.size + facts.tables.size > 0;
    if (!usesTables && facts.pragma?.name !== 'foreign_key_check') return;
    this.#forgetOutdated();
    this.#wrong ??= this.#markedAsWrong().filter(
      ({ name, table }) => !this.#differing(table).some((index) => index.name === name),
    );
    if (this.#wrong.length === 0) return;
    const databases = this.#rows('PRAGMA database_list');
    const [number] = databases.find(([, name]) => foldCase(name!) === foldCase(this.#file.schema))!;
    const { used } = useOf(
      sql,
      this.#wrong,
      (query) => this.#owner.local.rows(query, false),
      Number(number),
    );
    // SQLite may choose a partial index only when it knows the parameters.
    const mayReplan = statement.parameterCount > 0 && !/\bNOT\s+INDEXED\b/i.test(sql);
    const mayUse = ({ isPartial, table }: WrongIndex): boolean =>
      mayReplan && isPartial && facts.sources.has(foldCase(table));
    const refused = used ?? this.#wrong.find(mayUse);
    if (refused !== undefined) throw notApplied(wrongIndexReason(refused.name));
  }

  #markedAsWrong(): WrongIndex[] {
    return this.#hasTable ? readWrongIndexes((sql) => this.#rows(sql), this.#schema) : [];
  }

  /** Whether the statement is known to read no wrong index. This needs no snapshot. */
  isVerified(compiled: Compiled): boolean {
    this.#forgetOutdated();
    const { functions } = compiled.facts;
    const differs = this.#replacesBuiltIn || this.#owner.compiler.hasChangedLike;
    if (!differs && !functions.has('like') && !functions.has('glob')) return true;
    if (this.#verified.has(compiled)) return true;
    const isKnown = this.#onlyReadBy(compiled).every(
      (table) => this.#unmarked.get(table)?.length === 0,
    );
    if (isKnown) this.#verified.add(compiled);
    return isKnown;
  }

  /** The indexes that the statement may read, and whose entries another client or an import has computed differently. */
  wrongIndexes(compiled: Compiled): string[] {
    if (this.isVerified(compiled)) return [];
    const wrong = this.#onlyReadBy(compiled).flatMap((table) =>
      this.#unmarkedOf(table).filter(
        (index) => this.#mayRead(compiled, index) && !this.#isIntact(table, index),
      ),
    );
    if (wrong.length === 0) this.#verified.add(compiled);
    return wrong.map(({ name }) => name);
  }

  /** `beforeWrite` covers the tables that a statement writes. */
  #onlyReadBy(compiled: Compiled): string[] {
    const { facts, statement } = compiled;
    if (statement.isExplain || facts.filledIndexes.size > 0) return [];
    const written = [...this.#writtenBy(compiled)].map(foldCase);
    return [...facts.sources].filter((table) => !written.includes(table));
  }

  #unmarkedOf(table: string): Index[] {
    if (!this.#unmarked.has(table))
      this.#unmarked.set(
        table,
        this.#differing(table).filter(({ marked }) => marked.length === 0),
      );
    return this.#unmarked.get(table)!;
  }

  /** SQLite may choose a partial index only when it knows the parameters. */
  #mayRead(compiled: Compiled, { rootPage, functions }: Index): boolean {
    if (functions.some((name) => compiled.facts.functions.has(name))) return true;
    return this.#opens(compiled, /^(?:OpenRead|ReopenIdx)$/, rootPage);
  }

  #isIntact(table: string, { name, own }: Index): boolean {
    const { cluster, pinned } = this.#file;
    const { schemaIndex } = pinned!;
    const key = `${cluster.name} ${own} ${name}`;
    const scope = cluster.scope ?? cluster;
    const known = intact.get(scope) ?? new Map<string, number>();
    // No node has written a file that is read in place.
    if (schemaIndex < 0 || known.get(key) === schemaIndex) return true;
    const findings = this.#findingsOf(table).filter((finding) => finding.includes(' index '));
    const isNamed = findings.some((finding) => finding.endsWith(` index ${name}`));
    if (isNamed || findings.length >= MAX_FINDINGS) return false;
    if (known.size >= MAX_INTACT) known.clear();
    intact.set(scope, known.set(key, schemaIndex));
    return true;
  }

  #findingsOf(table: string): string[] {
    try {
      const rows = this.#rows(`PRAGMA ${this.#schema}.integrity_check(${quotedText(table)})`);
      return rows.map(([finding]) => finding);
    } catch (error) {
      // The table needs a function or collation that this connection lacks. The nodes cannot have filled it either.
      if (error instanceof SqliteFailure && error.codeName.startsWith('SQLITE_ERROR')) return [];
      throw error;
    }
  }

  /** Precedes a change of rows, or with null one of any table. `onChange` precedes each change of the marks. */
  beforeWrite(compiled: Compiled | null, onChange: () => void): void {
    const { local } = this.#owner;
    this.#forgetOutdated();
    if (compiled !== null && this.#accepted.has(compiled)) return;
    for (const table of compiled ? this.#writtenBy(compiled) : this.#tablesOfIndexes('1')) {
      if (table === MARKS_TABLE) onChange();
      if (this.#checked.has(table)) continue;
      const differing = this.#differing(table);
      if (differing.length === 0) this.#checked.add(table);
      for (const index of differing) this.#reconcile(index, compiled, onChange);
    }
    if (compiled !== null && local.depth === 0) this.#accepted.add(compiled);
  }

  #reconcile(index: Index, compiled: Compiled | null, onChange: () => void): void {
    const lacking = lackingReason(index);
    if (lacking !== undefined) {
      if (compiled === null || this.#mayChange(compiled, index)) throw refusal(index.name, lacking);
      return;
    }
    // A rebuild moves the entries under a cursor. One that is calling the application cannot be drained.
    if (this.#owner.local.depth > 0 && index.marked.length === 0) return;
    this.#owner.drainCursors();
    onChange();
    this.#rebuild(index);
    this.#mark(index);
  }

  #mayChange(compiled: Compiled, { rootPage, mayUseStoredColumn }: Index): boolean {
    return mayUseStoredColumn || this.#opens(compiled, /^OpenWrite$/, rootPage);
  }

  /** The statement's program includes its triggers, the actions of foreign keys, and the deletions of REPLACE. */
  #opens({ sql }: Compiled, opcodes: RegExp, rootPage: number): boolean {
    const program = this.#owner.local.rows(`EXPLAIN ${sql.slice(skipBlank(sql, 0, true))}`, false);
    return program.some(([, opcode, , page]) => opcodes.test(`${opcode}`) && page === rootPage);
  }

  /** Marks the indexes that a statement has created, rebuilt or renamed, and forgets those that it has dropped. */
  afterDefinition({ sql, facts }: Compiled): void {
    const change = tableChangeAt(sql);
    if (change?.verb === 'rename') this.#followRename(change.table, change.to);
    const filled = facts.filledIndexes.get(foldCase(this.#file.schema)) ?? new Set<string>();
    if (filled.size > 0) {
      for (const table of this.#tablesOfIndexes(`name IN (${[...filled].map(quotedText)})`))
        for (const index of this.#differing(table)) if (filled.has(index.name)) this.#mark(index);
      for (const { name } of this.#markedAsWrong())
        if (filled.has(name)) this.#mark({ name, own: [] });
    }
    const orphans = `FROM ${this.#table} WHERE name NOT IN (SELECT name FROM ${this.#objects} WHERE type = 'index')`;
    if (this.#hasTable && this.#rows(`SELECT 1 ${orphans}`).length > 0)
      this.#edit([`DELETE ${orphans}`]);
  }

  /** The name of a constraint's index contains that of its table. */
  #followRename(from: string, to: string): void {
    if (!this.#hasTable) return;
    const ofConstraints = `SELECT name FROM ${this.#objects} WHERE sql ISNULL AND tbl_name = ${quotedText(to)} COLLATE NOCASE`;
    for (const [name] of this.#rows(ofConstraints)) {
      const old = `sqlite_autoindex_${from}${name.slice(name.lastIndexOf('_'))}`;
      this.#edit([
        `UPDATE ${this.#table} SET name = ${quotedText(name)} WHERE name = ${quotedText(old)} COLLATE NOCASE`,
      ]);
    }
  }

  get #schema(): string {
    return quotedName(this.#file.schema);
  }

  get #objects(): string {
    return `${this.#schema}.sqlite_schema`;
  }

  get #table(): string {
    return `${this.#schema}.${MARKS_TABLE}`;
  }

  get #hasTable(): boolean {
    return this.#rows(`SELECT 1 FROM ${this.#objects} WHERE name = '${MARKS_TABLE}'`).length > 0;
  }

  #rows(sql: string): [string, ...(string | null)[]][] {
    return this.#owner.local.rows(sql) as [string][];
  }

  #writtenBy({ facts }: Compiled): Iterable<string> {
    return facts.written.get(foldCase(this.#file.schema)) ?? [];
  }

  #tablesOfIndexes(condition: string): string[] {
    const query = `SELECT DISTINCT tbl_name FROM ${this.#objects} WHERE type = 'index' AND ${condition}`;
    return this.#rows(query).map(([table]) => table);
  }

  /** The indexes of a table whose marks are not those of this connection. Any of them may contain a generated column. */
  #differing(table: string): Index[] {
    const objects = this.#rows(
      `SELECT name, type, sql, rootpage FROM ${this.#objects} WHERE tbl_name = ${quotedText(table)} COLLATE NOCASE`,
    );
    const indexes = objects.filter(([, type]) => type === 'index');
    if (indexes.length === 0) return [];
    const definition = objects.find(([, type]) => type === 'table')?.[2] ?? '';
    const generated = storedFunctions(definition, false);
    const mayUseStoredColumn = generated.length > 0 && /\bSTORED\b/i.test(definition);
    const marks = this.#hasTable
      ? this.#rows(`SELECT name, reason FROM ${this.#table} WHERE reason <> '${WRONG_ENTRIES}'`)
      : [];
    return indexes.flatMap(([name, , sql, page]) => {
      const used = [...generated, ...storedFunctions(sql ?? '', true)];
      const own = [...new Set(used.flatMap((one) => this.#reasonsFor(one)))].sort();
      const marked = marks.flatMap(([index, reason]) => (index === name ? reason! : [])).sort();
      if (own.join() === marked.join()) return [];
      return { name, rootPage: Number(page), functions: used, mayUseStoredColumn, own, marked };
    });
  }

  /** A function that the nodes lack needs no mark, because their statements fail. */
  #reasonsFor(name: string): string[] {
    if (this.#owner.local.applicationNames.has(name)) return isOnNodes(name) ? [name] : [];
    const reasons: string[] = [];
    const fails = (test: string): boolean => this.#rows(`SELECT 1 WHERE ${test}`).length === 0;
    if (name === 'like' && fails("'a' LIKE 'A'")) reasons.push(CASE_SENSITIVE_LIKE);
    if (/^(like|glob)$/.test(name) && fails(`x'61' ${name} 'a'`)) reasons.push(LIKE_SKIPS_BLOBS);
    return reasons;
  }

  #rebuild({ name }: Index): void {
    try {
      this.#rows(`REINDEX ${this.#schema}.${quotedName(name)}`);
    } catch (error) {
      throw rebuildFailure(name, error);
    }
  }

  #mark({ name, own }: Pick<Index, 'name' | 'own'>): void {
    const index = quotedText(name);
    this.#wrong = null;
    this.#edit([
      // Without a primary key, it is left out of the application's changesets.
      `CREATE TABLE IF NOT EXISTS ${this.#table} (name TEXT, reason TEXT)`,
      `DELETE FROM ${this.#table} WHERE name = ${index}`,
      ...own.map((reason) => `INSERT INTO ${this.#table} VALUES (${index}, ${quotedText(reason)})`),
      // Other connections notice the change by the version of the schema.
      `CREATE VIEW ${this.#schema}.quorlite_nothing AS SELECT 1`,
      `DROP VIEW ${this.#schema}.quorlite_nothing`,
    ]);
  }

  /** Allows the reserved name of the table, and leaves the connection's counters as they are. */
  #edit(statements: readonly string[]): void {
    const { local } = this.#owner;
    const counters = countersOf(local);
    const isDefensive = local.config(CONFIG.defensive);
    const isWritable = local.config(CONFIG.writableSchema);
    local.config(CONFIG.defensive, false);
    local.config(CONFIG.writableSchema, true);
    try {
      for (const sql of statements) local.rows(sql);
    } finally {
      local.config(CONFIG.writableSchema, isWritable);
      local.config(CONFIG.defensive, isDefensive);
      local.setCounters(counters);
    }
  }
}

function isOnNodes(name: string): boolean {
  return isBuiltIn(name) || JSON_OPERATORS.includes(name);
}

export function rebuildFailure(index: string, error: unknown): unknown {
  if (!(error instanceof SqliteFailure)) return error;
  if (error.codeName === 'SQLITE_READONLY') return wrongIndex(index);
  if ((error.code & 0xff) !== CONSTRAINT) return error;
  return notApplied(
    `the unique index ${index} has duplicates under the functions of this connection: drop the index, remove them, and create it again`,
  );
}

export function wrongIndex(index: string): SqliteFailure {
  return notApplied(
    `the index ${index} was filled without the functions of this connection, and would miss rows: run REINDEX ${quotedName(index)} in the application, on a connection that can write and has the pages right`,
  );
}

function notApplied(reason: string): SqliteFailure {
  const message = `the statement was not applied, because ${reason}`;
  return new SqliteFailure('SQLITE_AUTH', message, { outcome: 'not-applied' });
}

/** An application cannot choose how its driver treats BLOBs, so that difference only causes a rebuild. */
function lackingReason({ marked, own }: Index): string | undefined {
  return marked.find((reason) => reason !== LIKE_SKIPS_BLOBS && !own.includes(reason));
}

function refusal(index: string, reason: string): SqliteFailure {
  const what =
    reason === CASE_SENSITIVE_LIKE
      ? `PRAGMA ${reason} = ON`
      : `an application's own function ${reason}`;
  return notApplied(
    `the index ${index} depends on ${what}: add that to this connection, or run REINDEX ${quotedName(index)} here to do without it`,
  );
}

/** The functions that the definition of an index calls, or the generated columns in that of a table. */
function storedFunctions(sql: string, isIndex: boolean): string[] {
  const tokens = [...tokensOf(sql)];
  const names: string[] = [];
  let isStored = false;
  for (const [at, { word, from, to, depth }] of tokens.entries()) {
    if (isIndex) isStored ||= word === '(';
    else if (depth <= 1) isStored = word === '(' && tokens[at - 1]?.word === 'AS';
    if (!isStored) continue;
    const operator = JSON_OPERATORS.findLast((one) => sql.startsWith(one, from));
    if (operator !== undefined) names.push(operator);
    else if (tokens[at + 1]?.word === '(' || /^(LIKE|GLOB|REGEXP|MATCH)$/.test(word))
      names.push(foldCase(unquoted(sql.slice(from, to))));
  }
  return names;
}
