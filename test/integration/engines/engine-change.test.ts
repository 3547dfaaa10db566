/** What the leader does with stored values and indexes when the engine changes, in virtual time. */
import { writeFile } from 'node:fs/promises';
import { expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { defineFunction } from '../../../src/features/drop-in/engine/functions.ts';
import { dependentTables } from '../../../src/node/engine-change/dependent-indexes.ts';
import { inspect } from '../../../src/node/engine-change/schema.ts';
import type { Node } from '../../../src/node/node.ts';
import type { StateMachine } from '../../../src/state-machine/contract.ts';
import { engineOf } from '../../../src/state-machine/database/engines.ts';
import { indexChecks } from '../../../src/state-machine/steps/engine-change/state.ts';
import { virtualThreads } from '../../../src/tools/simulator/cluster/virtual-thread.ts';
import type { Random } from '../../../src/tools/simulator/virtual/random.ts';
import { MARKS_TABLE } from '../../../src/wire/index-marks.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../../wasm/load/previous-node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { runHere } from '../../support/cli.ts';
import { openTestConnection, TestFile } from '../../support/driver-files.ts';
import { Site } from '../../support/restores.ts';
import { drive, ServedCluster, type ServedClusterOptions } from '../../support/virtual-clients.ts';

const PREVIOUS = loadPreviousEngine();
const CURRENT = loadSqliteEngine();
const DAY = "date(due, 'start of day')";
const BILLS = `CREATE TABLE bills (due TEXT); CREATE INDEX by_day ON bills (${DAY});
  INSERT INTO bills VALUES ('2023-02-31'), ('2023-03-03')`;
/** Only the index of the current engine finds the row under 3 March. */
const ONE_BILL = `CREATE TABLE bills (due TEXT); CREATE UNIQUE INDEX by_day ON bills (${DAY});
  INSERT INTO bills VALUES ('2023-02-31')`;
const IN_MARCH = `FROM bills INDEXED BY by_day WHERE ${DAY} = '2023-03-03'`;
const COUNT = `SELECT count(*) AS n ${IN_MARCH}`;
const UNIQUE_BILLS = BILLS.replace('CREATE INDEX', 'CREATE UNIQUE INDEX');
const REFUSED = { code: 'SQL_NOT_ALLOWED', message: expect.stringContaining('REINDEX "by_day"') };
const APPS = `CREATE TABLE apps (name); INSERT INTO apps VALUES ('a');
  ALTER TABLE apps ADD version TEXT DEFAULT 1.10`;

class Changing extends ServedCluster {
  readonly db: Client;

  constructor(engines: readonly Engine[], options: ServedClusterOptions = {}) {
    super(1, { size: 1, engines: { 1: engines, 2: engines, 3: engines }, ...options });
    this.db = this.connect(this.members.map(({ id }) => id));
    this.elect();
  }

  get machine(): StateMachine {
    return this.elect().service.inside!.replica.stateMachine.main;
  }

  get longWrite(): unknown {
    return (this.elect().service.inside as Node).replica.proposals.longWrite;
  }

  get pendingChecks(): number {
    return this.machine.modules?.recordsIfAny(indexChecks)?.size ?? 0;
  }

  do<T>(promise: Promise<T>): Promise<T> {
    return drive(this.world, promise);
  }

  wait(ms: number): Promise<void> {
    const { timers } = (this.elect().service.inside as Node).options.platform;
    return drive(this.world, new Promise((resolve) => timers.after(ms, resolve)), 2 * ms);
  }

  /** Returns before the leader has checked any index. */
  async switchEngine(): Promise<void> {
    await this.do(this.db.cluster.switchEngine(engineOf(CURRENT)));
  }

  async switchOver(): Promise<void> {
    await this.switchEngine();
    await this.wait(2000);
  }

  restart(id: number): void {
    this.member(id).process.kill();
    this.member(id).process.restart();
    this.opened(id);
    this.world.run(1000);
  }
}

test.each([
  ['SQLite 3.54', PREVIOUS],
  ['sqljs', loadSqljsEngine()],
])('a switch from %s keeps values without triggers or change events', async (_, old) => {
  const cluster = new Changing([old, CURRENT], { size: 3 });
  const { db } = cluster;
  await cluster.do(
    db.batch(`${BILLS}; ${APPS};
      CREATE TRIGGER frozen BEFORE UPDATE ON apps BEGIN SELECT RAISE(ABORT, 'frozen'); END`),
  );
  const { index: after } = await cluster.do(
    db.settings.set({ changeMs: 60_000 }).then(() => db.execute('DELETE FROM apps WHERE 0')),
  );
  const hash = cluster.converge().hash;
  await cluster.do(db.cluster.switchEngine(engineOf(CURRENT), { dryRun: true }));
  expect(cluster.converge().hash).toBe(hash);

  await cluster.switchOver();
  await cluster.do(db.execute("INSERT INTO bills VALUES ('last')"));
  cluster.converge();
  for (const { id } of cluster.members) {
    expect(cluster.rows(id, 'SELECT version FROM apps', 'stale')).toEqual([['1.10']]);
    expect(cluster.rows(id, 'PRAGMA integrity_check', 'stale')).toEqual([['ok']]);
  }
  const changes = db.changes({ after });
  expect(JSON.stringify((await cluster.do(changes.next())).value)).toContain('last');
  await cluster.do(changes.return!());
  await expect(cluster.do(db.execute('UPDATE apps SET name = 1'))).rejects.toThrow('frozen');
  expect(cluster.pendingChecks).toBe(0);
});

/** Each resolves with 1 if it has found the row. */
const CALLS: Record<string, (db: Client) => Promise<unknown>> = {
  'a query': (db) => db.queryValue(COUNT),
  'a stale query': (db) => db.queryValue(COUNT, [], { consistency: 'stale' }),
  async 'a stream'(db) {
    for await (const { n } of db.stream(COUNT)) return n;
    return undefined;
  },
  async 'a live query'(db) {
    for await (const [row] of db.live(COUNT)) return row!['n'];
    return undefined;
  },
  'a DELETE': async (db) => (await db.execute(`DELETE ${IN_MARCH}`)).rowsAffected,
  'a duplicate': (db) =>
    db.execute("INSERT INTO bills VALUES ('2023-03-03')").then(
      () => 0,
      ({ sqliteCode }) => Number(sqliteCode === 'SQLITE_CONSTRAINT_UNIQUE'),
    ),
  'a read-only transaction': (db) =>
    db.transaction((tx) => tx.queryValue(COUNT), { mode: 'readonly' }),
  'an immediate transaction': (db) =>
    db.transaction(async (tx) => (await tx.execute(`DELETE ${IN_MARCH}`)).rowsAffected, {
      mode: 'immediate',
    }),
};

test.each(['leader', 'follower'])(
  'calls at the %s directly after a switch get correct results',
  async (role) => {
    const cluster = new Changing([PREVIOUS, CURRENT], { size: 3 });
    const { db } = cluster;
    const names = Object.keys(CALLS).map((_, at) => (at === 0 ? 'main' : `tenant${at}`));
    for (const name of names) {
      if (name !== 'main') await cluster.do(db.databases.create(name));
      await cluster.do(db.database(name).batch(ONE_BILL));
    }
    const { id } = cluster.members.find(
      (one) => (one === cluster.elect()) === (role === 'leader'),
    )!;
    const local = cluster.embedded(id);
    await cluster.switchEngine();
    cluster.until(() => cluster.status(id).engines!.current === engineOf(CURRENT), 100, 'switch');

    const results = Object.entries(CALLS).map(async ([what, call], at) => [
      what,
      await call(local.database(names[at]!)),
    ]);
    const found = await cluster.do(Promise.all(results));
    expect(found).toEqual(Object.keys(CALLS).map((what) => [what, 1]));
    cluster.converge();
  },
);

/** Each step of a thread takes `ms`. */
function withThreads(ms: number): Changing {
  const engines = [PREVIOUS, CURRENT];
  const delays = { pick: () => ms } as unknown as Random;
  return new Changing(engines, { size: 3, openApplyThread: virtualThreads(engines, delays) });
}

test('writes that are in flight during a switch run once and in order, around a long rebuild', async () => {
  const cluster = withThreads(20);
  const { db } = cluster;
  await cluster.do(
    db.batch(`${BILLS.replace(`(${DAY})`, `(${DAY}, instr(zeroblob(1e6 + length(due)), x'00'))`)};
      CREATE TABLE log (at, n);
      WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40)
      INSERT INTO bills SELECT '2024-01-01' FROM n`),
  );
  const local = cluster.embedded(cluster.elect().id);
  const isCorrect = `(${COUNT}) = (SELECT count(*) FROM (SELECT due FROM bills LIMIT 2) WHERE ${DAY} = '2023-03-03')`;
  const writes: Promise<unknown>[] = [];
  const switching = db.cluster.switchEngine(engineOf(CURRENT));
  let wasRebuildLong = false;
  for (let at = 0; at < 200; at++) {
    wasRebuildLong ||= cluster.machine.awaitsIndexCheck && cluster.longWrite !== null;
    writes.push(local.execute(`INSERT INTO log VALUES (?, ${isCorrect})`, [at]));
    await cluster.wait(at < 100 ? 1 : 10);
  }
  await cluster.do(Promise.all([switching, ...writes]));
  expect(wasRebuildLong).toBe(true);
  const logged = await cluster.do(db.query('SELECT * FROM log'));
  expect(logged).toEqual(writes.map((_, at) => ({ at, n: 1 })));
  cluster.converge();
});

test('a long write whose trial a switch interrupts waits for the rebuild', async () => {
  const cluster = withThreads(1000);
  const { db } = cluster;
  await cluster.do(db.batch(ONE_BILL));
  const costly = Array.from({ length: 20 }, (_, i) => `instr(zeroblob(${1e6 + i}), x'00')`);
  const deleting = db.execute(`DELETE FROM bills WHERE ${costly.join(' + ')} AND (${COUNT})`);
  while (cluster.longWrite === null) await cluster.wait(10);
  await cluster.switchEngine();
  expect(await cluster.do(deleting)).toMatchObject({ rowsAffected: 1 });
  cluster.converge();
});

test('a new leader releases the calls that a switch has held', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT], { size: 3 });
  const { db } = cluster;
  await cluster.do(db.batch(ONE_BILL));
  await cluster.switchEngine();
  const deleting = CALLS['a DELETE']!(db);
  await cluster.wait(20);
  expect(cluster.machine.awaitsIndexCheck).toBe(true);
  cluster.elect().process.kill();
  expect(await cluster.do(deleting)).toBe(1);
});

