/** Runs programs on the real `sqlite3` package and on `quorlite/sqlite3`, and compares what their callbacks receive. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { connectSql } from '../../../../src/client/remote/sql-client.ts';
import { createDriver } from '../../../../src/exports/sqlite3.ts';
import type { AnyClient } from '../../../../src/features/compat/adapters/connection.ts';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import { connect } from '../../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../../src/runtime/servers/running-node.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { load, NO_ADDON, realSqlite3 } from '../../../support/native-sqlite3.ts';

// biome-ignore lint/suspicious/noExplicitAny: either package
type Any = any;

/** A connection, and the record of everything that its callbacks received. */
class Run {
  readonly log: unknown[] = [];
  readonly sqlite3: Any;
  readonly name: string;
  readonly db: Any;

  constructor(sqlite3: Any, name: string) {
    this.sqlite3 = sqlite3;
    this.name = name;
    this.db = new sqlite3.Database(name);
  }

  /** A callback that records its arguments, and with `counters` also those of `this`. */
  note(label: unknown, then?: () => void, counters = false) {
    const { log } = this;
    return function (this: Any, ...args: Any[]): void {
      const [error] = args;
      if (error) log.push([label, error.code, error.errno, String(error)]);
      else log.push([label, ...args, ...(counters ? [this.lastID, this.changes] : [])]);
      then?.();
    };
  }

  /** Calls a method, and waits for its callback. */
  on(target: Any, method: string, ...args: unknown[]): Promise<void> {
    const label = typeof args[0] === 'string' ? `${method} ${args[0]}` : method;
    return new Promise((done) => target[method](...args, this.note(label, done, method === 'run')));
  }

  call(method: string, ...args: unknown[]): Promise<void> {
    return this.on(this.db, method, ...args);
  }

  /** Runs each line, as `run` or as `all`. */
  async lines(text: string): Promise<void> {
    for (const sql of text.trim().split(/\s*\n\s*/))
      await this.call(/^(SELECT|PRAGMA \w+$)|RETURNING/.test(sql) ? 'all' : 'run', sql);
  }
}

const SETUP = `PRAGMA foreign_keys = ON;
  CREATE TABLE t (id INTEGER PRIMARY KEY, a UNIQUE, b TEXT CHECK (b <> 'bad'));
  CREATE TABLE child (t NOT NULL REFERENCES t ON DELETE CASCADE);
  INSERT INTO t VALUES (1, 'one', 'x'), (2, 'two', 'y'), (3, 'three', NULL);
  INSERT INTO child VALUES (1), (2);`;
const STATE = 'SELECT *, (SELECT count(*) FROM child) AS children FROM t';
const REBUILD = `CREATE TABLE new_t (id INTEGER PRIMARY KEY, a, b, c DEFAULT 7);
  INSERT INTO new_t (id, a, b) SELECT * FROM t;
  DROP TABLE t;
  ALTER TABLE new_t RENAME TO t;`;

type Programs = Record<string, (run: Run) => Promise<unknown>>;

