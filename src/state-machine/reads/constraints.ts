/**
 * Looks up the table and columns of a violated constraint when SQLite's message is ambiguous: names
 * with dots or commas, composite keys, and expression indexes. Anything that the schema leaves
 * uncertain is omitted.
 */
import { type Constraint, violatedIndex, violatedNames } from '../../util/constraint.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { SchemaSource } from '../contract.ts';

/** One interpretation of a message. */
type Meaning = Omit<Constraint, 'kind'>;

/** Cache size. Applications violate few constraints, but repeatedly. */
const CACHE_SIZE = 256;

/** Columns that `table.column` may be; with ?2 only those of a primary key. */
const COLUMNS = `SELECT t.name, c.name FROM sqlite_schema AS t, pragma_table_xinfo(t.name) AS c
  WHERE t.type = 'table' AND substr(?1, 1, length(t.name) + 1) = t.name || '.'
    AND c.name = substr(?1, length(t.name) + 2) AND (c.pk OR NOT ?2)
  UNION SELECT name, 'rowid' FROM sqlite_schema WHERE type = 'table' AND name || '.rowid' = ?1`;
/** Columns of the unique keys of every table whose name is a prefix of ?1. */
const KEYS = `SELECT t.name, i.name, c.name
  FROM sqlite_schema AS t, pragma_index_list(t.name) AS i, pragma_index_info(i.name) AS c
  WHERE t.type = 'table' AND substr(?1, 1, length(t.name) + 1) = t.name || '.' AND i."unique"
  ORDER BY t.name, i.name, c.seqno`;
const INDEX = "SELECT tbl_name FROM sqlite_schema WHERE type = 'index' AND name = ?1";

export class Constraints {
  readonly #schema: SchemaSource;
  readonly #known = new Map<string, Constraint>();
  #knownAt: LogIndex = 0;

  /** Whether all schema queries for the current error succeeded. */
  #isComplete = true;

  constructor(schema: SchemaSource) {
    this.#schema = schema;
  }

  /** The violated constraint, as far as it is certain; undefined for other errors. */
  of({ constraint, message }: QuorliteError): Constraint | undefined {
    if (constraint === undefined || constraint.table !== undefined) return constraint;
    const names = constraint.kind === 'check' ? null : violatedNames(message);
    if (names === null) return constraint;
    this.#forgetOldSchema();
    const key = `${constraint.kind} ${names}`;
    let known = this.#known.get(key);
    if (known === undefined) {
      this.#isComplete = true;
      known = this.#find(constraint, names);
      if (!this.#isComplete) return constraint;
      this.#known.set(key, known);
    }
    return known;
  }

  #forgetOldSchema(): void {
    const at = this.#schema.changedAt();
    if (at === this.#knownAt && this.#known.size < CACHE_SIZE) return;
    this.#known.clear();
    this.#knownAt = at;
  }

  #find(constraint: Constraint, names: string): Constraint {
    const { kind } = constraint;
    const isKey = kind === 'unique' || kind === 'primaryKey';
    const meanings = new Map<string, Meaning>();
    const add = (meaning: Meaning) => meanings.set(JSON.stringify(meaning), meaning);
    if (kind !== 'unique') {
      for (const [table, column] of this.#rows(COLUMNS, [names, isKey ? 1 : 0])) {
        add({ table: table!, columns: [column!] });
      }
    }
    if (isKey) {
      for (const key of this.#keys(names)) if (textOf(key) === names) add(key);
      const name = violatedIndex(names);
      if (name !== null)
        for (const [table] of this.#rows(INDEX, [name])) add({ table: table!, name });
    }
    const [meaning] = meanings.values();
    return meanings.size === 1 ? { kind, ...meaning } : constraint;
  }

  /** Unique keys, without their expression terms. */
  #keys(names: string): Meaning[] {
    const keys = new Map<string, { table: string; columns: string[] }>();
    for (const [table, index, column] of this.#rows(KEYS, [names])) {
      const key = keys.get(index!) ?? { table: table!, columns: [] };
      keys.set(index!, key);
      if (column !== null) key.columns.push(column!);
    }
    return [...keys.values()];
  }

  /** All selected columns are names. */
  #rows(sql: string, params: readonly SqlValue[]): readonly (readonly (string | null)[])[] {
    // The first query loads a changed schema, and may time out on a busy machine.
    const rows = this.#schema.ask(sql, params) ?? this.#schema.ask(sql, params);
    this.#isComplete &&= rows !== null;
    return (rows ?? []) as readonly (readonly (string | null)[])[];
  }
}

/** The key as SQLite's messages name it. */
function textOf({ table, columns = [] }: Meaning): string {
  return columns.map((column) => `${table}.${column}`).join(', ');
}