test('only a database with an index that depends on the engine is held, and its calls can time out', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(db.batch(ONE_BILL));
  await cluster.do(db.databases.create('plain'));
  const plain = db.database('plain');
  await cluster.do(plain.batch('CREATE TABLE t (a UNIQUE, b DEFAULT 0.5, c AS (a + 1) STORED)'));
  await cluster.switchEngine();
  // The leader can no longer check anything.
  Object.assign((cluster.elect().service.inside as Node).options, { engineChangeCode: () => null });

  await cluster.do(plain.execute('INSERT INTO t (a) VALUES (1)'));
  expect(await cluster.do(plain.queryValue('SELECT c FROM t'))).toBe(2);
  const local = cluster.embedded(1);
  const limits = { timeoutMs: 1000 };
  await expect(cluster.do(local.query(COUNT, [], limits))).rejects.toMatchObject({
    code: 'NOT_READY',
    message: expect.stringContaining('indexes are being checked'),
  });
  await expect(cluster.do(local.execute('DELETE FROM bills', [], limits))).rejects.toMatchObject({
    code: 'TIMEOUT',
    outcome: 'not-applied',
  });

  // Without a timeout of its own, a call waits as for a long write, but not for ever.
  let error: unknown;
  local.query(COUNT).catch((thrown) => (error = thrown));
  cluster.world.run(300_000);
  await cluster.wait(10);
  expect(error).toBeUndefined();
  cluster.world.run(400_000);
  await cluster.wait(10);
  expect(error).toMatchObject({ code: 'NOT_READY' });
});

