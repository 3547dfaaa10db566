/**
 * Which constraint a statement broke (kind, table, columns), as far as SQLite's code and message tell. SQLite tells it
 * by its code and, in a message for people, by names: `t.a, t.b` may be two columns or one with a strange name. What
 * code and message leave open stays out, until somebody who has the schema fills it in.
 */

/** Kinds of constraints. `datatype` is that of a column of a STRICT table. */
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

const KINDS: { readonly [sqliteCode: string]: ConstraintKind } = {
  UNIQUE: 'unique',
  NOTNULL: 'notNull',
  CHECK: 'check',
  FOREIGNKEY: 'foreignKey',
  PRIMARYKEY: 'primaryKey',
  ROWID: 'primaryKey',
  DATATYPE: 'datatype',
};

const CODE = /^SQLITE_CONSTRAINT(?:_(\w+))?$/;
/** What stands in front of the names; a migration's failure says more. */
const NAMES =
  /^(?:migration \d+ "[^"]*" failed: )?(?:(?:UNIQUE|NOT NULL|CHECK) constraint failed: |cannot store \w+ value in \w+ column )(.*)$/s;
/** Longer messages are cut short before they travel. */
const MESSAGE_UNITS = 1000;
const INDEX = /^index '(.*)'$/s;

/** The part of SQLite's message that names what was broken; null when there is none, or not all of it. */
export function brokenNames(message: string): string | null {
  if (message.length > MESSAGE_UNITS) return null;
  return NAMES.exec(message)?.[1] ?? null;
}

/** The name in `index 'name'`, null when `names` is no such text. */
export function brokenIndex(names: string): string | null {
  return INDEX.exec(names)?.[1]?.replaceAll("''", "'") ?? null;
}

/** What SQLite's code and message say for certain; undefined when no constraint of these kinds was broken. */
export function constraintOf(sqliteCode: string, message: string): Constraint | undefined {
  const code = CODE.exec(sqliteCode);
  if (code === null) return undefined;
  const names = brokenNames(message);
  // R-Tree has no code of its own for that; what a trigger raises has.
  const isUnique = code[1] === undefined && names !== null && message.startsWith('UNIQUE');
  const kind = isUnique ? 'unique' : KINDS[code[1] ?? ''];
  if (kind === undefined) return undefined;
  if (names === null) return { kind };
  if (kind === 'check') return { kind, name: names };
  const dot = names.indexOf('.');
  if (dot < 0) {
    const name = brokenIndex(names);
    return name === null ? { kind } : { kind, name };
  }
  const isOpen = names.includes('.', dot + 1) || names.includes(', ');
  return isOpen ? { kind } : { kind, table: names.slice(0, dot), columns: [names.slice(dot + 1)] };
}