const WITHOUT_TRANSACTIONS: Programs = {
  async values(run) {
    const numbers = [0, -0, 1.5, 2 ** 31 - 1, 2 ** 31, -(2 ** 31) - 1, 2 ** 53, NaN, -Infinity];
    const blobs = [Buffer.from('abc'), Buffer.from('abcdef').subarray(2, 4), new Uint8Array(3)];
    const dates = [new Date(1_700_000_000_123), new Date(0), new Date(NaN)];
    const others = ['', 'é\0😀', '\ud800', true, false, null, undefined, /a+/g];
    for (const value of [...numbers, ...blobs, ...dates, ...others]) {
      await run.call('get', 'SELECT ?1 AS value, typeof(?1) AS type', value);
      await run.call('all', 'INSERT INTO t (b) VALUES (?) RETURNING b', [value]);
    }
    await run.call('get', "SELECT 9007199254740993 AS big, x'' AS empty, 1 AS a, 2 AS a, 2.0");
  },
  async 'parameter forms'(run) {
    await run.call('get', 'SELECT ? AS a, ? AS b', 1, 'two');
    await run.call('get', 'SELECT ? AS a, ? AS b', [1]);
    await run.call('get', 'SELECT ? AS a, ? AS b', { 2: 'second' });
    await run.call('get', 'SELECT $a AS a, :b AS b, @c AS c, $a AS d', { $a: 1, ':b': 2, '@c': 3 });
    await run.call('get', 'SELECT $a AS a, :a AS b, ? AS c, ?5 AS d', [1, 2, 3, 4, 5]);
    await run.call('get', 'SELECT $a AS a, ? AS b, ?5 AS c', { $a: 1, 2: 2, '?5': 5 });
    await run.call('get', 'SELECT $2 AS a, $1 AS b', ['first', 'second']);
    await run.call('get', 'SELECT $2 AS a, $1 AS b', { $1: 'one', $2: 'two' });
    await run.call('get', "SELECT $a, ':b ?' AS text /* @c */", { $a: 1 });
    await run.call('run', 'UPDATE t SET b = :b WHERE id >= :id', { ':b': 'z', ':id': 2 });
    for (const values of [[1, 2], { $b: 1 }, { a: 1 }, { $b: undefined }, [], {}, undefined])
      await run.call('get', 'SELECT $a AS a', values);
  },
  errors: (run) =>
    run.lines(`SELEC 1
      SELECT * FROM missing
      SELECT nothing FROM t
      INSERT INTO t (a) VALUES ('one')
      INSERT INTO t (id) VALUES (1)
      INSERT INTO t (id) VALUES ('text')
      INSERT INTO t (b) VALUES ('bad')
      INSERT INTO child VALUES (NULL)
      INSERT INTO child VALUES (9)
      CREATE TABLE t (a)
      SELECT abs(-9223372036854775807 - 1)
      COMMIT
      ROLLBACK
      RELEASE s
      ROLLBACK TO s`),
  counters: (run) =>
    run.lines(`INSERT INTO t (a) VALUES (4), (5)
      SELECT last_insert_rowid(), changes()
      UPDATE t SET b = 'z' WHERE id > 2
      CREATE TABLE u (a)
      WITH w AS (SELECT 9 AS n) INSERT INTO t (id) SELECT n FROM w
      INSERT INTO child VALUES (last_insert_rowid())
      INSERT OR IGNORE INTO t (id) VALUES (1)
      DELETE FROM t WHERE id = 1
      SELECT * FROM child`),
  async 'get, all, each and map'(run) {
    for (const method of ['get', 'all', 'map'])
      for (const sql of ['SELECT * FROM t', 'SELECT a, id FROM t', 'SELECT * FROM t WHERE 0'])
        await run.call(method, sql);
    for (const least of [2, 9])
      await new Promise<void>((done) =>
        run.db.each('SELECT * FROM t WHERE id >= ?', least, run.note('row'), run.note('end', done)),
      );
    run.db.each('SELECT * FROM missing', run.note('invalid'), run.note('end'));
    await run.call('wait');
    await new Promise<void>((done) =>
      run.db.each("UPDATE t SET b = 'bad'", () => {}, run.note('end', done)),
    );
  },
  async statements(run) {
    const select = run.db.prepare('SELECT id FROM t WHERE id >= ?', 2);
    for (const method of 'get get get get reset get all get'.split(' '))
      await run.on(select, method);
    await run.on(select, 'get', 1);
    await run.on(select, 'get');
    await run.on(select, 'bind', 3);
    await run.on(select, 'all');
    await run.on(select, 'bind', 1, 2);
    await run.on(select, 'finalize');
    await run.on(select, 'get');
    const insert = run.db.prepare('INSERT INTO t (b) VALUES (?)');
    const buffer = Buffer.from('a');
    insert.run(buffer).run();
    buffer.fill('b');
    await run.on(insert, 'run', 'bad');
    await run.on(insert, 'run', buffer);
    run.log.push(insert.sql, insert.constructor.name, insert instanceof run.sqlite3.Statement);
    run.log.push(insert.finalize() === run.db);
    for (const sql of ['SELEC', 'DELETE FROM missing', 'SELECT missing'])
      await run.call('prepare', sql);
  },
  async scripts(run) {
    await run.call('exec', `INSERT INTO t (a) VALUES (';'); -- ;\n INSERT INTO t (a) VALUES (5)`);
    await run.call(
      'exec',
      "DELETE FROM t WHERE id = 3; INSERT INTO t (b) VALUES ('bad'); DROP TABLE t",
    );
    await run.call('exec', '-- nothing');
    await run.call('run', 'DELETE FROM child WHERE t = ?; DELETE FROM t WHERE ?', 1);
    await run.call(
      'exec',
      `CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO child VALUES (new.id); END;
      CREATE TEMP TABLE kept AS SELECT 7 AS n; INSERT INTO t (id) SELECT n FROM kept; DROP TABLE kept;`,
    );
  },
  async 'rebuild in a script'(run) {
    await run.call(
      'exec',
      `PRAGMA foreign_keys = OFF; ${REBUILD} PRAGMA foreign_keys = ON; VACUUM`,
    );
    await run.lines(`PRAGMA foreign_keys\n${STATE}\nDELETE FROM t WHERE id = 1`);
  },
  'rebuild statement by statement': (run) =>
    run.lines(`PRAGMA foreign_keys = OFF
      PRAGMA foreign_keys
      CREATE VIEW v AS SELECT * FROM t
      PRAGMA legacy_alter_table = ON
      PRAGMA legacy_alter_table
      ${REBUILD}
      PRAGMA foreign_keys = ON
      SELECT * FROM v`),
  async 'read-only connections'(run) {
    const reader = new run.sqlite3.Database(run.name, run.sqlite3.OPEN_READONLY);
    for (const sql of ['SELECT 1', 'DELETE FROM t', 'DROP TABLE t', 'PRAGMA user_version = 1'])
      await run.on(reader, 'all', sql);
    await run.on(reader, 'close');
    await run.lines(`DELETE FROM t WHERE 0
      PRAGMA query_only = ON
      DELETE FROM t
      PRAGMA query_only
      PRAGMA query_only = OFF
      DELETE FROM t WHERE id = 3`);
  },
  async 'opening and closing'(run) {
    const { sqlite3, name, log } = run;
    const db = new sqlite3.Database(name, run.note('opened'));
    log.push(db.open, db.mode, db.filename === name, db instanceof sqlite3.Database);
    db.on('open', () => log.push(['open', db.open])).on('close', () =>
      log.push(['close', db.open]),
    );
    await run.on(db, 'wait');
    // In the package, a listener for one of these events disables the other.
    for (const event of ['trace', 'profile']) {
      const sql = new Promise((done) => db.on(event, done));
      await run.on(db, 'wait');
      await run.on(db.configure('busyTimeout', 10), 'all', 'SELECT 1');
      log.push(await sql);
    }
    db.close(run.note('close'));
    await run.on(db, 'run', 'DELETE FROM t');
    for (const method of ['run', 'exec']) await run.on(db, method, 'SELECT 1');
    await run.on(db, 'close');
    const shared = new sqlite3.cached.Database(name);
    log.push(shared === sqlite3.cached.Database(name), sqlite3.verbose() === sqlite3);
    await run.on(shared, 'close');
    const constants = Object.keys(sqlite3).filter((key) =>
      /^(?!LIMIT|VERSION|SOURCE)[A-Z_]+$/.test(key),
    );
    log.push(Object.fromEntries(constants.map((key) => [key, sqlite3[key]])));
  },
  async 'a callback overtakes exec and close'(run) {
    const { db } = run;
    const other = new run.sqlite3.Database(run.name);
    await run.on(other, 'wait');
    other.get('SELECT 1', () => other.run('DELETE FROM t WHERE id = 3'));
    await run.on(other, 'close');
    db.get('SELECT 1', () => db.run("INSERT INTO t (a) VALUES ('first')"));
    await run.call('exec', "INSERT INTO t (a) VALUES ('second')");
  },
};