test('a check that is interrupted again and again marks its indexes, and is reported', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  await cluster.do(cluster.db.batch(ONE_BILL));
  await cluster.switchEngine();
  const progress = () =>
    cluster.machine.modules!.recordsIfAny(indexChecks)!.committed('0', 0)!.progress;
  for (let attempt = 1; attempt <= 3; attempt++) {
    while (!progress()?.includes(`"attempts":${attempt}`)) await cluster.wait(1);
    cluster.restart(1);
  }
  expect(await cluster.do(cluster.db.queryValue('SELECT count(*) FROM bills NOT INDEXED'))).toBe(1);
  expect(cluster.status(1).engines!.staleIndexes).toEqual([0]);
  await expect(cluster.do(cluster.db.query(COUNT))).rejects.toMatchObject(REFUSED);

  // A schema change brings the next attempt forward.
  await cluster.do(cluster.db.execute('CREATE TABLE other (a)'));
  await cluster.wait(12_000);
  expect(await cluster.do(cluster.db.queryValue(COUNT))).toBe(1);
});

test('a transaction does not use the indexes of its snapshot after a switch', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(db.batch(ONE_BILL));
  const tx = await cluster.do(db.begin({ mode: 'readonly' }));
  expect(await cluster.do(tx.queryValue(COUNT))).toBe(0);
  await cluster.switchEngine();
  await expect(cluster.do(tx.queryValue(COUNT))).rejects.toMatchObject({
    code: 'TRANSACTION_ENDED',
  });
});

