/** The server's side of pulls, in virtual time. */

import { describe, expect, test } from 'vitest';
import { importer, provideImporter } from '../../../../src/client/importer.ts';
import type { UserPreview } from '../../../../src/features/devices/sharing/node/contract.ts';
import { addDigests } from '../../../../src/features/devices/sharing/wire/pull-hashes.ts';
import {
  ownerOfScope,
  scopeOf,
} from '../../../../src/features/devices/sharing/wire/pull-scopes.ts';
import { resetsOfSchema } from '../../../../src/features/drop-in/write-summary.ts';
import { changes } from '../../../../src/state-machine/modules/changes/state.ts';
import { QuorliteError } from '../../../../src/util/error.ts';
import { ERASE } from '../../../../src/wire/modules/erasures.ts';
import { act, epochAt, upload } from '../../../support/actions.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { rowsOf } from '../../../support/entries.ts';
import { fileAfter, partsOf, SUMMARY } from '../../../support/page-commits.ts';
import { PullingDevice, SharingCluster, series } from '../../../support/pulls.ts';
import { Dice } from '../../../support/random.ts';
import { LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';
import { loadUnpatchedEngine } from '../../../support/unpatched-engine.ts';
import { drive } from '../../../support/virtual-clients.ts';
import { VirtualObserver } from '../../../support/virtual-observers.ts';

const SMALL_FEED = { op: 'settings', patch: { changeBytes: 65_536 } } as const;
const JOIN = "INSERT INTO members VALUES ('B', 'ada', 'editor')";
const TICK = "UPDATE items SET done = done + 1 WHERE id = 'a'";

/** Ada owns the list A, and Bob the list B. Both have pulled. */
function setUp(options?: ConstructorParameters<typeof SharingCluster>[1]) {
  const cluster = new SharingCluster(1, options);
  cluster.run(`INSERT INTO lists (id) VALUES ('A'), ('B');
    INSERT INTO members VALUES ('A', 'ada', 'owner'), ('B', 'bob', 'owner');
    INSERT INTO items (id, list) VALUES ('a', 'A'), ('secret', 'B')`);
  const ada = new PullingDevice(cluster, 'ada');
  const bob = new PullingDevice(cluster, 'bob');
  ada.sync();
  bob.sync();
  return { cluster, ada, bob };
}

function fill(list: string, rows: number, bytes: number): string {
  return `INSERT INTO items (id, list, text) SELECT '${list}' || n, '${list}', zeroblob(${bytes}) FROM ${series(rows)}`;
}

function restart(cluster: SharingCluster): void {
  cluster.member(1).process.crash();
  cluster.member(1).process.restart();
  cluster.elect();
}

function withCode(code: string): Error {
  return expect.objectContaining({ code });
}

describe('false claims', () => {
  test("another user's cursor and digests return none of their rows", () => {
    const { cluster, ada, bob } = setUp();
    cluster.run("UPDATE items SET id = 'secret2' WHERE list = 'B'");
    for (const subject of ['ada', 'bob'])
      for (const digests of [[], bob.digests()])
        ada.fetch(ada.begin({ cursor: { ...bob.cursor, subject }, digests }));
    expect(ada.received).not.toContain('secret');
  });

  test.each([
    ['a row', JOIN],
    ['a reset', `${JOIN}; INSERT INTO members SELECT 'A', n, '' FROM ${series(999)}`],
  ])('an index before joining by %s returns no deleted key', (_, join) => {
    const { cluster, ada, bob } = setUp();
    cluster.run(SMALL_FEED);
    cluster.run("DELETE FROM items WHERE list = 'B'");
    cluster.run(join);
    for (const digests of [[], ada.digests()])
      ada.fetch(ada.begin({ cursor: { ...bob.cursor, subject: 'ada' }, digests }));
    ada.sync();
    expect(ada.received).not.toContain('secret');
  });

  test('an index before a table was shared returns no deleted key', () => {
    const tables = { ...LISTS.tables, items: { group: 'list', columns: [] } };
    const { cluster, bob } = setUp({ definition: { ...LISTS, tables } });
    const { index } = bob.cursor;
    cluster.run('DELETE FROM items');
    cluster.share({ ...LISTS, version: 2 });
    bob.sync();
    bob.sync({ cursor: { ...bob.cursor, index } });
    expect(bob.received).not.toContain('secret');
  });

  test('a digest that covers a lost group is not compared', () => {
    const { cluster, ada } = setUp();
    cluster.run(JOIN);
    ada.sync();
    const [a, b] = ['A', 'B'].map(
      (group) => ada.digests({ scopes: [scopeOf('group', group)], tables: [2] })[0]!.digests,
    );
    cluster.run("DELETE FROM members WHERE list = 'B'");
    const guesses = [a!, [...a!, ...b!], [1]].map((digests) => {
      const span = { table: 2, first: 0, count: 2, digests: [digests.reduce(addDigests)] };
      const { runs, compare, faults } = ada.fetch(ada.begin({ digests: [span] }));
      return { runs, compare, faults };
    });
    expect(guesses[0]!.compare).toBeUndefined();
    expect(guesses).toEqual(Array(3).fill(guesses[0]));
  });

  test('overlapping or empty digests are refused', () => {
    const { ada } = setUp();
    const span = { table: 2, first: 0, count: 1, digests: [1] };
    for (const digests of [
      [span, span],
      [span, { ...span, table: 1 }],
      [{ ...span, digests: [] }],
      [{ ...span, count: 2, digests: [1, 2] }],
    ])
      expect(() => ada.fetch(ada.begin({ digests }))).toThrow(withCode('BAD_REQUEST'));
  });

  test('mutated requests and responses are served or refused', () => {
    const { cluster, ada } = setUp();
    cluster.run("UPDATE items SET id = id || '2'");
    ada.listedBytes = 0;
    const request = { digests: ada.digests(), epochs: [{ epoch: epochAt(1), sequence: 1 }] };
    const call = { ...ada.call(ada.begin(request)), waitMs: 0 };
    const response = ada.fetchPart(ada.begin(request));
    const dice = new Dice(1);
    function mutated(valid: Uint8Array): Uint8Array {
      const bytes = [...valid];
      const added = Array(dice.pick([0, 1, 1, 1, 1, 7])).fill(
        dice.pick([0, 66, 255, dice.below(256)]),
      );
      bytes.splice(dice.below(bytes.length), dice.pick([0, 1, 1, 1, 999]), ...added);
      return Uint8Array.from(bytes);
    }
    let served = 0;
    for (let trial = 0; trial < ciOrCampaign(600, 20_000); trial++) {
      try {
        const body = mutated(call.body);
        const bytes = cluster.wait<Uint8Array>((done) =>
          cluster.pulls().pull({ ...call, body }, done),
        );
        expect(Buffer.from(bytes).includes('secret')).toBe(false);
        served++;
        ada.begin().receive(mutated(response));
      } catch (error) {
        if (!(error instanceof QuorliteError)) throw error;
        expect(['BAD_REQUEST', 'NOT_SUPPORTED']).toContain(error.code);
      }
    }
    expect(served).toBeGreaterThan(50);
    expect(cluster.metric('sync_pulls_pending')).toBe(0);
  });
});

test('the schema and the definition of a device name nothing unshared', () => {
  const schema = `${LISTS_SCHEMA} CREATE TABLE secrets (id PRIMARY KEY);
    CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, /* secret */ "Secret" DEFAULT 'secret',
      a VARCHAR(9) CONSTRAINT secret CHECK (a <> secret) REFERENCES secrets ON DELETE SET DEFAULT NOT NULL DEFAULT (-1),
      b INT GENERATED ALWAYS AS (secret) STORED NOT NULL COLLATE RTRIM,
      UNIQUE (a, [secret]), CHECK (secret) UNIQUE (a) ON CONFLICT IGNORE FOREIGN KEY (b) REFERENCES secrets);
    CREATE INDEX secret1 ON t (a) WHERE secret; CREATE INDEX secret2 ON t (abs(SECRET));
    CREATE UNIQUE INDEX kept ON t (lower(a) DESC) WHERE b > 0`;
  const tables = { ...LISTS.tables, t: { everyone: true, columns: ['id', 'a', 'b'] } } as const;
  const actions = {
    add: { ...LISTS.actions.add, unfenced: ['secrets'] },
    secret1: { allow: 'self', reads: ['secrets'], run: ['SELECT * FROM secrets'] },
    secret2: { allow: 'self', run: ['SELECT 1'], online: true },
  } as const;
  const { ada } = setUp({ schema, definition: { ...LISTS, tables, actions, retired: ['secret'] } });
  expect(ada.received).not.toMatch(/secret/i);
  expect(Object.keys(ada.schema.definition.actions)).toEqual(['add']);
  expect(ada.schema.sql.slice(-2)).toEqual([
    'CREATE TABLE "t" (id INTEGER PRIMARY KEY AUTOINCREMENT, a VARCHAR(9) NOT NULL DEFAULT (-1), b INT COLLATE RTRIM, UNIQUE (a) ON CONFLICT IGNORE) ',
    'CREATE UNIQUE INDEX kept ON t (lower(a) DESC) WHERE b > 0',
  ]);
});

test('0 and -0 are the same group, and the same key', async () => {
  const schema = `CREATE TABLE members (list INT NOT NULL, user TEXT NOT NULL, role TEXT, PRIMARY KEY (user, list));
    CREATE TABLE items (id INT NOT NULL PRIMARY KEY, list INT NOT NULL);
    CREATE INDEX members_list ON members (list); CREATE INDEX items_list ON items (list);
    INSERT INTO members VALUES (0, 'ada', 'owner'), (-0.0, 'bob', 'owner')`;
  const tables = {
    members: { group: 'list', columns: ['list', 'user', 'role'] },
    items: { group: 'list', columns: ['id', 'list'] },
  };
  // An imported file can have the values that this engine stores.
  const engine = await loadUnpatchedEngine();
  const definition = { ...LISTS, tables, actions: {} };
  const cluster = new SharingCluster(1, { schema, definition, engines: { 1: [engine] } });
  expect(rowsOf(cluster.machine(), 'SELECT list FROM members ORDER BY user')).toEqual([[0], [-0]]);
  const devices = ['ada', 'bob'].map((user) => new PullingDevice(cluster, user, engine));
  for (const sql of [
    'INSERT INTO items VALUES (0, 0)',
    'INSERT INTO items VALUES (1, -0.0), (2, 0)',
    'UPDATE items SET id = -0.0 WHERE id = 0',
    'DELETE FROM items',
  ]) {
    cluster.run(sql);
    for (const device of devices) device.sync();
  }
});

test('an oversized row rejects only its own action of an upload', () => {
  const run = ['INSERT INTO items (id, list, text) VALUES (:user, :group, zeroblob(3e9))'];
  const actions = { ...LISTS.actions, grow: { allow: ['owner'], run } };
  const { cluster } = setUp({ definition: { ...LISTS, actions } });
  const [first, last] = ['x', 'y'].map((id) => act('', 'add', { group: 'A', id, text: '' }));
  const calls = [first!, act('', 'grow', { group: 'A' }), last!];
  const epoch = epochAt(cluster.machine().wall);
  cluster.run(upload('ada', calls, { epoch }).operation);
  // An upload ends after a rollback, and the device sends the rest again.
  cluster.run(upload('ada', [last!], { epoch, first: 3 }).operation);
  const ids = rowsOf(cluster.machine(), "SELECT id FROM items WHERE list = 'A' ORDER BY id");
  expect(ids.flat()).toEqual(['a', 'x', 'y']);
  expect(cluster.machine().stats()['redos']).toBeGreaterThan(0);
});

test('a device gets the progress and rejections of its own epochs', () => {
  const { cluster, ada, bob } = setUp();
  const epoch = epochAt(cluster.machine().wall);
  const [good, bad] = ['A', 'B'].map((group) => act('', 'tick', { group, id: 'a' }));
  const progress = 'SELECT sequence, rejection NOT NULL FROM uploads';
  cluster.run(upload('ada', [bad!, good!], { epoch }).operation);
  ada.sync({ epochs: [{ epoch, sequence: 0 }] });
  cluster.run(upload('ada', [good!], { epoch, first: 3 }).operation);
  ada.sync({ epochs: [{ epoch, sequence: 2 }] });
  expect(rowsOf(ada.machine, progress).join(' ')).toBe('1,1 3,0');
  expect(ada.comparisons).toEqual([]);
  bob.sync({ epochs: [epoch, 'quota', ''].map((one) => ({ epoch: one, sequence: 0 })) });
  expect(rowsOf(bob.machine, progress)).toEqual([]);
});

describe('waiting', () => {
  test('a pull ends with a change of its rows, its timeout, or the lag of its member', () => {
    const { cluster, ada, bob } = setUp({ size: 3 });
    const ended: string[] = [];
    function wait(device: PullingDevice): () => void {
      const call = device.call(device.begin({ waits: true }));
      return cluster.pulls().pull(call, (error) => ended.push(error?.code ?? device.subject));
    }
    function endedWithin(ms: number): string[] {
      cluster.world.run(ms);
      return ended.splice(0);
    }
    wait(ada);
    wait(bob);
    const cancels = Array.from({ length: 64 }, () => wait(ada));
    expect(endedWithin(1000)).toEqual(['RATE_LIMITED']);
    for (const cancel of cancels) cancel();
    cluster.run(TICK);
    expect(endedWithin(1000)).toEqual(['ada']);
    expect(endedWithin(25_000)).toEqual(['bob']);
    wait(bob);
    for (const id of [2, 3]) cluster.member(id).process.kill();
    expect(endedWithin(12_000)).toEqual(['NOT_READY']);
  });

  test('a node that has served no pull names the users to wake', () => {
    const { cluster } = setUp({ schema: `${LISTS_SCHEMA} ALTER TABLE items ADD hidden` });
    const { index } = cluster.machine().applied;
    restart(cluster);
    const woken: string[] = [];
    cluster.pulls().watch(0, (subjects) => woken.push(...(subjects ?? ['all'])), index);
    function wokenBy(sql: string): string[] {
      cluster.run(sql);
      cluster.world.run(100);
      return woken.splice(0).sort();
    }
    expect(wokenBy(TICK)).toEqual(['ada']);
    expect(wokenBy('UPDATE items SET hidden = 1; CREATE TABLE other (a)')).toEqual([]);
    expect(wokenBy("UPDATE members SET user = 'cy' WHERE list = 'B'")).toEqual(['bob', 'cy']);
    expect(wokenBy("DELETE FROM lists WHERE id = 'A'")).toEqual(['ada']);
    cluster.share({ ...LISTS, version: 2 });
    expect(wokenBy(TICK)).toEqual(['all']);
  });
});

describe('comparisons', () => {
  test('a large action concerns only its group, and large SQL all groups', () => {
    const flood = { allow: ['owner'], run: [fill('A', 20, 999)] };
    const { cluster, ada, bob } = setUp({ definition: { ...LISTS, actions: { flood } } });
    cluster.run(SMALL_FEED);
    cluster.run(act('ada', 'flood', { group: 'A' }));
    ada.sync();
    bob.sync();
    expect(ada.comparisons).toEqual([{ scopes: [scopeOf('group', 'A')], tables: [2] }]);
    expect(bob.comparisons).toEqual([]);
    cluster.run(fill('B', 20, 999));
    expect(ada.sync().runs).toEqual([]);
    bob.sync();
    expect(bob.comparisons).toHaveLength(1);
  });

  test('a member asks for the digests that another one did not need', () => {
    const { cluster, ada } = setUp({ size: 3 });
    cluster.run('ALTER TABLE items ADD hidden');
    cluster.converge();
    const { compare } = ada.fetch();
    expect(compare!.tables).toEqual([2]);
    const second = ada.fetch(ada.begin({ digests: ada.digests(compare) }), 2);
    expect(second).toMatchObject({ runs: [], compare: { tables: [0, 1] } });
    const { runs } = ada.sync({ digests: ada.digests() }, 2);
    expect(runs.filter(({ sql }) => sql.startsWith('REPLACE'))).toEqual([]);
  });

  test('a damaged replica is repaired and reported', () => {
    const { cluster, ada } = setUp();
    ada.apply({ ...ada.fetch(), runs: [{ sql: TICK, count: 1, values: new Uint8Array() }] });
    expect(ada.sync({ digests: ada.digests() }).faults).toBe(1);
    expect(cluster.metric('sync_mismatches_total')).toBe(1);
  });

  test('a cursor of another history is never continued', () => {
    const { cluster, ada } = setUp();
    cluster.run(TICK);
    const { cursor } = ada.sync();
    for (const other of [{ index: 1e9 }, { term: 99 }, { origin: 'x' }, { hash: 'x' }])
      expect(ada.sync({ cursor: { ...cursor, ...other } }).schema).toBeDefined();
    while (cluster.metric('raft_first_index') <= cursor.index + 1) {
      cluster.run(`UPDATE lists SET name = '${'x'.repeat(50_000)}' WHERE 0; ${TICK}`);
      cluster.wait((done) => cluster.elect().service.checkpoint(done));
    }
    restart(cluster);
    expect(ada.fetch(ada.begin({ cursor: { ...cursor, stamp: 1 } })).compare).toBeDefined();
    ada.sync();
    expect(ada.comparisons).toEqual([]);
  });

  test('the feed and its index are bounded, and an erasure empties them', () => {
    const { cluster, ada, bob } = setUp();
    cluster.run(fill('B', 2000, 0));
    for (let n = 0; n < 16; n++) cluster.run('UPDATE items SET done = done + 1');
    ada.sync();
    expect(cluster.metric('change_bytes')).toBeLessThanOrEqual(2 ** 20);
    expect(cluster.metric('sync_index_bytes') / 2 ** 22).toBeCloseTo(0.95, 1);
    cluster.run('DELETE FROM items');
    const segments = () => [...cluster.machine().modules!.recordsIfAny(changes)!.all()];
    const hasKey = () => segments().some(([, { bytes }]) => Buffer.from(bytes).includes('secret'));
    expect(hasKey()).toBe(true);
    cluster.run({ op: 'call', code: ERASE.code, params: [] });
    expect(hasKey()).toBe(false);
    bob.sync();
    expect(cluster.metric('sync_index_bytes')).toBe(0);
  });
});

describe('other writers', () => {
  test('transactions, long writes, imports, migrations and forks', async () => {
    const { cluster, ada } = setUp();
    const db = cluster.embedded(1);
    const done = <T>(call: Promise<T>): Promise<T> => drive(cluster.world, call);
    await done(db.transaction((tx) => tx.execute(TICK), { mode: 'concurrent' }));
    ada.sync();
    await done(
      db.execute(`${TICK} AND (SELECT count(*) FROM ${series(400_000)})`, [], { slow: true }),
    );
    expect(JSON.stringify(cluster.elect().service.log!({ limit: 5 }))).toContain('"long":true');
    ada.sync();
    expect(ada.comparisons).toEqual([]);

    const dump = `CREATE TABLE items (id TEXT NOT NULL PRIMARY KEY, list TEXT, text TEXT, done INTEGER DEFAULT 0, author TEXT);
      CREATE INDEX items_list ON items (list); INSERT INTO items VALUES ('i', 'A', '', 0, '');`;
    provideImporter(() => import('../../../../src/features/import-export/import/import.ts'));
    // Virtual time must not pass while the code loads. The loader may be that of an earlier test file.
    await importer();
    await done(db.import(new TextEncoder().encode(dump), { existing: 'replace' }));
    ada.sync();
    cluster.run('ALTER TABLE items RENAME text TO body; UPDATE items SET done = 7');
    expect(() => ada.sync()).toThrow(withCode('NOT_READY'));
    cluster.run('ALTER TABLE items RENAME body TO text');
    ada.sync();

    await done(db.databases.fork('main', 'fork'));
    cluster.database = cluster.machine().databases.find('fork')!.database.id;
    expect(cluster.machine().modules?.feedBytes).toBeFalsy();
    expect(ada.sync().schema).toBeDefined();
    cluster.run('UPDATE items SET done = 8');
    expect(ada.fetch().compare).toBeUndefined();
    ada.sync();
    await done(db.databases.delete('fork'));
    expect(() => ada.sync()).toThrow(withCode('NOT_FOUND'));
  });

  test('an observer keeps the same internal feed, which no client can read', () => {
    const cluster = new SharingCluster(1);
    const observer = new VirtualObserver(cluster, { nodes: [1] });
    observer.converge();
    new PullingDevice(cluster, 'ada').sync();
    cluster.run("INSERT INTO lists VALUES ('A', '')");
    observer.converge();
    expect(cluster.metric('change_bytes')).toBeGreaterThan(0);
    expect(() => cluster.machine().readModule('changes.read', ['0'])).toThrow(
      withCode('NOT_SUPPORTED'),
    );
  });

  test('a page commit must describe its changes', () => {
    const { cluster, ada } = setUp();
    const file = fileAfter(cluster.machine(), TICK);
    const commit = (blocks: typeof SUMMARY.changes) =>
      partsOf(cluster.machine(), file, { summary: { ...SUMMARY, changes: blocks } })[0]!(0);
    expect(() => cluster.run(commit(null))).toThrow(withCode('CONFLICT'));
    cluster.run(commit(resetsOfSchema([['items', 0, 2]], 65_536)));
    ada.sync();
  });

  test('a member that installs a snapshot during a response', () => {
    const { cluster, ada } = setUp({ size: 3 });
    const leader = cluster.elect();
    const { id, process } = cluster.members.find((one) => one !== leader)!;
    cluster.run(`${fill('B', 9, 50_000)}; ${JOIN}`);
    cluster.converge();
    const exchange = ada.begin({ digests: ada.digests() });
    expect(exchange.receive(ada.fetchPart(exchange, id))).toBeNull();
    const before = cluster.machine(id);
    process.pause();
    cluster.world.run(120_000);
    for (let n = 0; n < 4; n++) {
      cluster.run(`UPDATE lists SET name = '${'x'.repeat(300_000)}' WHERE 0; ${TICK}`);
      cluster.wait((done) => leader.service.checkpoint(done));
    }
    process.resume();
    cluster.converge();
    expect(cluster.machine(id) === before).toBe(false);
    ada.apply(ada.fetch(exchange, id));
    ada.expectExact(id);
  });
});

describe('large responses', () => {
  function setUpLarge() {
    const { cluster, ada } = setUp({ size: 3 });
    cluster.run(fill('B', 20, 50_000));
    cluster.converge();
    ada.sync();
    cluster.run(JOIN);
    cluster.converge();
    const exchange = ada.begin();
    expect(exchange.receive(ada.fetchPart(exchange))).toBeNull();
    return { cluster, ada, exchange };
  }

  test('they keep their snapshot over writes, a lost part and a second device', () => {
    const { cluster, ada, exchange } = setUpLarge();
    const { index } = cluster.machine().applied;
    cluster.run('UPDATE items SET done = 1');
    cluster.converge();
    ada.fetchPart(exchange);
    ada.fetchPart(ada.begin());
    ada.apply(ada.fetch(exchange));
    expect(ada.cursor.index).toBe(index);
    expect(rowsOf(ada.machine, 'SELECT count(*), sum(done) FROM items')).toEqual([[22, 0]]);
  });

  test.each([
    ['B20', 1],
    ['B1', 0],
  ])('after a change of %s, another member sends part %i', (id, part) => {
    const { cluster, ada, exchange } = setUpLarge();
    cluster.run(`UPDATE items SET done = 1 WHERE id = '${id}'`);
    cluster.converge();
    expect(ada.fetchPart(exchange, 2)[1]).toBe(part);
    ada.apply(ada.fetch(exchange, 2));
    ada.expectExact();
  });

  test('neither another user nor a removed member can continue one', () => {
    const { cluster, ada, exchange } = setUpLarge();
    expect(new PullingDevice(cluster, 'eve').fetchPart(exchange).length).toBeLessThan(9999);
    cluster.run("DELETE FROM members WHERE list = 'B'");
    cluster.converge();
    expect(ada.fetch(exchange).runs).toEqual([]);
  });

  test('the largest group is omitted and reported until it fits', () => {
    const { cluster, ada } = setUp();
    cluster.run({
      op: 'execute',
      sql: `INSERT INTO members SELECT 'B', n, '' FROM ${series(199_990)}`,
      slow: true,
    });
    cluster.run(JOIN);
    ada.cursor = ada.fetch(ada.begin({ digests: ada.digests() })).cursor;
    expect(ada.cursor).toMatchObject({ rows: 199_997, omitted: [] });
    cluster.run(fill('A', 4, 0));
    ada.cursor = ada.fetch().cursor;
    expect(ada.cursor.omitted.map(ownerOfScope)).toEqual(['B']);
    expect(ada.fetch().runs).toEqual([]);
    const preview = cluster.wait<UserPreview>((done) =>
      cluster.pulls().preview({ subject: 'ada', limit: 1 }, done),
    );
    expect(preview.groups).toMatchObject([
      { key: 'A', roles: ['owner'], rows: 7, omitted: false },
      { key: 'B', omitted: true },
    ]);
    expect(preview.tables[2]).toMatchObject({ count: 5, rows: [['a', 'A', null, 0, null]] });
    cluster.run("DELETE FROM items WHERE list = 'A'");
    expect(ada.fetch().cursor.omitted).toEqual([]);
  });

  test.each([
    ['maxDeviceRows', 10],
    ['maxDeviceBytes', 2000],
  ])('an omitted group arrives when %s is raised', (name, value) => {
    const limits = { [name]: value };
    const { cluster, ada } = setUp({ limits });
    ada.listedBytes = 0;
    cluster.run(`${fill('B', 20, 100)}; ${JOIN}`);
    ada.apply(ada.fetch());
    expect(ada.cursor.omitted.map(ownerOfScope)).toEqual(['B']);
    expect(ada.begin().receive(ada.fetchPart(ada.begin()))).toMatchObject({ replaced: [] });
    limits[name] = 10 * value;
    restart(cluster);
    expect(ada.sync().cursor.omitted).toEqual([]);
    expect(ada.comparisons).toEqual([]);
  });

  test('with 1,000 groups, another member and a restarted one send only the new row', () => {
    const { cluster, ada } = setUp({ size: 3 });
    cluster.run(`INSERT INTO lists (id) SELECT printf('%073d', n) FROM ${series(1000)};
      INSERT INTO members SELECT id, 'ada', '' FROM lists WHERE length(id) > 1`);
    cluster.converge();
    ada.sync();
    for (const id of [2, 1]) {
      cluster.run(`INSERT INTO items (id, list) VALUES ('new${id}', 'A')`);
      if (id === 1) restart(cluster);
      cluster.converge();
      const exchange = ada.begin();
      const part = ada.fetchPart(exchange, id);
      expect(exchange.next().length + part.length).toBeLessThan(2000);
      ada.apply(exchange.receive(part)!);
      ada.expectExact(id);
    }
  });

  test('large groups arrive in separate responses', () => {
    const { cluster } = setUp();
    cluster.run(fill('A', 17, 1_000_000));
    cluster.run(`${fill('B', 18, 1_000_000)}; ${JOIN}`);
    const ada = new PullingDevice(cluster, 'ada');
    const { cursor, hasMore } = ada.fetch();
    expect([hasMore, cursor.rows]).toEqual([true, 20]);
    expect(ada.fetch(ada.begin({ cursor }))).toMatchObject({
      hasMore: false,
      cursor: { rows: 42 },
    });
  });

  test('groups beyond the limit are listed or counted', () => {
    const { cluster } = setUp();
    cluster.run(
      `INSERT INTO lists (id) SELECT n FROM ${series(4001)}; INSERT INTO members SELECT id, 'cy', '' FROM lists;
      INSERT INTO items (id, list) SELECT id, id FROM lists WHERE id + 0 > 1900`,
    );
    const cy = new PullingDevice(cluster, 'cy');
    const { cursor, list } = cy.fetch();
    expect([cursor.scopes.length, cursor.omitted.length, cursor.unlisted]).toEqual([2000, 2000, 3]);
    // Groups that the device has are now beyond the list. Its pulls must still be able to wait.
    cluster.run({ op: 'execute', sql: "UPDATE members SET rowid = -rowid WHERE user = 'cy'" });
    const later = cy.fetch(cy.begin({ cursor, list }));
    let hasEnded = false;
    const waiting = cy.begin({ cursor: later.cursor, list: later.list, waits: true });
    cluster.pulls().pull(cy.call(waiting), () => (hasEnded = true));
    cluster.world.run(5000);
    expect(hasEnded).toBe(false);
  });
});