const WITH_TRANSACTIONS: Programs = {
  transactions: (run) =>
    run.lines(`BEGIN
      INSERT INTO t (a) VALUES (4)
      INSERT INTO t (a) VALUES (4)
      BEGIN IMMEDIATE
      SELECT last_insert_rowid()
      SAVEPOINT s
      DELETE FROM t RETURNING id
      ROLLBACK TO s
      RELEASE missing
      END TRANSACTION;
      BEGIN EXCLUSIVE TRANSACTION
      DELETE FROM t
      ROLLBACK
      BEGIN
      COMMIT
      SAVEPOINT outer_one
      DELETE FROM t WHERE id = 1
      SAVEPOINT inner_one
      DELETE FROM t
      ROLLBACK TO inner_one
      RELEASE OUTER_ONE
      ROLLBACK
      BEGIN
      DELETE FROM t WHERE id = 2
      INSERT OR ROLLBACK INTO t (id) VALUES (3)
      ROLLBACK`),
  'deferred foreign keys': (run) =>
    run.lines(`PRAGMA defer_foreign_keys = ON
      BEGIN
      INSERT INTO child VALUES (9)
      INSERT INTO t (id) VALUES (9)
      COMMIT
      INSERT INTO child VALUES (10)`),
  async 'rebuild in a transaction'(run) {
    await run.call(
      'exec',
      `PRAGMA foreign_keys = OFF; BEGIN; ${REBUILD} PRAGMA foreign_keys = ON;`,
    );
    await run.lines('PRAGMA foreign_keys\nSELECT * FROM child');
    await run.call('exec', 'COMMIT');
  },
  async 'closing rolls back, and other connections are isolated'(run) {
    const other = new run.sqlite3.Database(run.name);
    await run.on(other, 'exec', 'BEGIN; DELETE FROM t;');
    await run.call('all', STATE);
    await run.on(other, 'close');
  },
  async serialize(run) {
    const { db } = run;
    const update = db.prepare("UPDATE t SET b = 'seen' WHERE id = ?");
    db.serialize(() => {
      db.run('BEGIN');
      const insert = db.prepare('INSERT INTO t (a) VALUES (?)');
      for (let i = 0; i < 5; i++) insert.run(i, run.note(i, undefined, true));
      insert.finalize();
      db.all('SELECT id FROM t', (_: unknown, rows: Any[]) => {
        for (const { id } of rows) update.run(id);
        db.get('SELECT count(*) FROM t', run.note('after the rollback'));
      });
      db.all('SELECT DISTINCT b FROM t', run.note('updated'));
      db.run('ROLLBACK');
    });
    await run.call('wait');
    await run.call('wait');
    await run.on(update, 'finalize');
  },
  async 'the sqlite package'({ sqlite3, name, log }) {
    const db = await load('sqlite').open({ filename: name, driver: sqlite3.Database });
    await db.migrate({ migrations: [{ id: 1, name: 'u', up: 'CREATE TABLE u (a)', down: '' }] });
    const insert = await db.prepare('INSERT INTO u VALUES (?)');
    log.push((await insert.run(5)).lastID, await db.all('SELECT * FROM u'));
    await insert.finalize();
    log.push(await db.each('SELECT * FROM t', () => {}));
    await db.close();
  },
  async 'random statements'(run) {
    const id = fc.integer({ min: 1, max: 6 });
    const statement = fc.oneof(
      fc.constantFrom('BEGIN', 'COMMIT', 'ROLLBACK', 'SAVEPOINT a', 'SAVEPOINT b', STATE),
      fc.constantFrom('RELEASE a', 'RELEASE b', 'ROLLBACK TO a', 'ROLLBACK TO b'),
      id.map((n) => `INSERT INTO t (id) VALUES (${n})`),
      id.map((n) => `INSERT OR ROLLBACK INTO t (id) VALUES (${n})`),
      id.map((n) => `DELETE FROM t WHERE id = ${n}`),
    );
    const statements = await fc.sample(statement, { seed: 1, numRuns: 300 });
    await run.lines([...statements, 'COMMIT'].join('\n'));
  },
};

