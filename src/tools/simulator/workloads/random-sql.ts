/**
 * Random SQL as single statements, batches and interactive transactions.
 * Oracle: each batch or transaction leaves both of its marker rows or neither, matching its
 * outcome. All nodes have the same rows and pass SQLite's integrity check.
 */
import type { Client } from '../../../client/contract.ts';
import type { ErrorCode } from '../../../util/error.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import type { Random } from '../virtual/random.ts';
import { type Actor, actors, clientsAtEachNode } from './kit/actor.ts';
import { attempt, columnOf, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';
import { inTransaction, TRANSACTION_ERRORS } from './kit/transactions.ts';

/** Each is created with the columns `id`, `a` and `b`. */
const RANDOM_TABLES: readonly string[] = ['random_0', 'random_1', 'random_2'];
/** A statement may read `last_insert_rowid()` or `changes()` before its call has written. */
const REFUSALS: readonly ErrorCode[] = ['SQL_ERROR', 'SQL_CONSTRAINT', 'SQL_NOT_ALLOWED'];
const CONTENT = RANDOM_TABLES.map(
  (table) =>
    `SELECT concat_ws(' ', quote(id), substr(quote(a), 1, 40), substr(quote(b), 1, 40)) FROM ${table}`,
)
  .concat("SELECT id || ' ' || hex(e) FROM random_vectors")
  .join(' UNION ALL ');

export const randomSql: Workload = { name: 'random-sql', embeds: true, create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const ends = [...REFUSALS, ...TRANSACTION_ERRORS];

  async function batch(actor: Actor): Promise<void> {
    const { db, random } = actor;
    const id = ledger.next();
    const script = [
      `INSERT INTO marks VALUES (${id}, 'first')`,
      ...Array.from({ length: random.between(1, 3) }, () => randomStatement(random)),
      `INSERT INTO marks VALUES (${id}, 'last')`,
    ];
    // In a non-atomic batch, statements fail individually. The batch succeeds with both markers.
    const atomic = random.chance(0.6);
    const call = db.batch(script.join(';\n'), { atomic, format: 'arrays' });
    ledger.note(id, await actor.attempt('batches', call, atomic ? REFUSALS : []));
  }

  /**
   * Continues after failed statements unless they abort the transaction. The middle one is rolled
   * back to a savepoint.
   */
  async function transact(actor: Actor): Promise<void> {
    const id = ledger.next();
    const call = inTransaction(actor.db, async (tx) => {
      await tx.execute(`INSERT INTO marks VALUES (${id}, 'first')`);
      for (const undoes of [false, true, false]) {
        if (undoes) await tx.savepoint('before');
        const result = await attempt(context, tx.batch(randomStatement(actor.random)), ends);
        if (result.ending !== 'ok' && !tx.isOpen) throw result.error;
        if (undoes) await tx.rollbackTo('before');
      }
      await tx.execute(`INSERT INTO marks VALUES (${id}, 'last')`);
    });
    ledger.note(id, await actor.attempt('transactions', call, ends));
  }

  function single(actor: Actor): Promise<unknown> {
    const sql = actor.random.chance(0.03) ? 'VACUUM' : randomStatement(actor.random);
    const call: Promise<unknown> = sql.startsWith('DROP TABLE')
      ? actor.db.batch(sql)
      : actor.db.execute(sql, [], { slow: sql === 'VACUUM' });
    return actor.attempt('statements', call, REFUSALS);
  }

  async function contentAt(db: Client): Promise<unknown[]> {
    const verdict = await db.queryColumn('PRAGMA integrity_check');
    demandEqual("SQLite's integrity check", verdict, ['ok']);
    return db.queryColumn(CONTENT);
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE marks (write, which);
        INSERT INTO marks (rowid, which) VALUES (7, 'gap');
        CREATE VIRTUAL TABLE random_texts USING fts5 (text);
        CREATE TABLE random_vectors (id INTEGER PRIMARY KEY, e F32_BLOB(4));
        ${RANDOM_TABLES.map((table) => randomTable(context.random, table)).join(';')}`);
    },
    actors: actors(context, 'writer', 4, (actor) =>
      actor.random.pick([batch, batch, single, single, transact])(actor),
    ),
    async check() {
      const contents: unknown[][] = [];
      for (const db of clientsAtEachNode(context))
        contents.push(await eventually(context, 'a read', () => contentAt(db)));
      for (const content of contents) demandEqual('rows of two nodes', content, contents[0]);
      const first = await columnOf(context, "SELECT write FROM marks WHERE which = 'first'");
      const last = await columnOf(context, "SELECT write FROM marks WHERE which = 'last'");
      demandEqual('last marks against first ones', last, first);
      ledger.check(first);
      const kept = await columnOf(context, "SELECT rowid FROM marks WHERE which = 'gap'");
      demandEqual('a rowid after VACUUM', kept, [7]);
    },
  };
}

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
  'uuid4()',
  'uuid7() || uuid7()',
  'sha256(random())',
  "casefold('Straße ' || random()) || unicode_upper(char(random() & 1023))",
  "regexp_replace(random(), '(\\d)' || (random() & 3), '<$1>')",
  '(SELECT sum(value) FROM generate_series(1, random() & 63))',
];
/** Fails where the `id` is 3, after other rows have changed. */
const OVERFLOW = 'abs(-9223372036854775807 - (id = 3))';
const CONFLICTS = ['ABORT', 'FAIL', 'IGNORE', 'REPLACE', 'ROLLBACK'];

function randomStatement(random: Random): string {
  if (random.chance(0.1)) return vectorChange(random);
  const table = random.pick(RANDOM_TABLES);
  return random.chance(0.25) ? schemaChange(random, table) : rowChange(random, table);
}

/** Creates a table with one of several schemas, unless it exists. */
function randomTable(random: Random, table: string): string {
  const shape = random.pick([
    '(id INTEGER PRIMARY KEY, a, b DEFAULT (random()))',
    '(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE, b DEFAULT CURRENT_TIMESTAMP)',
    '(id PRIMARY KEY DEFAULT (random() % 40), a, b CHECK (b IS NOT 1)) WITHOUT ROWID',
    '(id INTEGER PRIMARY KEY, a, b DEFAULT (uuid7()))',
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
    `UPDATE ${or} ${table} SET a = ${value()} WHERE a REGEXP '^[0-${random.below(10)}]+$'`,
  ]);
  return random.chance(0.3) ? `${change} RETURNING id, length(a), random()` : change;
}

function vectorChange(random: Random): string {
  const vector = `vector32(json_array(${Array(4).fill('random() % 9 + 0.5')}))`;
  const insert = `INSERT INTO random_vectors (e) SELECT ${vector} FROM generate_series(1, 4)`;
  const nearest = `SELECT id FROM vector_top_k('random_vectors_index', ${vector}, 2)`;
  const metric = random.pick(['cosine', 'l2']);
  return random.pick([
    insert,
    insert,
    `CREATE INDEX IF NOT EXISTS random_vectors_index ON random_vectors (libsql_vector_idx(e, 'metric=${metric}'))`,
    `UPDATE random_vectors SET e = ${vector} WHERE id IN (${nearest})`,
    `DELETE FROM random_vectors WHERE id IN (${nearest})`,
    `INSERT INTO ${random.pick(RANDOM_TABLES)} (a) SELECT sum(vector_distance_cos(e, ${vector})) FROM random_vectors`,
    random.pick(['REINDEX random_vectors', 'DROP INDEX IF EXISTS random_vectors_index']),
  ]);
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
    `CREATE ${random.pick(['', 'UNIQUE'])} INDEX ${name}_index ON ${table} (${random.pick(['a', 'b, id', 'length(a)', 'casefold(a)'])})`,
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