test('a switch that cannot rewrite rows waits and names their table', async () => {
  const engines = { 1: [PREVIOUS, CURRENT] };
  const cluster = new Changing([], { engines });
  // No row is older than this column.
  const declared = "CREATE TABLE a (v TEXT DEFAULT 1.10); INSERT INTO a VALUES ('1.10')";
  // Rewritten rows need more pages, and the database may not grow.
  const apps = APPS.replace("VALUES ('a')", 'SELECT value FROM generate_series(1, 900)');
  await cluster.do(
    cluster.db.batch(`${declared}; ${apps}; CREATE TABLE fill AS SELECT zeroblob(1500000)`),
  );
  const maxPageCount = Number(await cluster.do(cluster.db.queryValue('PRAGMA page_count')));
  await cluster.do(cluster.db.settings.set({ maxPageCount }));
  await expect(cluster.switchOver()).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    message: expect.stringContaining('table "apps"'),
  });

  engines[1] = [CURRENT, PREVIOUS];
  cluster.restart(1);
  await cluster.wait(3000);
  expect(cluster.status(1).engines).toMatchObject({
    current: engineOf(PREVIOUS),
    waiting: expect.stringContaining('UPDATE "apps" SET "version" = "version"'),
  });
  await cluster.do(cluster.db.settings.set({ maxPageCount: 2 * maxPageCount }));
  cluster.execute(1, 'UPDATE apps SET version = version');
  await cluster.wait(10_000);
  expect(cluster.status(1).engines!.current).toBe(engineOf(CURRENT));
  expect(cluster.rows(1, 'SELECT DISTINCT version FROM apps')).toEqual([['1.10']]);
});

