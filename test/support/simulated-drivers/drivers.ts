/**
 * Connections of the drop-in drivers and ordinary clients write to the same tables. Oracle: a serial replay on SQLite, in
 * which the values of TEMP tables, application functions, `random()` and the clock are those that the application saw.
 */
import type { LiveQuery } from '../../../src/client/live/contract.ts';
import { DEFAULT_SETTINGS, SETTINGS } from '../../../src/state-machine/settings/settings.ts';
import { type Seen, SerialReplay } from '../../../src/tools/simulator/checkers/serial.ts';
import {
  demand,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../../../src/tools/simulator/contract.ts';
import { Actor, actors } from '../../../src/tools/simulator/workloads/kit/actor.ts';
import { columnOf, eventually } from '../../../src/tools/simulator/workloads/kit/attempt.ts';
import { demandEqual, Ledger } from '../../../src/tools/simulator/workloads/kit/oracles.ts';
import { must } from '../../../src/util/assert.ts';
import type { ErrorCode, QuorliteError } from '../../../src/util/error.ts';
import type { SqlValue } from '../../../src/wire/value.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { Application } from './application.ts';
import * as Sql from './statements.ts';

export const DRIVER_ERRORS: readonly ErrorCode[] = [
  'CONFLICT',
  'LOCK_HELD',
  'LOCK_LOST',
  'TRANSACTION_ENDED',
  'RESULT_NOT_KEPT',
];
const MODES = ['DEFERRED', 'DEFERRED', 'DEFERRED', 'IMMEDIATE', 'EXCLUSIVE'] as const;
const UNREPEATABLE = [
  'abs(random() % 1000)',
  "CAST(unixepoch('subsec') * 1000 AS INTEGER) % 100000",
];

/** A statement for the serial replay. */
interface Step {
  readonly sql: string;
  readonly seen: Seen;
}

interface Totals {
  readonly n: number;
  readonly total: number;
}

export const drivers: Workload = {
  name: 'drivers',
  needsEngine: true,
  create,
};

/** An application with state that only its connection has. */
class Program {
  readonly app: Application;
  /** The rows of its TEMP table: the transactions that have committed one. */
  readonly own: number[] = [];
  /** The calls of `ticket()`, as the function and as the statements have counted them. */
  calls = 0;
  expectedCalls = 0;

  constructor(app: Application) {
    this.app = app;
    app.define('ticket', false, ([value]) => Number(value) + ++this.calls);
  }
}

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  /** The statements of every attempt, by its number. */
  const attempts = new Map<number, Step[]>();
  /** Reads outside those, whose first value is the number of commits that they have seen. */
  const reads: { readonly sql: string; readonly row: readonly SqlValue[] }[] = [];
  /** The page count and hash, by the index of the last change. */
  const versions = new Map<number, unknown>();
  const programs = new Map<Actor, Program>();
  let live: LiveQuery<Totals>;
  let following: Promise<void>;
  let shown: Totals;

  function begin(): { readonly txn: number; readonly steps: Step[] } {
    const txn = ledger.next();
    attempts.set(txn, []);
    return { txn, steps: attempts.get(txn)! };
  }

  /** Programs restart at times, so that they move to other replicas, and to page commits after an upgrade. */
  async function programOf(actor: Actor): Promise<Program | undefined> {
    if (programs.has(actor) && !actor.random.chance(0.1)) return programs.get(actor);
    programs.get(actor)?.app.connection.close();
    programs.delete(actor);
    const opened = await actor.attempt('connections', Application.open(context, actor));
    if (opened.ending !== 'ok') return undefined;
    const program = new Program(opened.value);
    const created = await actor.attempt(
      'TEMP tables',
      program.app.all('CREATE TEMP TABLE own (txn)'),
    );
    if (created.ending === 'ok') programs.set(actor, program);
    else program.app.connection.close();
    return programs.get(actor);
  }

  async function run({ app }: Program, sql: string): Promise<Step> {
    try {
      const rows = await app.all(sql);
      const changes = /^(?:INSERT|REPLACE|UPDATE|DELETE)/.test(sql) && {
        rowsAffected: app.connection.local.changes,
      };
      return { sql, seen: { hasFailed: false, rows, ...changes } };
    } catch (error) {
      if ((error as QuorliteError).code !== 'SQL_CONSTRAINT') throw error;
      return { sql, seen: { hasFailed: true } };
    }
  }

  /** Stores a value that only the connection can compute. `ownRows` is the size of its TEMP table. */
  async function storeOwn({ random }: Actor, program: Program, ownRows: number): Promise<Step> {
    const { app } = program;
    const key = Sql.drawKey(random);
    const kind = random.pick(['temp', 'unrepeatable', 'unrepeatable', 'function']);
    if (kind === 'temp') {
      const { seen } = await run(program, Sql.store(key, '(SELECT count(*) FROM own)'));
      return { sql: Sql.store(key, ownRows), seen };
    }
    const isCall = kind === 'function' && app.file.commitsPages;
    if (isCall) program.expectedCalls++;
    const value = isCall ? `ticket(${key})` : random.pick(UNREPEATABLE);
    const { seen } = await run(program, Sql.store(key, value));
    if (isCall) context.count('function calls');
    return { sql: Sql.store(key, Number(seen.rows![0]![0])), seen };
  }

  async function transact(actor: Actor, program: Program): Promise<void> {
    const { random } = actor;
    const { app, own } = program;
    const { txn, steps } = begin();
    const usesTemp = random.chance(0.5);
    let first = '';
    let isReplayed = false;
    async function body(): Promise<void> {
      if (usesTemp) await app.all(`INSERT INTO own VALUES (${txn})`);
      if (usesTemp) first = app.file.latest.hash;
      for (let left = 1 + random.below(3); left > 0; left--) {
        const carried = Number(steps.at(-1)?.seen.rows?.[0]?.[0] ?? txn) % 997;
        const isUndone = random.chance(0.1);
        if (isUndone) steps.push(await run(program, 'SAVEPOINT s'));
        steps.push(
          random.chance(0.35)
            ? await storeOwn(actor, program, own.length + Number(usesTemp))
            : await run(program, Sql.drawStatement(random, carried)),
        );
        if (isUndone) steps.push(await run(program, 'ROLLBACK TO s'));
        demand(
          app.connection.inTransaction || app.connection.isAborted,
          `transaction ${txn} ended`,
        );
        await context.sleep(random.below(12));
      }
      steps.push(await run(program, Sql.append(txn, txn)));
      isReplayed = usesTemp && app.file.latest.hash !== first;
    }
    program.expectedCalls = program.calls;
    const call = app.transact(random.pick(MODES), body);
    const result = await actor.attempt('transactions', call, DRIVER_ERRORS);
    ledger.note(txn, result);
    demand(program.calls <= program.expectedCalls, `transaction ${txn} repeated a function call`);
    if (result.ending === 'ok' && usesTemp) own.push(txn);
    if (result.ending === 'ok' && isReplayed) context.count('replays with TEMP rows');
    const found = await actor.attempt('TEMP reads', app.all('SELECT txn FROM own ORDER BY rowid'));
    if (found.ending === 'ok') demandEqual('a TEMP table', found.value.flat(), own);
  }

  async function writeAlone(actor: Actor, { app }: Program): Promise<void> {
    const { txn, steps } = begin();
    const sql = `${Sql.append(txn, actor.random.chance(0.3) ? Sql.LARGE_AMOUNT : txn)} RETURNING n`;
    const result = await actor.attempt('single writes', app.all(sql), DRIVER_ERRORS);
    ledger.note(txn, result);
    steps.push({ sql, seen: result.ending === 'ok' ? { rows: result.value } : {} });
  }

  async function writeWithDriver(actor: Actor): Promise<void> {
    const program = await programOf(actor);
    if (program === undefined) return;
    const draw = actor.random.below(40);
    if (draw === 0) await actor.attempt('vacuums', program.app.all('VACUUM'), DRIVER_ERRORS);
    else await (draw < 12 ? writeAlone : transact)(actor, program);
  }

  async function look({ app }: Program): Promise<void> {
    const [row] = await app.all(Sql.SUMMARY);
    const { changedAt, hash } = app.file.latest;
    const [[pages]] = (await app.all('PRAGMA page_count')) as [[number]];
    const { bytes, chunks } = app.connection.serialize();
    // The generator releases its snapshot only once it has started.
    for (const _ of chunks) break;
    reads.push({ sql: Sql.SUMMARY, row: row! });
    demandEqual('the pages of a serialized database', bytes / PAGE_SIZE, pages);
    if (!versions.has(changedAt)) versions.set(changedAt, [pages, hash]);
    demandEqual(`the pages as of index ${changedAt}`, [pages, hash], versions.get(changedAt));
    if (app.file.isStaging) context.count('reads during staging');
  }

  async function readWithDriver(actor: Actor): Promise<void> {
    const program = await programOf(actor);
    for (let left = 3; program !== undefined && left > 0; left--) {
      await actor.attempt(
        'reads',
        program.app.transact('DEFERRED', () => look(program)),
      );
      await context.sleep(actor.random.below(100));
    }
  }

  async function writeWithClient(actor: Actor): Promise<void> {
    const { txn, steps } = begin();
    const texts = [Sql.drawStatement(actor.random, txn), Sql.append(txn, txn)];
    await context.sleep(actor.random.below(30));
    const call = actor.db.txn(
      texts.map((sql) => ({ sql })),
      { format: 'arrays' },
    );
    const result = await actor.attempt('client writes', call, ['SQL_CONSTRAINT']);
    ledger.note(txn, result);
    for (const [at, sql] of texts.entries())
      steps.push({ sql, seen: result.ending === 'ok' ? { rows: result.value[at]!.rows } : {} });
  }

  /** The guard covers only a table that triggers write. */
  async function writeWithGuard(actor: Actor): Promise<void> {
    const read = await actor.attempt('guarded reads', actor.db.queryRaw(Sql.TOTALS));
    if (read.ending !== 'ok') return;
    const { rows, index } = read.value;
    const { txn, steps } = begin();
    const sql = Sql.append(txn, rows[0]![1] as number);
    steps.push({ sql: Sql.TOTALS, seen: { rows } }, { sql, seen: {} });
    await context.sleep(actor.random.below(60));
    const call = actor.db.txn([{ sql }], { guard: { index, tables: ['driver_totals'] } });
    const result = await actor.attempt('guarded writes', call, ['CONFLICT']);
    ledger.note(txn, result);
  }

  async function follow(): Promise<void> {
    for await (const [row] of live) {
      demand(row!.n >= shown.n, () => `a live query went back from commit ${shown.n} to ${row!.n}`);
      shown = row!;
      reads.push({ sql: Sql.TOTALS, row: [shown.n, shown.total] });
      context.count('live results');
    }
  }

  async function check(): Promise<void> {
    for (const { app } of programs.values()) app.connection.close();
    const db = context.connect();
    const current = async (): Promise<boolean> =>
      (await Promise.race([following, db.queryOne<Totals>(Sql.TOTALS)]))?.n === shown.n;
    await eventually(context, 'a current live query', current, (isCurrent) => isCurrent);
    await live.return();
    const order = await columnOf(context, 'SELECT txn FROM driver_order ORDER BY n');
    ledger.check(order);
    for (const { row } of reads)
      demand(Number(row[0]) <= order.length, () => `a read saw commit ${row[0]}, which is lost`);
    const replay = new SerialReplay(must(context.engine));
    try {
      replay.exec(Sql.SCHEMA);
      for (let n = 0; n <= order.length; n++) {
        for (const { sql, row } of reads) if (row[0] === n) replay.expect(sql, { rows: [row] });
        if (n === order.length) break;
        replay.exec('BEGIN');
        for (const { sql, seen } of must(attempts.get(order[n]!)))
          if (/^(?:SAVEPOINT|ROLLBACK)/.test(sql)) replay.exec(sql);
          else replay.expect(sql, seen);
        replay.exec('COMMIT');
      }
      for (const sql of Sql.FINAL_READS) {
        const { rows } = await eventually(context, 'a last read', () => db.queryRaw(sql));
        replay.expect(sql, { rows });
      }
    } finally {
      replay.close();
    }
    for (const table of ['driver_items', 'driver_pages'])
      demandEqual(table, await columnOf(context, `PRAGMA integrity_check(${table})`), ['ok']);
    // The check of slow links needs large entries.
    const { entryBytes } = DEFAULT_SETTINGS;
    await eventually(context, 'the default settings', () => db.settings.set({ entryBytes }));
  }

  return {
    async setup() {
      const db = context.connect();
      await db.settings.set({ entryBytes: SETTINGS.entryBytes.min });
      await db.batch(Sql.SCHEMA);
      live = new Actor(context, 'follower').db.live<Totals>(Sql.TOTALS, [], { timeoutMs: 20_000 });
      shown = (await live.next()).value![0]!;
      following = follow();
      // `check` rethrows the error.
      following.catch(() => {});
    },
    actors: [
      ...actors(context, 'driver', 3, writeWithDriver),
      ...actors(context, 'reader', 1, readWithDriver),
      ...actors(context, 'client', 2, writeWithClient),
      ...actors(context, 'guard', 1, writeWithGuard),
    ],
    check,
  };
}