/** What a connection over a client does differently, or not at all. */
const WITH_FILE_NAMES: Programs = {
  async defaults(run) {
    const db = new run.sqlite3.Database(run.name);
    for (const sql of [
      'PRAGMA foreign_keys',
      'PRAGMA busy_timeout',
      'PRAGMA recursive_triggers',
      'INSERT OR REPLACE INTO t (id, a) VALUES (1, "replaced")',
      'INSERT INTO child VALUES (99)',
      'CREATE TABLE u (a CHECK (a <> "bad"))',
      'SELECT name FROM sqlite_master WHERE sql LIKE "%CHECK%"',
    ])
      await run.on(db, 'all', sql);
    await run.on(db, 'get', 'SELECT ? AS object, ? AS array', [{ a: 1 }, [1]]);
    await run.on(db, 'close');
  },
  'state of the connection': (run) =>
    run.lines(`CREATE TEMP TABLE kept AS SELECT 7 AS n
      INSERT INTO t (id) SELECT n FROM kept
      SELECT * FROM kept
      BEGIN
      VACUUM
      ROLLBACK
      PRAGMA writable_schema = ON
      UPDATE sqlite_master SET sql = replace(sql, 'NOT NULL', '') WHERE name = 'child'
      PRAGMA writable_schema = RESET
      INSERT INTO child VALUES (NULL)`),
  async 'modes and URIs'(run) {
    const { sqlite3, name } = run;
    const {
      OPEN_READONLY: read,
      OPEN_READWRITE: write,
      OPEN_CREATE: create,
      OPEN_URI: uri,
    } = sqlite3;
    for (const [file, mode] of [
      [`${name}.missing.db`, read],
      [`${name}.missing.db`, write],
      [`${name}.missing/file`, write | create],
      [name, create],
      [name, read | write],
      [`file:${name}?mode=ro`, write | create | uri],
      [`file:${name}?mode=rwc`, read | uri],
      [`file:${name}?mode=other`, write | uri],
      [`file:${name}?mode=memory`, write | create | uri],
      ['file:scratch?vfs=memdb', write | create | uri],
      [':memory:', write | create],
      ['', write | create],
      [`${name}.other.db`, write | create],
      [`file:${name}`, write | uri],
    ]) {
      let db: Any;
      await new Promise<void>(
        (done) => (db = new sqlite3.Database(file, mode, run.note(mode, done))),
      );
      if (!db.open) continue;
      await run.on(db, 'run', 'DELETE FROM child');
      await run.on(db, 'close');
    }
  },
  async 'a shared memory database'(run) {
    const { Database, OPEN_READWRITE, OPEN_CREATE, OPEN_URI, OPEN_SHAREDCACHE } = run.sqlite3;
    const mode = OPEN_READWRITE | OPEN_CREATE | OPEN_URI;
    const one = new Database('file:pool?mode=memory&cache=shared', mode);
    const other = new Database('file:pool?mode=memory', mode | OPEN_SHAREDCACHE);
    await run.on(one, 'exec', 'CREATE TABLE f (v)');
    await run.on(other, 'exec', "INSERT INTO f VALUES ('shared')");
    await run.on(other, 'close');
    await run.on(one, 'all', 'SELECT v FROM f');
    await run.on(one, 'close');
  },
  async 'configure, trace and cached'(run) {
    const { db, sqlite3, name, log } = run;
    db.configure('busyTimeout', 1234);
    db.configure('limit', sqlite3.LIMIT_VARIABLE_NUMBER, 2);
    await run.lines('PRAGMA busy_timeout\nSELECT ?, ?, ?');
    const traced = new Promise((done) => db.once('trace', done));
    await run.call('wait');
    await run.call('get', 'SELECT ?, ?', 1, "it's");
    log.push(await traced);
    const { cached } = sqlite3;
    const shared = new cached.Database(`${name}/../${basename(name)}`);
    const memories = [new cached.Database(':memory:'), new cached.Database(':memory:')];
    log.push(shared === cached.objects[name], memories[0] === memories[1]);
    for (const one of [shared, ...memories]) await run.on(one, 'close');
    log.push(
      Object.entries(sqlite3)
        .filter(([key]) => key.startsWith('LIMIT_'))
        .sort(),
    );
    const sql = 'SELECT sqlite_version() = ? AS version, sqlite_source_id() = ? AS source';
    const memory = new sqlite3.Database(':memory:');
    await run.on(memory, 'get', sql, sqlite3.VERSION, sqlite3.SOURCE_ID);
    await run.on(memory, 'close');
    const parts: number[] = sqlite3.VERSION.split('.').map(Number);
    log.push(parts.reduce((sum, part) => sum * 1000 + part) === sqlite3.VERSION_NUMBER);
  },
  async 'change events'(run) {
    const changes: unknown[] = [];
    run.db.on('change', (...args: unknown[]) => changes.push(args));
    await run.call('wait');
    await run.lines(`INSERT INTO t (id) VALUES (5000000000)
      UPDATE t SET b = 'z' WHERE id = 3
      DELETE FROM t WHERE id = 1`);
    await expect.poll(() => changes).toHaveLength(4);
    run.log.push(changes);
  },
  async backup(run) {
    const { db, name, log } = run;
    const backup = db.backup(`${name}.copy`, run.note('begun'));
    const state = (): unknown => [backup.completed, backup.failed, backup.remaining > 0];
    log.push(backup.remaining, backup.pageCount, backup.retryErrors);
    await run.on(backup, 'step', 1);
    log.push(state(), backup.pageCount - backup.remaining);
    await run.lines('BEGIN\nDELETE FROM t WHERE id = 3');
    await run.on(backup, 'step', -1);
    await run.lines('COMMIT');
    await run.on(backup, 'step', -1);
    log.push(state());
    await run.on(backup, 'finish');
    await run.on(backup, 'step', 1);
    const copy = new (realSqlite3().Database)(`${name}.copy`);
    for (const sql of [STATE, 'PRAGMA integrity_check']) await run.on(copy, 'all', sql);
    await run.on(copy, 'close');
    const error = await new Promise<Any>((done) => db.backup(`${name}.missing/copy`, done));
    writeFileSync(`${name}.text`, 'not a database '.repeat(100));
    const refused = db.backup(`${name}.text`);
    const refusal = await new Promise<Any>((done) => refused.step(-1, done));
    log.push(error.code, refusal.code, refused.failed);
  },
  async 'a chain of calls lets timers run'({ db, log }) {
    const memory = new db.constructor(':memory:');
    await new Promise((done) => memory.wait(done));
    let hasFired = false;
    setTimeout(() => (hasFired = true));
    let calls = 0;
    while (!hasFired && calls++ < 100_000)
      await new Promise((done) => memory.get('SELECT 1', done));
    log.push(hasFired);
    memory.close();
  },
  async 'interrupt ends a query between rows'(run) {
    const endless = 'WITH w(n) AS (SELECT 1 UNION ALL SELECT n FROM w) SELECT * FROM w';
    const timer = setInterval(() => run.db.interrupt(), 20);
    await run.call('all', endless);
    clearInterval(timer);
  },
};