test('every statement that would use an index which was not rebuilt fails, until the remedy', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT], { size: 3 });
  const { db } = cluster;
  await cluster.do(
    db.batch(`${UNIQUE_BILLS}; CREATE TABLE log (n); CREATE VIEW march AS ${COUNT};
      CREATE TABLE asks (a); CREATE TRIGGER counts AFTER INSERT ON asks BEGIN INSERT INTO log SELECT * FROM march; END`),
  );
  await cluster.switchEngine();
  const follower = cluster.members.find((one) => one !== cluster.elect())!;
  const local = cluster.embedded(follower.id);
  const { 'a duplicate': _, ...calls } = CALLS;
  for (const call of Object.values(calls))
    for (const client of [db, local])
      await expect(cluster.do(call(client))).rejects.toMatchObject(REFUSED);
  for (const sql of [
    "INSERT INTO bills VALUES ('2023-03-04')",
    "UPDATE bills SET due = 'x' WHERE rowid = 1",
    `SELECT * FROM bills WHERE ${DAY} = '2023-03-03'`,
    'INSERT INTO asks VALUES (1)',
    'CREATE TABLE copied AS SELECT * FROM march',
  ])
    await expect(cluster.do(db.batch(sql)), sql).rejects.toMatchObject(REFUSED);

  const unindexed = COUNT.replace('INDEXED BY by_day', 'NOT INDEXED');
  expect(await cluster.do(local.queryValue(unindexed))).toBe(2);
  await cluster.do(db.batch(`INSERT INTO log ${unindexed}; CREATE INDEX by_n ON log (n); ANALYZE`));
  await cluster.do(db.execute('VACUUM'));
  await expect(cluster.do(db.execute('REINDEX by_day'))).rejects.toMatchObject({
    code: 'SQL_CONSTRAINT',
  });
  // The index has this row under another key.
  await cluster.do(db.execute('DELETE FROM bills WHERE rowid = 1'));
  await cluster.do(db.execute('REINDEX nocase'));
  await expect(cluster.do(local.query(COUNT))).rejects.toMatchObject(REFUSED);
  await cluster.do(db.execute('REINDEX by_day'));
  expect(await cluster.do(local.queryValue(COUNT))).toBe(1);
  expect(await cluster.do(CALLS['a duplicate']!(db))).toBe(1);
  expect(await cluster.do(db.queryValue('PRAGMA integrity_check'))).toBe('ok');
  cluster.converge();
});

test('a wrong partial index refuses a DELETE, and the index of a constraint a rename', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(
    db.batch(`CREATE TABLE bills (due TEXT, a); CREATE TABLE days (due TEXT, day AS (${DAY}) UNIQUE);
      CREATE UNIQUE INDEX by_day ON bills (a) WHERE ${DAY} = '2023-03-03';
      INSERT INTO bills VALUES ('2023-02-31', 1), ('2023-03-03', 1); INSERT INTO days SELECT due FROM bills`),
  );
  await cluster.switchEngine();
  const run = (sql: string) => cluster.do(db.execute(sql));
  await expect(run('DELETE FROM bills WHERE rowid = 1')).rejects.toMatchObject(REFUSED);
  await run('DROP TABLE bills');
  await expect(run('ALTER TABLE days RENAME TO other')).rejects.toThrow('sqlite_autoindex_days_1');

  // The leader rebuilds it after the duplicate is gone.
  await run('DELETE FROM days WHERE rowid = 1');
  await cluster.wait(12_000);
  await run('ALTER TABLE days RENAME TO other');
  expect(cluster.pendingChecks).toBe(0);
});

test('a database without a page for the mark stays held', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(db.batch(`${UNIQUE_BILLS}; CREATE TABLE fill AS SELECT zeroblob(1500000)`));
  const maxPageCount = Number(await cluster.do(db.queryValue('PRAGMA page_count')));
  await cluster.do(db.settings.set({ maxPageCount }));
  await cluster.switchOver();
  await cluster.wait(30_000);
  expect(cluster.machine.awaitsIndexCheck).toBe(true);
  await cluster.do(db.settings.set({ maxPageCount: 2 * maxPageCount }));
  await expect(cluster.do(db.query(COUNT))).rejects.toMatchObject(REFUSED);
});

test('an index that was released at feature level 7 is marked at level 8', async () => {
  const featureLevel: Record<number, number> = { 1: 7 };
  const cluster = new Changing([PREVIOUS, CURRENT], { featureLevel });
  await cluster.do(cluster.db.batch(UNIQUE_BILLS));
  await cluster.switchOver();
  await cluster.wait(80_000);
  expect(await cluster.do(cluster.db.queryValue(COUNT))).toBe(1);
  featureLevel[1] = 8;
  cluster.restart(1);
  await cluster.wait(12_000);
  await expect(cluster.do(cluster.db.query(COUNT))).rejects.toMatchObject(REFUSED);
});

