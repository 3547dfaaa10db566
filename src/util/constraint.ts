/**
 * Parses the violated constraint (kind, table, columns) from SQLite's error code and message. The
 * message is ambiguous: `t.a, t.b` may be two columns or one with an odd name. Ambiguous fields are
 * omitted, for code with access to the schema to fill in.
 */
import type { SqliteCode } from './sqlite-codes.ts';

export const CONSTRAINT_KINDS = [
  'unique',
  'notNull',
  'check',
  'foreignKey',
  'primaryKey',
  'datatype',
] as const;
/** The kind of a violated constraint. `datatype` is the column type of a STRICT table. */
export type ConstraintKind = (typeof CONSTRAINT_KINDS)[number];

/** The constraint that a statement violated, as reported in `QuorliteError.constraint`. */
export interface Constraint {
  /** The kind of constraint. */
  readonly kind: ConstraintKind;
  /** The table. Absent for CHECK constraints and foreign keys. */
  readonly table?: string | undefined;
  /** The columns, in key order. `rowid` for a table without a declared primary key. */
  readonly columns?: readonly string[] | undefined;
  /** The name of a unique expression index or of a CHECK constraint. For an unnamed CHECK, its expression. */
  readonly name?: string | undefined;
}

const KINDS: { readonly [code in SqliteCode]?: ConstraintKind } = {
  SQLITE_CONSTRAINT_UNIQUE: 'unique',
  SQLITE_CONSTRAINT_NOTNULL: 'notNull',
  SQLITE_CONSTRAINT_CHECK: 'check',
  SQLITE_CONSTRAINT_FOREIGNKEY: 'foreignKey',
  SQLITE_CONSTRAINT_PRIMARYKEY: 'primaryKey',
  SQLITE_CONSTRAINT_ROWID: 'primaryKey',
  SQLITE_CONSTRAINT_DATATYPE: 'datatype',
};

/** Matches the prefix before the names, including the one that a failed migration adds. */
const NAMES =
  /^(?:migration \d+ "[^"]*" failed: )?(?:(?:UNIQUE|NOT NULL|CHECK) constraint failed: |cannot store \w+ value in \w+ column )(.*)$/s;
/** Longer messages may have been truncated. */
const MESSAGE_UNITS = 1000;
const INDEX = /^index '(.*)'$/s;

/**
 * The part of SQLite's message that names the constraint; null if it is absent or may be truncated.
 */
export function violatedNames(message: string): string | null {
  if (message.length > MESSAGE_UNITS) return null;
  return NAMES.exec(message)?.[1] ?? null;
}

/** Extracts the name from `index 'name'`; null for any other string. */
export function violatedIndex(names: string): string | null {
  return INDEX.exec(names)?.[1]?.replaceAll("''", "'") ?? null;
}

/** Returns the unambiguous fields, or undefined if the error is not a violation of a known kind. */
export function constraintOf(sqliteCode: string, message: string): Constraint | undefined {
  const code = sqliteCode as SqliteCode;
  const names = violatedNames(message);
  // R-Tree reports uniqueness without an extended code. A trigger's RAISE always has one, so it
  // cannot be confused.
  const isUnique = code === 'SQLITE_CONSTRAINT' && names !== null && message.startsWith('UNIQUE');
  const kind = isUnique ? 'unique' : KINDS[code];
  if (kind === undefined) return undefined;
  if (names === null) return { kind };
  if (kind === 'check') return { kind, name: names };
  const dot = names.indexOf('.');
  if (dot < 0) {
    const name = violatedIndex(names);
    return name === null ? { kind } : { kind, name };
  }
  const isAmbiguous = names.includes('.', dot + 1) || names.includes(', ');
  return isAmbiguous
    ? { kind }
    : { kind, table: names.slice(0, dot), columns: [names.slice(dot + 1)] };
}