const PROGRAMS: Programs = { ...WITHOUT_TRANSACTIONS, ...WITH_TRANSACTIONS, ...WITH_FILE_NAMES };

describe.skipIf(NO_ADDON)(`the sqlite3 package ${NO_ADDON}`, () => {
  const clients: Record<string, AnyClient> = {};
  const expected = new Map<string, unknown[]>();
  let node: RunningNode;
  let folder: string;
  let real: Any;
  let built: Any;

  beforeAll(async () => {
    real = realSqlite3();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-sqlite3-'));
    node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
    clients['embedded'] = node.client;
    clients['remote'] = connect(node.url);
    clients['HTTP'] = connect(node.url, { webSocket: false });
    clients['connectSql'] = connectSql(node.url);
    // The driver's thread runs only from the build.
    ensureBuilt();
    built = load('../../../../dist/node/sqlite3.js');
    vi.stubEnv('QUORLITE_URL', node.url);
    vi.stubEnv('QUORLITE_ROOT', folder);
    vi.stubEnv('QUORLITE_REPLICATED_FILES', 'cluster/*.db');
    vi.stubEnv('QUORLITE_REPLACEABLE_FILES', 'cluster/*.db');
    mkdirSync(join(folder, 'cluster'));
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await Promise.all(Object.values(clients).map((client) => client.close()));
    await node?.shutdown();
    rmSync(folder, { recursive: true, force: true });
  });

  async function logOf(sqlite3: Any, name: string, directory = '.'): Promise<unknown[]> {
    const run = new Run(sqlite3, join(folder, directory, `${name}.db`));
    await run.call('exec', SETUP);
    await PROGRAMS[name]!(run);
    await run.call('all', STATE);
    const log = [...run.log];
    await run.call('close');
    return log;
  }

  const transports = ['embedded', 'remote', 'HTTP'];
  const cases = [...transports, 'connectSql'].flatMap((kind) =>
    Object.keys({ ...WITHOUT_TRANSACTIONS, ...(kind !== 'connectSql' && WITH_TRANSACTIONS) }).map(
      (name) => [kind, name] as const,
    ),
  );
  // CI gives each program to only one of the clients that differ in their transport alone.
  const transportOf = (name: string): string =>
    transports[Object.keys(PROGRAMS).indexOf(name) % transports.length]!;
  const chosen = cases.filter(
    ([kind, name]) => kind === 'connectSql' || kind === transportOf(name),
  );
  test.each(ciOrCampaign(chosen, cases))('%s client: %s', async (kind, name) => {
    const tables = ['child', 't', 'new_t', 'u', 'migrations'];
    const drops = tables.map((table) => `DROP TABLE IF EXISTS ${table};`);
    await clients['remote']!.batch(`DROP VIEW IF EXISTS v; ${drops.join('')}`);
    if (!expected.has(name)) expected.set(name, await logOf(real, name));
    expect(await logOf(createDriver(clients[kind]!), name)).toEqual(expected.get(name));
  });

  test.each(Object.keys(PROGRAMS))('file name: %s', async (name) => {
    if (!expected.has(name)) expected.set(name, await logOf(real, name));
    expect(await logOf(built, name, 'cluster')).toEqual(expected.get(name));
  });

  // The original loses the context, so it is no reference here.
  test.each(['HTTP', 'connectSql', 'file name'])(
    '%s: callbacks run in the context of their call',
    async (kind) => {
      const sqlite3: Any = kind === 'file name' ? built : createDriver(clients[kind]!);
      const db = new sqlite3.Database(join(folder, 'cluster', 'context.db'));
      const storage = new AsyncLocalStorage<string>();
      const methods = ['get', 'exec', 'all'];
      const contexts = methods.map((method) =>
        storage.run(
          method,
          () => new Promise((done) => db[method]('SELECT 1', () => done(storage.getStore()))),
        ),
      );
      expect(await Promise.all(contexts)).toEqual(methods);
      await new Promise((done) => db.close(done));
    },
  );

  test("Sequelize's PRAGMA for a password is refused", async () => {
    const errorOf = async (sqlite3: Any, directory = '.'): Promise<unknown> => {
      const db = new sqlite3.Database(join(folder, directory, 'password.db'));
      const error = await new Promise((done) => db.run("PRAGMA KEY='a password'", done));
      await new Promise((done) => db.close(done));
      return error;
    };
    expect(await errorOf(real)).toBeNull();
    const refusal = { code: 'SQLITE_AUTH', message: expect.stringContaining('remove the key') };
    expect(await errorOf(createDriver(clients['remote']!))).toMatchObject(refusal);
    expect(await errorOf(built, 'cluster')).toMatchObject(refusal);
  });
});