test('a stored generated column is computed again if an index has it', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  const columns = `(due TEXT, note, day AS (${DAY}) STORED)`;
  await cluster.do(
    db.batch(`CREATE TABLE bills ${columns}; CREATE INDEX by_day ON bills (day); CREATE TABLE plain ${columns};
      INSERT INTO bills (due) VALUES ('2023-02-31'); INSERT INTO plain (due) VALUES ('2023-02-31')`),
  );
  const before = await cluster.do(db.queryValue('SELECT day FROM plain'));
  await cluster.do(db.settings.set({ changeMs: 600_000 }));
  const { index: after } = await cluster.do(db.execute('CREATE TABLE other (a)'));
  await cluster.switchOver();
  await cluster.do(db.execute('UPDATE bills SET note = 1'));
  const count = "SELECT count(*) FROM bills INDEXED BY by_day WHERE day = '2023-03-03'";
  expect(await cluster.do(db.queryValue(count))).toBe(1);
  expect(await cluster.do(db.queryValue('PRAGMA integrity_check'))).toBe('ok');
  expect(await cluster.do(db.queryValue('SELECT day FROM plain'))).toBe(before);
  const feed = db.changes({ after });
  const { value } = await cluster.do(feed.next());
  expect(value).toMatchObject({ changes: [{ op: 'reset', table: 'bills' }] });
  await cluster.do(feed.return!());
});

test('a failed rebuild changes no row, is reported, and is retried rarely', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(db.batch(UNIQUE_BILLS));
  await cluster.switchEngine();
  expect(await cluster.do(db.queryValue('SELECT count(*) FROM bills'))).toBe(2);
  const { hash } = cluster.converge();
  await cluster.wait(80_000);
  expect(cluster.converge().hash).toBe(hash);

  cluster.restart(1);
  await cluster.wait(2000);
  const { index } = cluster.converge();
  await cluster.wait(60_000);
  expect(cluster.converge().index).toBe(index);
  expect(cluster.status(1).engines!.staleIndexes).toEqual([0]);

  await cluster.do(db.execute('DROP INDEX by_day'));
  await cluster.wait(7000);
  expect(cluster.status(1).engines!.staleIndexes).toBeUndefined();
});

test('a rebuild that exceeds the ordinary budget runs as a long write, and updates live queries', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(
    db.batch(`${BILLS}; WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000)
      INSERT INTO bills SELECT '2024-01-01' FROM n`),
  );
  await cluster.do(db.settings.set({ softSteps: 10_000, hardSteps: 50_000 }));
  const sql = `SELECT count(*) AS n FROM bills INDEXED BY by_day WHERE ${DAY} = '2023-03-03'`;
  const live = db.live(sql);
  expect([...(await cluster.do(live.next())).value]).toEqual([{ n: 1 }]);
  await cluster.switchOver();
  expect([...(await cluster.do(live.next())).value]).toEqual([{ n: 2 }]);
  await live.return();
});

test('only wrong indexes cause writes, and idle databases stay closed', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  const names = ['a', 'b', 'c', 'd', 'e', 'f'];
  for (const name of names) {
    await cluster.do(db.databases.create(name));
    await cluster.do(db.database(name).batch('CREATE TABLE t (a UNIQUE); CREATE INDEX i ON t (a)'));
  }
  await cluster.do(
    db.batch("CREATE TABLE t (a); CREATE INDEX i ON t (lower(a)); INSERT INTO t VALUES ('A')"),
  );
  await cluster.wait(1000);
  expect(cluster.machine.modules!.recordsIfAny(indexChecks)).toBeUndefined();

  await cluster.do(db.snapshot());
  cluster.restart(1);
  const { hash } = cluster.converge();
  await cluster.switchOver();
  expect(cluster.pendingChecks).toBe(0);
  expect(cluster.converge().hash).toBe(hash);
  expect(cluster.machine.databases.openCount).toBe(0);
});

