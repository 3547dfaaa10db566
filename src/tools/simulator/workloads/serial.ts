/**
 * Random transactions of every mode over a random schema, beside plain writes and many open snapshots. Oracle: a serial
 * replay on SQLite. Each transaction appends its number to `serial_order`, which gives the commit order even if its outcome
 * is unknown. One without writes must fit between two commits; see `../checkers/serial-reads.ts`. In half of the runs, some tables have a sequence; see `../checkers/sequence-ids.ts`.
 */
import { PREVIOUS_HASH, SQLITE_HASH } from '../../../../wasm/load/sqlite-hash.ts';
import type { ExecuteResult } from '../../../client/contract.ts';
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import { must } from '../../../util/assert.ts';
import { type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { ENABLE_SEQUENCE, sequenceSql } from '../../../wire/sequences.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { GeneratedIds, ID_LOG, idLogTrigger } from '../checkers/sequence-ids.ts';
import { type Seen, SerialReplay } from '../checkers/serial.ts';
import { type Read, SerialReads } from '../checkers/serial-reads.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';
import { drawRead, drawStatement, drawTables, type LedgerTable } from './kit/random-ledgers.ts';

const SCHEMA = `
  CREATE TABLE serial_order (n PRIMARY KEY, txn) WITHOUT ROWID;
  CREATE TABLE serial_times (tag PRIMARY KEY, wall) WITHOUT ROWID;
  CREATE TABLE serial_pages (id INTEGER PRIMARY KEY AUTOINCREMENT, n, body);
  INSERT INTO serial_pages WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 24) SELECT i, 2, zeroblob(3000) FROM c`;
const SNAPSHOTS = 12;
const ARRAYS = { format: 'arrays' } as const;
const MODES = [
  'concurrent',
  'concurrent',
  'concurrent',
  'deferred',
  'immediate',
  'immediate',
] as const;
const READER_MODES = ['concurrent', 'deferred', 'immediate', 'readonly'] as const;
const EXPECTED_ERRORS: readonly ErrorCode[] = [
  'CONFLICT',
  'TRANSACTION_ENDED',
  'RESULT_NOT_KEPT',
  'SQL_CONSTRAINT',
  'ABORTED',
];

interface Step {
  readonly sql: string;
  readonly tag: number;
  seen: Seen;
  result?: ExecuteResult<SqlValue[]>;
}

export const serial: Workload = { name: 'serial', embeds: true, needsEngine: true, create };

function append(txn: number): string {
  return `INSERT INTO serial_order SELECT coalesce(max(n), 0) + 1, ${txn} FROM serial_order`;
}

function givenUp(): QuorliteError {
  return new QuorliteError('ABORTED', 'the callback throws', { outcome: 'not-applied' });
}

function see(step: Step, result: ExecuteResult<SqlValue[]>): void {
  step.result = result;
  step.seen = { hasFailed: false, rows: result.rows, rowsAffected: result.rowsAffected };
}

function readId({ sql, result, seen }: Step): void {
  if (sql.startsWith('INSERT') && result?.rowsAffected)
    seen.lastInsertRowid ??= result.lastInsertRowid;
}

function drawSequences(
  { random, engine }: WorkloadContext,
  tables: readonly LedgerTable[],
): string[] {
  const choice = random.split('sequences');
  const hasHook = [SQLITE_HASH, PREVIOUS_HASH].includes(engine?.id.hash ?? '');
  if (!hasHook || choice.chance(0.5)) return [];
  return tables.filter(({ hasKey }) => hasKey && choice.chance(0.8)).map(({ name }) => name);
}

/** `log` has the ids of the committed rows. Clients have also seen those of attempts that were rolled back. */
function checkIds(
  sequenced: readonly string[],
  log: readonly SqlValue[][],
  steps: readonly Step[],
): void {
  const ids = new GeneratedIds();
  const explicit = new Set<string>();
  for (const { sql, tag, seen } of steps) {
    const [, table = '', rowid] = /^INSERT.*? INTO (\w+) \((rowid)?/.exec(sql) ?? [];
    if (rowid !== undefined) explicit.add(`${table} ${tag}`);
    else if (sequenced.includes(table)) {
      if (seen.lastInsertRowid) ids.add(table, seen.lastInsertRowid, tag);
      if (/RETURNING (rowid|\*)$/.test(sql))
        for (const [id] of seen.rows ?? []) ids.add(table, id, tag);
    }
  }
  for (const [table, , id, tag] of log)
    if (!explicit.has(`${table} ${tag}`)) ids.add(table, id, tag);
}

function create(context: WorkloadContext): WorkloadRun {
  const tables = drawTables(context.random.split('schema'));
  const sequenced = drawSequences(context, tables);
  const idLog = sequenced.length > 0 ? [ID_LOG, ...sequenced.map(idLogTrigger)] : [];
  const schema = [SCHEMA, ...tables.map((table) => table.schema), ...idLog].join(';\n');
  const ledger = new Ledger();
  /** The statements of every attempt, by its number. */
  const attempts = new Map<number, Step[]>();
  const reads = new SerialReads(() => context.stamp());
  let tags = 0;

  function draw({ random }: Actor, txn: number): Step {
    const earlier = attempts.get(txn) ?? [];
    const { lastInsertRowid, rows } = earlier.at(-1)?.seen ?? {};
    const carried = Number(lastInsertRowid ?? rows?.[0]?.[0]) % 997 || 0;
    const step = { sql: drawStatement(random, tables, ++tags, carried), tag: tags, seen: {} };
    attempts.set(txn, [...earlier, step]);
    return step;
  }

  async function body(actor: Actor, tx: InteractiveTransaction, txn: number): Promise<void> {
    const { random } = actor;
    reads.begin(txn);
    for (let left = 1 + random.below(3); left > 0; left--) {
      const step = draw(actor, txn);
      const running = tx.execute(step.sql, [], ARRAYS);
      // A statement that nothing handles must have succeeded if the transaction commits.
      if (random.chance(0.15)) step.seen = { hasFailed: false };
      else {
        try {
          see(step, await running);
        } catch (error) {
          if ((error as QuorliteError).code !== 'SQL_CONSTRAINT') throw error;
          step.seen = { hasFailed: true };
        }
        if (random.chance(0.2)) readId(step);
      }
      await context.sleep(random.below(12));
    }
    // A TEMP table moves a concurrent transaction under the lock.
    if (random.chance(0.1)) await tx.query('CREATE TEMP TABLE serial_temp (a)');
    await tx.query(append(txn));
    if (random.chance(0.1)) throw givenUp();
  }

  async function transact(actor: Actor): Promise<void> {
    const mode = actor.random.pick(MODES);
    let txn = ledger.next();
    const call = actor.db.transaction((tx) => body(actor, tx, (txn = ledger.next())), { mode });
    const result = await actor.attempt(mode, call, EXPECTED_ERRORS);
    ledger.note(txn, result);
    if (result.ending !== 'ok') return;
    reads.acknowledge(txn);
    attempts.get(txn)!.forEach(readId);
  }

  /** A transaction without writes, whose callback may throw. */
  async function read(actor: Actor): Promise<void> {
    const { random } = actor;
    const [mode, throws] = [random.pick(READER_MODES), random.chance(0.3)];
    const finish = reads.beginReader();
    let seen: Read[] = [];
    const thrown = givenUp();
    async function look(tx: InteractiveTransaction): Promise<void> {
      seen = [];
      for (let left = 1 + random.below(3); left > 0; left--) {
        const sql = drawRead(random, tables);
        seen.push({ sql, seen: { rows: (await tx.execute(sql, [], ARRAYS)).rows } });
        await context.sleep(random.chance(0.05) ? random.below(3000) : random.below(12));
      }
      if (throws) throw thrown;
    }
    const call = actor.db.transaction(look, { mode });
    const result = await actor.attempt('without writes', call, EXPECTED_ERRORS);
    if (result.ending === 'ok') finish(`a ${mode} transaction without writes`, seen);
    else if (result.error === thrown) {
      context.count('thrown');
      // Without a commit, only these reads cannot come from a replaced leader or from a commit that fails.
      const isFinal = mode === 'readonly' || (context.conditions.faultFree && mode === 'deferred');
      if (isFinal) finish(`a ${mode} callback that threw`, seen);
    }
  }

  /** Transactions of one client that overlap share their node's loan of the write lock. */
  function overlap(actor: Actor): Promise<unknown> {
    const { random } = actor;
    const later = async (): Promise<void> => {
      await context.sleep(random.below(15));
      await random.pick([transact, transact, write, read])(actor);
    };
    const others = Array.from({ length: random.pick([0, 0, 1, 3]) }, later);
    return Promise.all([transact(actor), ...others]);
  }

  async function write(actor: Actor): Promise<void> {
    const txn = ledger.next();
    const step = draw(actor, txn);
    await context.sleep(actor.random.below(30));
    reads.begin(txn);
    const call = actor.db.txn([{ sql: step.sql }, { sql: append(txn) }], ARRAYS);
    const result = await actor.attempt('plain', call, ['SQL_CONSTRAINT']);
    ledger.note(txn, result);
    if (result.ending !== 'ok') return;
    reads.acknowledge(txn);
    see(step, result.value[0]!);
    readId(step);
  }

  /** Holds `count` versions of a table. A transaction may be ended, but never sees another version. */
  async function holdSnapshots(actor: Actor, count: number): Promise<void> {
    const tx = await actor.db.begin({ mode: 'readonly' });
    try {
      const first = await tx.queryColumn('SELECT n FROM serial_pages WHERE id = 1');
      await actor.db.execute('UPDATE serial_pages SET n = n + 1');
      if (count > 1 && context.running) await holdSnapshots(actor, count - 1);
      demandEqual('a snapshot', await tx.queryColumn('SELECT DISTINCT n FROM serial_pages'), first);
    } finally {
      await tx.rollback();
    }
  }

  async function check(): Promise<void> {
    const db = context.connect();
    const rowsOf = async (sql: string): Promise<SqlValue[][]> =>
      (await eventually(context, 'a last read', () => db.queryRaw(sql))).rows;
    const order = await columnOf(context, 'SELECT txn FROM serial_order ORDER BY n');
    ledger.check(order);
    const times = new Map((await rowsOf('SELECT * FROM serial_times')) as [number, number][]);
    const ids = sequenced.length > 0 ? await rowsOf('SELECT * FROM serial_ids') : [];
    checkIds(sequenced, ids, [...attempts.values()].flat());
    const replay = new SerialReplay(must(context.engine));
    try {
      replay.exec(schema);
      if (sequenced.length > 0) replay.followIds(sequenced, ids);
      const checkReads = reads.checker(order, replay);
      checkReads(0);
      for (const [before, txn] of order.entries()) {
        demand(attempts.has(txn), () => `transaction ${txn} committed without running`);
        replay.exec('BEGIN');
        for (const { sql, tag, seen } of attempts.get(txn)!) {
          replay.advanceTo(times.get(tag) ?? 0, context.conditions.clockJumps && times.has(tag));
          replay.expect(sql, seen);
        }
        replay.exec(`${append(txn)}; COMMIT`);
        checkReads(before + 1);
      }
      for (const sql of [
        ...tables.map(({ name }) => `SELECT rowid, * FROM ${name} ORDER BY rowid`),
        'SELECT * FROM serial_times',
        // It also counts the ids of ignored rows, which the log lacks.
        `SELECT * FROM sqlite_sequence WHERE name GLOB 'serial_*' AND name NOT IN ('${sequenced.join("', '")}') ORDER BY name`,
      ])
        replay.expect(sql, { rows: await rowsOf(sql) });
    } finally {
      replay.close();
    }
  }

  return {
    async setup() {
      await context
        .connect()
        .batch(
          [schema, ...sequenced.map((name) => sequenceSql(ENABLE_SEQUENCE, name))].join(';\n'),
        );
    },
    actors: [
      ...actors(context, 'transactions', 4, overlap),
      ...actors(context, 'readers', 2, read),
      ...actors(context, 'plain', 2, write),
      ...actors(context, 'snapshots', 1, async (actor) => {
        await actor.attempt('snapshots', holdSnapshots(actor, SNAPSHOTS), ['TRANSACTION_ENDED']);
        await context.sleep(3000);
      }),
    ],
    check,
  };
}
