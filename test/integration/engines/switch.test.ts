/** Engine switches (rule C8) in virtual clusters, with real engines: who may switch, and members and observers that lack one. */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { ownHello } from '../../../src/node/peers/hello.ts';
import { loadEngine } from '../../../src/runtime/servers/engine.ts';
import { engineOf } from '../../../src/state-machine/database/engines.ts';
import { virtualThreads } from '../../../src/tools/simulator/cluster/virtual-thread.ts';
import type { Random } from '../../../src/tools/simulator/virtual/random.ts';
import { decodeHello, encodeHello } from '../../../src/transport/hello.ts';
import { encodeEngineChange } from '../../../src/wire/engine-change.ts';
import { EntryKind, makeEntry } from '../../../src/wire/entry.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import {
  CURRENT_VERSION,
  EARLIER_FILE,
  EARLIER_VERSION,
  MARK,
} from '../../support/engine-builds.ts';
import { drive, ServedCluster, type ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const sqlite = loadSqliteEngine();
const sqljs = loadSqljsEngine();
const earlier = await loadEngine(EARLIER_FILE);

const MARKS = new Map([
  [sqlite, `${CURRENT_VERSION}/1`],
  [sqljs, `${sqljs.id.version}/0`],
  [earlier, `${EARLIER_VERSION}/1`],
]);

class Switching extends ServedCluster {
  readonly engines: { [node: number]: readonly Engine[] };
  readonly db: Client;

  constructor(first: readonly Engine[], options: ServedClusterOptions = {}) {
    const engines = { 1: first, 2: first, 3: first };
    super(1, { ...options, engines });
    this.engines = engines;
    this.db = this.connect(this.members.map(({ id }) => id));
    this.execute(this.elect().id, 'CREATE TABLE t (mark)');
  }

  parts(id: number): Node {
    return this.member(id).service.inside as Node;
  }

  get follower(): number {
    return this.members.find((one) => one !== this.elect())!.id;
  }

  restart(id: number, engines: readonly Engine[]): void {
    this.engines[id] = engines;
    const { process } = this.member(id);
    process.kill();
    process.restart();
    this.opened(id);
    this.world.run(3000);
  }

  /** Restarts a node that must fail to open, and returns the error. */
  refusedStart(id: number, engines: readonly Engine[]): unknown {
    try {
      this.restart(id, engines);
    } catch (error) {
      return (error as Error).cause;
    }
    return null;
  }

  switchTo(name: string, options?: { dryRun: boolean }) {
    return drive(this.world, this.db.cluster.switchEngine(name, options));
  }

  mark(): void {
    this.execute(this.elect().id, `INSERT INTO t VALUES (${MARK})`);
  }

  /** Every running member has equal data, written by these engines in turn, and reads on the last one. */
  expectMarks(...engines: Engine[]): void {
    this.converge();
    for (const { id } of this.alive) {
      expect(this.rows(id, 'SELECT mark FROM t').flat()).toEqual(
        engines.map((one) => MARKS.get(one)),
      );
      expect(this.rows(id, `SELECT ${MARK}`)).toEqual([[MARKS.get(engines.at(-1)!)]]);
    }
  }
}

describe('an operator', () => {
  test('switches once every member has the engine and is reachable', async () => {
    const cluster = new Switching([sqljs]);
    cluster.mark();
    await expect(cluster.switchTo('sqlite')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    for (const id of [1, 2]) cluster.restart(id, [sqljs, sqlite]);
    expect(cluster.status(1).engines).toEqual({
      current: engineOf(sqljs),
      available: [
        { name: engineOf(sqljs), missingOn: [] },
        { name: engineOf(sqlite), missingOn: [3] },
      ],
      waiting: '',
    });
    const refused = { code: 'CONFLICT', outcome: 'not-applied' };
    await expect(cluster.switchTo('sqlite')).rejects.toMatchObject(refused);
    cluster.restart(3, [sqlite, sqljs]);
    cluster.member(2).process.kill();
    cluster.world.run(5000);
    await expect(cluster.switchTo('sqlite')).rejects.toMatchObject(refused);
    cluster.restart(2, [sqljs, sqlite]);

    const dry = await cluster.switchTo('sqlite', { dryRun: true });
    expect(dry.engines!.current).toBe(engineOf(sqljs));
    const through = cluster.embedded(cluster.follower).cluster.switchEngine('sqlite');
    expect((await drive(cluster.world, through)).engines!.current).toBe(engineOf(sqlite));
    const { entries } = cluster.elect().service.log!({ limit: 1 });
    expect(entries).toMatchObject([{ kind: 'engine', engine: engineOf(sqlite) }]);
    cluster.mark();
    cluster.expectMarks(sqljs, sqlite);

    // Every member has compacted its log, so none needs the old engine.
    cluster.world.run(3000);
    for (const id of [1, 2, 3]) cluster.restart(id, [sqlite]);
    cluster.mark();
    cluster.expectMarks(sqljs, sqlite, sqlite);
  });

  test('must name one engine', async () => {
    const cluster = new Switching([sqljs, sqlite, earlier]);
    await expect(cluster.switchTo('sqlite')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(cluster.switchTo('sql')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test.each([
    ['a full-text table', 'CREATE VIRTUAL TABLE x USING fts5(a)', 'DROP TABLE x'],
    ['an R-Tree', 'CREATE VIRTUAL TABLE x USING rtree(id, a, b)', 'DROP TABLE x'],
    ['a vector index', 'CREATE INDEX x ON v (libsql_vector_idx(embedding))', 'DROP INDEX x'],
    ['a sequence', 'PRAGMA quorlite_enable_sequence(v)', 'PRAGMA quorlite_disable_sequence(v)'],
    ['a view', 'CREATE VIEW x AS SELECT fts5_source_id() FROM t', 'DROP VIEW x'],
    [
      'a trigger',
      'CREATE TRIGGER x AFTER UPDATE OF mark ON t BEGIN SELECT fts5_source_id() FROM t; END',
      'DROP TRIGGER x',
    ],
  ])('cannot switch to an engine that cannot use %s', async (_, create, drop) => {
    const cluster = new Switching([sqlite, sqljs], { size: 1 });
    // It fails on both engines, and so is no obstacle.
    cluster.execute(1, 'CREATE VIEW broken AS SELECT * FROM nothing_here');
    cluster.execute(1, 'CREATE TABLE v (id INTEGER PRIMARY KEY, embedding F32_BLOB(2))');
    cluster.execute(1, create);
    const before = cluster.converge();
    await expect(cluster.switchTo('sqljs')).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
    expect(cluster.converge()).toEqual(before);
    cluster.execute(1, drop);
    await cluster.switchTo('sqljs');
    cluster.mark();
    cluster.expectMarks(sqljs);
  });
});

test('a switch has no effect if the schema has changed since the leader checked it', () => {
  const cluster = new Switching([sqlite, sqljs]);
  const { replica } = cluster.parts(cluster.elect().id);
  const schemaAt = replica.stateMachine.main.schema!.changedAt();
  cluster.execute(1, 'CREATE VIRTUAL TABLE x USING fts5(a)');
  const payload = encodeEngineChange({ from: engineOf(sqlite), to: engineOf(sqljs), schemaAt });
  const { bytes } = makeEntry(0, 0, EntryKind.engine, payload);
  replica.withRaft((raft) => raft.propose(bytes, EntryKind.engine));
  cluster.mark();
  cluster.expectMarks(sqlite);
});

describe('a newer build of the same engine', () => {
  test('comes into force when it is the engine of every member', async () => {
    const cluster = new Switching([earlier]);
    cluster.mark();
    for (const id of [1, 2]) cluster.restart(id, [sqlite, earlier]);
    cluster.restart(3, [earlier, sqlite]);
    cluster.mark();
    expect(cluster.status(1).engines!.waiting).toMatch(/node 3/);
    cluster.restart(3, [sqlite, earlier]);
    cluster.mark();
    cluster.expectMarks(earlier, earlier, sqlite);

    const back = `sqlite/${EARLIER_VERSION}`;
    await expect(cluster.switchTo(back)).rejects.toMatchObject({ code: 'CONFLICT' });
    cluster.restart(3, [earlier, sqlite]);
    await cluster.switchTo(back);
    cluster.world.run(3000);
    cluster.mark();
    cluster.expectMarks(earlier, earlier, sqlite, earlier);
  });

  test('keeps using the vector indexes and full-text tables of the older one', () => {
    const cluster = new Switching([earlier], { size: 1 });
    function insert(n: number): void {
      cluster.execute(1, `INSERT INTO v VALUES (vector('[${n}, 1]'))`);
      cluster.execute(1, `INSERT INTO words VALUES ('word ${n}')`);
    }
    cluster.execute(1, 'CREATE TABLE v (embedding F32_BLOB(2))');
    cluster.execute(1, 'CREATE INDEX near ON v (libsql_vector_idx(embedding))');
    cluster.execute(1, 'CREATE VIRTUAL TABLE words USING fts5(text)');
    insert(1);
    cluster.restart(1, [sqlite, earlier]);
    insert(2);
    cluster.mark();
    cluster.expectMarks(sqlite);
    expect(cluster.rows(1, "SELECT id FROM vector_top_k('near', '[2, 1]', 2)")).toEqual([[2], [1]]);
    expect(cluster.rows(1, "SELECT count(*) FROM words('word')")).toEqual([[2]]);
    expect(cluster.rows(1, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  test('an older build or another engine does not', () => {
    const cluster = new Switching([sqlite], { size: 1 });
    for (const configured of [earlier, sqljs]) {
      cluster.restart(1, [configured, sqlite]);
      cluster.mark();
    }
    cluster.expectMarks(sqlite, sqlite);
  });

  test('opens the checkpoint of a sole member without the old build', async () => {
    const cluster = new Switching([earlier], { size: 1 });
    cluster.mark();
    expect(cluster.refusedStart(1, [sqlite])).toMatchObject({ code: 'ENGINE_MISMATCH' });
    cluster.restart(1, [earlier]);
    await drive(cluster.world, cluster.db.snapshot());
    expect(cluster.refusedStart(1, [sqljs])).toMatchObject({ code: 'ENGINE_MISMATCH' });

    cluster.engines[1] = [sqlite];
    cluster.member(1).process.kill();
    cluster.member(1).process.restart();
    cluster.execute(1, `INSERT INTO t VALUES (${MARK})`);
    // The switch is still in the log.
    cluster.restart(1, [sqlite]);
    cluster.expectMarks(earlier, sqlite);
  });

  test('leaves the hello readable for earlier releases, with the engine that they compare', () => {
    const cluster = new Switching([earlier]);
    const single = ownHello(cluster.parts(1));
    expect(single.engines).toBeUndefined();
    cluster.restart(1, [sqlite, earlier]);
    const hello = ownHello(cluster.parts(1));
    expect(decodeHello(encodeHello(hello))).toMatchObject({
      engine: engineOf(earlier),
      engines: [engineOf(sqlite), engineOf(earlier)],
    });
    // The sync time comes after the engines.
    const earlierFields = { ...hello, diskMs: undefined };
    const plain = encodeHello({ ...earlierFields, engines: undefined });
    expect(encodeHello(earlierFields).subarray(0, plain.length)).toEqual(plain);
  });
});

describe('a member', () => {
  test('replays each entry on the engine that wrote it, and does not start without one of them', async () => {
    const cluster = new Switching([sqljs, sqlite]);
    cluster.mark();
    await cluster.switchTo('sqlite');
    cluster.mark();
    cluster.converge();
    const id = cluster.follower;
    expect(cluster.parts(id).replica.raft.firstIndex).toBe(1);
    for (const only of [sqlite, sqljs])
      expect(cluster.refusedStart(id, [only])).toMatchObject({ code: 'ENGINE_MISMATCH' });
    cluster.restart(id, [sqlite, sqljs]);
    cluster.expectMarks(sqljs, sqlite);
  });

  test.each([
    ['the log', 0],
    ['a snapshot', 5000],
  ])(
    'that gets the switch by %s and lacks the engine stops, and loses nothing',
    async (_, awayMs) => {
      const cluster = new Switching([sqljs, sqlite]);
      cluster.mark();
      cluster.converge();
      const id = cluster.follower;
      const leader = cluster.embedded(cluster.elect().id);
      cluster.member(id).process.pause();
      await drive(cluster.world, leader.cluster.switchEngine('sqlite'));
      cluster.member(id).process.kill();
      cluster.world.run(awayMs);
      cluster.restart(id, [sqljs]);
      cluster.mark();
      cluster.until(() => cluster.parts(id).failure !== null, 5000, 'the member does not stop');
      expect(cluster.parts(id).failure).toMatchObject({ code: 'ENGINE_MISMATCH' });
      cluster.restart(id, [sqljs, sqlite]);
      cluster.expectMarks(sqljs, sqlite);
    },
  );

  test.each([
    ['before a switch', false, [sqlite, sqljs]],
    ['right after a switch, with both engines', true, [sqlite, sqljs]],
    ['right after a switch, with only the new engine', true, [sqlite]],
  ])('joins %s', async (_, isSwitched, engines) => {
    const cluster = new Switching([sqljs, sqlite], { configured: { 4: [1, 2, 3, 4] } });
    cluster.mark();
    if (isSwitched) await cluster.switchTo('sqlite');
    cluster.mark();
    cluster.engines[4] = engines;
    cluster.start(4);
    cluster.until(() => cluster.opened(4).service.readiness().ok, 20_000, 'it does not join');
    cluster.restart(4, engines);
    cluster.expectMarks(sqljs, isSwitched ? sqlite : sqljs);
  });

  test('cannot join without the engine in force', async () => {
    const cluster = new Switching([sqljs, sqlite], { configured: { 4: [1, 2, 3, 4] } });
    await cluster.switchTo('sqlite');
    cluster.converge();
    cluster.engines[4] = [sqljs];
    cluster.start(4);
    cluster.world.run(10_000);
    expect(cluster.status(1).members).toHaveLength(3);
    expect(cluster.status(4).waiting).toContain('ENGINE_MISMATCH');
  });
});

describe('an observer', () => {
  const marks = (observer: VirtualObserver) => observer.rows('SELECT mark FROM t').flat();

  test('with both engines follows the log across a switch', async () => {
    const cluster = new Switching([sqljs, sqlite]);
    const observer = new VirtualObserver(cluster, { engines: [sqljs, sqlite] });
    cluster.mark();
    observer.converge();
    await cluster.switchTo('sqlite');
    cluster.mark();
    observer.converge();
    expect(observer.service.observing().counters).toMatchObject({ snapshots: 0, repairs: 0 });
    expect(observer.rows(`SELECT ${MARK}`)).toEqual([[MARKS.get(sqlite)]]);
  });

  test('that is new never replays the start of the log on another engine', async () => {
    const cluster = new Switching([sqljs, sqlite]);
    cluster.mark();
    const observer = new VirtualObserver(cluster, { engines: [sqlite, sqljs] });
    observer.converge();
    expect(observer.service.observing().counters).toMatchObject({ snapshots: 1, repairs: 0 });
    expect(marks(observer)).toEqual([MARKS.get(sqljs)]);
  });

  test('without the new engine keeps its data, and catches up once it has only that engine', async () => {
    const cluster = new Switching([sqljs, sqlite]);
    const options = { engines: [sqljs], checkpointMs: 100 };
    const observer = new VirtualObserver(cluster, options);
    cluster.mark();
    observer.converge();
    cluster.world.run(1000);
    await cluster.switchTo('sqlite');
    cluster.mark();
    const isRefused = () => observer.service.observing().waiting.includes(engineOf(sqlite));
    cluster.until(isRefused, 20_000, 'the observer does not report the engine');
    expect(marks(observer)).toEqual([MARKS.get(sqljs)]);
    observer.kill();
    options.engines = [sqlite];
    observer.restart();
    observer.converge();
    expect(marks(observer)).toEqual([MARKS.get(sqljs), MARKS.get(sqlite)]);
  });

  test('with only the new engine reads its stored data, and skips the old entries by a snapshot', async () => {
    const cluster = new Switching([sqljs, sqlite]);
    const options = { engines: [sqljs], checkpointMs: 100 };
    const observer = new VirtualObserver(cluster, options);
    cluster.mark();
    observer.converge();
    cluster.world.run(1000);
    observer.kill();
    cluster.mark();
    await cluster.switchTo('sqlite');
    options.engines = [sqlite];
    observer.restart();
    expect(marks(observer)).toEqual([MARKS.get(sqljs)]);
    cluster.mark();
    observer.converge();
    expect(observer.service.observing().counters).toMatchObject({ snapshots: 1, repairs: 0 });
  });
});

test('transactions, streams and live queries that are open during a switch continue', async () => {
  const cluster = new Switching([sqljs, sqlite]);
  const { db } = cluster;
  cluster.execute(
    1,
    'CREATE TABLE n AS WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 3000) SELECT i FROM s',
  );
  async function run(): Promise<void> {
    const live = db.live('SELECT count(*) AS n FROM t')[Symbol.asyncIterator]();
    await live.next();
    const stream = db.stream(`SELECT ${MARK} AS mark FROM n`)[Symbol.asyncIterator]();
    await stream.next();
    const plain = await db.begin({ mode: 'immediate' });
    await plain.execute('INSERT INTO n VALUES (0)');
    await db.cluster.switchEngine('sqlite');
    await plain.execute('INSERT INTO n VALUES (-1)');
    await plain.commit();
    expect(await db.query('SELECT i FROM n WHERE i < 1')).toEqual([{ i: 0 }, { i: -1 }]);

    const rest: unknown[] = [];
    for await (const { mark } of { [Symbol.asyncIterator]: () => stream }) rest.push(mark);
    expect(rest).toEqual(Array(2999).fill(MARKS.get(sqljs)));

    const dependent = await db.begin({ mode: 'immediate' });
    expect(await dependent.query(`SELECT ${MARK} AS mark`)).toEqual([{ mark: MARKS.get(sqlite) }]);
    await dependent.execute("INSERT INTO t VALUES ('depends on the engine')");
    await db.cluster.switchEngine('sqljs');
    await expect(dependent.commit()).rejects.toMatchObject({ outcome: 'not-applied' });

    await db.execute(`INSERT INTO t VALUES (${MARK})`);
    expect((await live.next()).value).toEqual([{ n: 1 }]);
    await live.return?.();
  }
  await drive(cluster.world, run());
  cluster.expectMarks(sqljs);
});

test('a long write whose trial ran on the old engine is tried again on the new one', async () => {
  // A trial writes its pages after one second, and ends after two.
  const delays = { pick: () => 1000 } as unknown as Random;
  const engines = [earlier, sqlite];
  const cluster = new Switching(engines, { openApplyThread: virtualThreads(engines, delays) });
  const leader = cluster.elect();
  const costly = Array.from({ length: 20 }, (_, i) => `instr(zeroblob(${1e6 + i}), x'00')`);
  const write = cluster.db.execute(`INSERT INTO t SELECT ${MARK} WHERE ${costly.join(' + ')}`);
  async function switchDuringTrial(): Promise<void> {
    const { timers } = leader.process.platform;
    const pass = (ms: number) => new Promise<void>((resolve) => timers.after(ms, resolve));
    while (!cluster.parts(leader.id).replica.proposals.hasLongWrite) await pass(10);
    await pass(1500);
    await cluster.db.cluster.switchEngine(`sqlite/${CURRENT_VERSION}`);
  }
  await drive(cluster.world, Promise.all([write, switchDuringTrial()]));
  cluster.expectMarks(sqlite);
});