test('a fork inherits the pending check of its source', async () => {
  const cluster = new Changing([PREVIOUS, CURRENT]);
  const { db } = cluster;
  await cluster.do(db.batch(BILLS));
  await cluster.do(db.cluster.switchEngine(engineOf(CURRENT)));
  await cluster.do(db.databases.fork('main', 'copy'));
  expect(cluster.pendingChecks).toBe(2);
  expect(await cluster.do(db.database('copy').queryValue('PRAGMA integrity_check'))).toBe('ok');
});

test("an import leaves alone the indexes that an application's functions have filled", async () => {
  const site = new Site();
  const source = await site.start('source');
  const file = new TestFile(source);
  const { connection, exec } = openTestConnection(file);
  const flags = { deterministic: true, directOnly: false, bigints: false };
  for (const name of ['abs', 'lower', 'own']) {
    defineFunction(connection.local, { name, argumentCount: 1, ...flags }, () => 'replaced');
  }
  await exec(`CREATE TABLE t (a); CREATE TABLE u (a); INSERT INTO t VALUES (1); INSERT INTO u VALUES (1);
    CREATE INDEX marked ON t (abs(a)); CREATE INDEX unmarked ON t (lower(a)); CREATE INDEX unknown ON u (own(a))`);
  await exec(`DELETE FROM ${MARKS_TABLE} WHERE name = 'unmarked'`);
  connection.close();
  file.releasePins();
  const chunks: Uint8Array[] = [];
  for await (const chunk of source.client.export()) chunks.push(chunk.slice());

  const target = await site.start('target');
  const { client: db } = target;
  await db.import(Buffer.concat(chunks), { pages: true });
  const stale = async () => (await db.status()).engines!.staleIndexes;
  await expect.poll(stale).toEqual([0]);
  const find = "SELECT a FROM t INDEXED BY unmarked WHERE lower(a) = 'replaced'";
  await expect(db.query(find)).rejects.toThrow('REINDEX "unmarked"');

  const copy = new TestFile(target);
  const plain = openTestConnection(copy);
  await expect(plain.all(find)).rejects.toThrow('REINDEX "unmarked"');
  await plain.exec('CREATE TABLE v (a)');
  await expect(plain.exec(`INSERT INTO v ${find}`)).rejects.toThrow('REINDEX "unmarked"');
  plain.connection.close();
  const application = openTestConnection(copy);
  for (const name of ['abs', 'lower'])
    defineFunction(
      application.connection.local,
      { name, argumentCount: 1, ...flags },
      () => 'replaced',
    );
  expect(await application.all(find)).toHaveLength(1);
  await application.exec('INSERT INTO t VALUES (2)');
  expect(await application.all(find)).toHaveLength(2);
  application.connection.close();
  copy.releasePins();

  // The application's marks now explain both indexes.
  await expect.poll(stale, { timeout: 20_000 }).toBeUndefined();
}, 40_000);

test('a restore is refused if it cannot keep the default of older rows', async () => {
  const site = new Site();
  const source = await site.begin({}, { engine: PREVIOUS });
  const file = new TestFile(source);
  const { connection, exec } = openTestConnection(file);
  const flags = { deterministic: true, directOnly: false, bigints: false };
  defineFunction(connection.local, { name: 'abs', argumentCount: 1, ...flags }, () => 'replaced');
  await exec(`${APPS}; CREATE INDEX marked ON apps (abs(name))`);
  connection.close();
  file.releasePins();
  const { cluster } = await source.client.backups.create();

  const { client: db } = await site.startBeside('target');
  const refusal = { code: 'NOT_SUPPORTED', message: expect.stringContaining('table "apps"') };
  await expect(db.backups.restore({ cluster })).rejects.toMatchObject(refusal);
  await expect(db.backups.restoreTables({ cluster, tables: ['APPS'] })).rejects.toMatchObject(
    refusal,
  );
  await db.backups.restoreTables({ cluster, tables: ['t'] });
});

