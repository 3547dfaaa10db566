/**
 * Random SQL over a few tables: schema changes, triggers, RETURNING, random and time functions,
 * edge-case values and failures.
 */
import type { Random } from '../../../runtime/virtual/random.ts';

/** Each is created with the columns `id`, `a` and `b`. */
export const RANDOM_TABLES: readonly string[] = ['random_0', 'random_1', 'random_2'];

const VALUES = [
  'NULL',
  '-0.0',
  '9e999',
  '9223372036854775807',
  '-9223372036854775808',
  "'it''s; 🦊'",
  "x'00ff'",
  'random()',
  'random() % 5',
  'random() / 3.0',
  'randomblob(20)',
  'randomblob(5000)',
  'zeroblob(20000)',
  'CURRENT_TIMESTAMP',
  "julianday('now')",
  "strftime('%f', 'now')",
  'last_insert_rowid()',
  'changes()',
  "json_object('r', random() % 9)",
  'sin(random() % 100)',
  "printf('%.17g', random() / 7.0)",
];
/** Fails where the `id` is 3, after other rows have changed. */
const OVERFLOW = 'abs(-9223372036854775807 - (id = 3))';
const CONFLICTS = ['ABORT', 'FAIL', 'IGNORE', 'REPLACE', 'ROLLBACK'];

export function randomStatement(random: Random): string {
  const table = random.pick(RANDOM_TABLES);
  return random.chance(0.25) ? schemaChange(random, table) : rowChange(random, table);
}

/** Creates a table with one of several schemas, unless it exists. */
export function randomTable(random: Random, table: string): string {
  const shape = random.pick([
    '(id INTEGER PRIMARY KEY, a, b DEFAULT (random()))',
    '(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE, b DEFAULT CURRENT_TIMESTAMP)',
    '(id PRIMARY KEY DEFAULT (random() % 40), a, b CHECK (b IS NOT 1)) WITHOUT ROWID',
    '(id, a COLLATE NOCASE, b, g AS (length(a)) STORED)',
    `(id INTEGER PRIMARY KEY, a, b REFERENCES ${table} ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED)`,
  ]);
  return `CREATE TABLE IF NOT EXISTS ${table} ${shape}`;
}

function rowChange(random: Random, table: string): string {
  const value = (): string => random.pick(VALUES);
  const [other, or] = [random.pick(RANDOM_TABLES), `OR ${random.pick(CONFLICTS)}`];
  const some = `id IN (SELECT id FROM ${table} ORDER BY random() LIMIT 3)`;
  const change = random.pick([
    `INSERT ${or} INTO ${table} (a) VALUES (${value()}), (${value()})`,
    `INSERT ${or} INTO ${table} (id, a, b) VALUES (${random.below(8)}, ${value()}, ${value()})`,
    `INSERT ${or} INTO ${table} (a) SELECT a FROM ${other} ORDER BY random() LIMIT 3`,
    `INSERT INTO ${table} (id, a) VALUES (${random.below(8)}, 1) ON CONFLICT DO UPDATE SET a = ${value()}`,
    `UPDATE ${or} ${table} SET ${random.pick(['a', 'b'])} = ${value()} WHERE ${some}`,
    `UPDATE ${or} ${table} SET a = ${OVERFLOW} + id WHERE id < 8`,
    `DELETE FROM ${table} WHERE ${some}`,
  ]);
  return random.chance(0.3) ? `${change} RETURNING id, length(a), random()` : change;
}

function schemaChange(random: Random, table: string): string {
  const name = `${table}_${random.below(2)}`;
  const event = random.pick(['AFTER INSERT', 'BEFORE UPDATE', 'AFTER DELETE']);
  const action = random.pick([
    `INSERT INTO ${random.pick(RANDOM_TABLES)} (a) VALUES (${random.pick(VALUES)})`,
    `SELECT RAISE(${random.pick(['ABORT', 'FAIL', 'ROLLBACK'])}, 'no') WHERE random() % 4 = 0`,
  ]);
  return random.pick([
    `DROP TABLE ${table}; ${randomTable(random, table)}`,
    randomTable(random, table),
    `CREATE ${random.pick(['', 'UNIQUE'])} INDEX ${name}_index ON ${table} (${random.pick(['a', 'b, id', 'length(a)'])})`,
    `DROP INDEX IF EXISTS ${name}_index`,
    `CREATE TRIGGER ${name}_trigger ${event} ON ${table} BEGIN ${action}; END`,
    `DROP TRIGGER IF EXISTS ${name}_trigger`,
    `ALTER TABLE ${table} ADD COLUMN c DEFAULT 7`,
    `ALTER TABLE ${table} DROP COLUMN c`,
    `ANALYZE ${table}`,
    `REINDEX ${table}`,
    `INSERT INTO random_texts SELECT hex(randomblob(3)) || ' ' || typeof(a) FROM ${table} LIMIT 3`,
    'DELETE FROM random_texts WHERE rowid % 3 = 0',
  ]);
}