/** Imports the pages of a database from the previous engine by command. */
async function importOldPages(schema: string) {
  const site = new Site();
  const source = await site.start('source', undefined, { engine: PREVIOUS });
  await source.client.batch(
    `${schema}; INSERT INTO bills (due) VALUES ('2023-02-31'), ('2023-03-03')`,
  );
  await writeFile(site.path('old.db'), source.client.export());
  const error = vi.fn();
  const log = { debug() {}, info() {}, warn() {}, error };
  const node = await site.start('target', undefined, { listen: '127.0.0.1:0', log });
  const { client: db, url } = node;
  const { stderr } = await runHere(['import', site.path('old.db'), '--pages', url]);
  return { db, node, stderr, logged: JSON.stringify(error.mock.calls) };
}

test('an import rebuilds the indexes that only mention a function that may be replaced', async () => {
  const { db, stderr } = await importOldPages(`
    CREATE TABLE bills (due TEXT, "upper", match, unrelated AS (lower(due)));
    CREATE INDEX literal ON bills (${DAY}) WHERE due <> 'like';
    CREATE INDEX "lower(names)" ON bills (${DAY} /* glob */, "upper", match);
    CREATE INDEX plain ON bills (${DAY});
    CREATE INDEX intact ON bills (unrelated)`);
  expect(await db.queryValue('PRAGMA integrity_check')).toBe('ok');
  expect(stderr).not.toContain('index');
});

test.each([
  ['REINDEX', `INDEX i ON bills (${DAY}, "lower"(due))`],
  ['REINDEX', `INDEX i ON bills (${DAY}) WHERE due NOT LIKE 'z%'`],
  ['REINDEX', `INDEX i ON bills (${DAY}, second)`],
  ['UNIQUE', `UNIQUE INDEX i ON bills (${DAY})`],
])('an import reports %s for the wrong %s', async (reason, index) => {
  const { db, stderr, logged } = await importOldPages(
    `CREATE TABLE bills (due TEXT, first AS (upper(due)), second AS (first || 1)); CREATE ${index}`,
  );
  expect(stderr).toContain('was not rebuilt');
  expect(logged).toContain(reason);
  expect(await db.queryValue('PRAGMA integrity_check')).toContain('index i');
  await expect(db.execute("INSERT INTO bills VALUES ('x')")).rejects.toThrow('REINDEX "i"');
});

test('a wrong index leaves exports possible, and REINDEX in a driver ends the refusal', async () => {
  const { db, node } = await importOldPages(
    `CREATE TABLE bills (due TEXT); CREATE UNIQUE INDEX by_day ON bills (${DAY})`,
  );
  for (const format of ['sqlite', 'sql'] as const) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of db.export({ format })) chunks.push(chunk.slice());
    expect(Buffer.concat(chunks).includes('2023-02-31')).toBe(true);
  }
  // Only a reader thread compiles a query of this length.
  await expect(db.query(`${COUNT} -- ${'x'.repeat(140_000)}`)).rejects.toMatchObject(REFUSED);

  const file = new TestFile(node);
  const { connection, exec, all } = openTestConnection(file);
  await expect(exec("INSERT INTO bills VALUES ('x')")).rejects.toThrow('REINDEX "by_day"');
  await exec('DELETE FROM bills WHERE rowid = 2; REINDEX by_day');
  expect(await all(COUNT)).toHaveLength(1);
  connection.close();
  file.releasePins();
  expect(await db.queryValue(COUNT)).toBe(1);
});

test.each([CURRENT, PREVIOUS, loadSqljsEngine()])(
  'engine %# does not remove -0 beside a stored column of the application',
  async (engine) => {
    const cluster = new Changing([engine]);
    await cluster.do(
      cluster.db.batch(
        'CREATE TABLE t (x REAL, s AS (lower(x)) STORED); CREATE INDEX i ON t (abs(x))',
      ),
    );
    const tables = inspect(cluster.machine, engine, (sql) => dependentTables(sql, true));
    expect(tables).toMatchObject([{ indexes: ['i'], negativeZeros: [] }]);
  },
);
