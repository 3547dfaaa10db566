/** The drivers' worker thread with a single embedded node: the link, snapshots, and a shared data directory. */
import { chownSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { DriverProcess, scratchDirectory } from '../../../support/driver-process.ts';
import { CAN_CHANGE_OWNERS, notOwnedByServer, SERVER } from '../../../support/file-owners.ts';
import { eventually, ProcessCluster } from '../../../support/process-cluster.ts';
import { SERVER_RUNTIMES } from '../../../support/runtimes.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

for (const { name, missing, command } of SERVER_RUNTIMES) {
  test.skipIf(missing)(
    `${name}: blocking and asynchronous calls overlap, and the process ends ${missing}`,
    async () => {
      const cwd = scratchDirectory();
      const app = new DriverProcess({ cwd, command, env: { QUORLITE_LOG: 'info' } });
      const values = await app.run(`
      const file = (self.file = open('app.db'));
      const other = await runAsync(openClusterFile('other.db', { create: true, readOnly: false }));
      const pending = runAsync(incrementing(other));
      const blocked = [increment(file), increment(file)];
      return [...blocked, valueIn(await pending), file === open('./tmp/../app.db')]`);
      expect(values).toEqual([1, 2, 1, true]);
      // The apply thread and the log work while the application's thread is blocked.
      await app.run(`write(self.file, \`CREATE TABLE t AS WITH RECURSIVE n(i) AS
      (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT max(i) FROM n\`)`);
      const guest = new DriverProcess({ cwd, command });
      expect(await guest.run(`return increment(open('app.db'))`)).toBe(3);
      expect(await guest.end()).toBe(0);
      await app.run(`process.on('exit', () => console.error('last value', increment(self.file)))`);
      expect(await app.end()).toBe(0);
      expect(app.stderr).toMatch(/node starts.*last value 4/s);
      expect(readdirSync(join(cwd, 'tmp')).filter((one) => one.startsWith('quorlite'))).toEqual([]);
    },
  );
}

test('a snapshot keeps its pages, and the cache follows every kind of change', async () => {
  const app = new DriverProcess({ cwd: scratchDirectory() });
  const { held, cached, cold } = await app.run<{ [kind: string]: string[] }>(`
    const file = open('app.db');
    const snapshots = [];
    const cached = [];
    for (const sql of [
      'CREATE TABLE t (id INTEGER PRIMARY KEY, v)',
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) INSERT INTO t SELECT i, randomblob(1500) FROM n',
      'UPDATE t SET v = 1 WHERE id = 450',
      'UPDATE t SET v = randomblob(1500) WHERE id % 7 = 0',
      'DELETE FROM t WHERE id > 300',
      'VACUUM',
      'INSERT INTO t (v) VALUES (zeroblob(900000))',
    ]) {
      if (sql === 'VACUUM') block(file.maintain(sql));
      else write(file, sql);
      snapshots.push(file.latest);
      file.latest.retain();
      cached.push(imageOf(file.latest));
    }
    // Only the newest snapshot fills the cache, so the changed pages of the others come from the worker.
    const held = snapshots.map(imageOf);
    file.close();
    return { held, cached, cold: [imageOf(open('app.db').latest)] }`);
  expect(held).toEqual(cached);
  expect(new Set(cached).size).toBe(7);
  expect(cold).toEqual(cached!.slice(-1));
});

test('small commits clone no message, and responses keep their order when many overlap', async () => {
  const app = new DriverProcess({ cwd: scratchDirectory() });
  const result = await app.run(`
    const file = open('app.db');
    const { prototype } = process.getBuiltinModule('node:worker_threads').Worker;
    const { postMessage } = prototype;
    const commits = [];
    prototype.postMessage = function (message, transfer) {
      if ((message.request?.op ?? 'commit') === 'commit') commits.push(typeof message);
      postMessage.call(this, message, transfer);
    };
    increment(file);
    increment(file);
    prototype.postMessage = postMessage;
    const values = [];
    for (let round = 0; round < 5; round++) {
      const pending = [1, 2, 3].map(() => runAsync(file.refresh()));
      increment(file);
      await Promise.all(pending);
      values.push(valueIn(file.latest));
    }
    return { kinds: [...new Set(commits)], values }`);
  expect(result).toEqual({ kinds: ['number'], values: [3, 4, 5, 6, 7] });
});

test('an unchanged database keeps its snapshot, and a stale commit conflicts', async () => {
  const app = new DriverProcess({ cwd: scratchDirectory() });
  const facts = await app.run(`
    const file = (self.file = open('app.db'));
    increment(file);
    const { latest } = file;
    const { index } = latest;
    increment(open('other.db'));
    const isSame = block(file.refresh()) === latest;
    self.stale = logOf(latest, 'PRAGMA user_version = 9');
    increment(file);
    return [isSame, latest.index > index, file.latest === latest]`);
  expect(facts).toEqual([true, true, false]);
  expect(await app.failure('block(self.file.commit(self.stale, null))')).toMatchObject({
    code: 'CONFLICT',
    outcome: 'not-applied',
  });
  // Closing a file frees its lock.
  expect(
    await app.run(
      `block(self.file.lock({ waitMs: 0 })); self.file.close(); return increment(open('app.db'))`,
    ),
  ).toBe(3);
});

test('a file is opened where SQLite would open it', async () => {
  const cwd = scratchDirectory();
  const app = new DriverProcess({ cwd });
  for (const call of [
    `'a.db', { create: false }`,
    `'a.db', { readOnly: true }`,
    `'no/a.db'`,
    `'tmp'`,
  ])
    expect(await app.failure(`open(${call})`)).toMatchObject({ code: 'NOT_FOUND' });
  await app.run(`const file = open('a.db'); increment(file); file.close()`);
  await app.end();
  rmSync(join(cwd, 'a.db'));
  const next = new DriverProcess({ cwd });
  expect(await next.run(`return read(open('a.db', { create: false, readOnly: true }))`)).toBe(1);
  expect(statSync(join(cwd, '.quorlite/driver.json')).mode & 0o077).toBe(0);
});

test('a blocked caller gets the reason why its node cannot start', async () => {
  const cwd = scratchDirectory();
  const cluster = await ProcessCluster.create(1);
  try {
    await cluster.start();
    const failures = await Promise.all(
      [
        { QUORLITE_SYNC: 'sometimes' },
        { QUORLITE_DATA_DIR: cluster.nodes[0]!.dataDir, QUORLITE_TIMEOUT_MS: '200' },
      ].map((env) => new DriverProcess({ cwd, env: env as never }).failure(`open('app.db')`)),
    );
    expect(failures).toMatchObject([
      { code: 'CONFIG_INVALID', message: expect.stringContaining('QUORLITE_SYNC') },
      { code: 'CONFIG_INVALID', message: expect.stringContaining('in use') },
    ]);
  } finally {
    await cluster.dispose();
  }
});

test('the worker loads no preloaded module, and its crash fails the blocked call', async () => {
  const cwd = scratchDirectory();
  writeFileSync(join(cwd, 'preload.cjs'), `require('fs').appendFileSync('loads', 'x')`);
  // Only this name is kept, as Yarn's resolver. It also runs in the node's own threads, which have no mailbox.
  writeFileSync(
    join(cwd, '.pnp.cjs'),
    `const { parentPort, workerData } = require('worker_threads');
    if (workerData?.mailbox) setInterval(() => {
      if (require('fs').existsSync('crash')) parentPort.removeAllListeners('message').on('message', () => {
        throw new Error('a bug');
      }), require('fs').rmSync('crash');
    }, 5)`,
  );
  const app = new DriverProcess({
    cwd,
    command: [process.execPath, '--require', './preload.cjs'],
    env: { NODE_OPTIONS: `--require ./preload.cjs -r ${join(cwd, '.pnp.cjs')}` },
  });
  await app.run(`self.file = open('app.db');
    fs.writeFileSync('crash', '');
    while (fs.existsSync('crash')) pause(5)`);
  const commit = `block(self.file.commit(logOf(self.file.latest, 'PRAGMA user_version = 1'), null))`;
  expect(await app.failure(commit)).toMatchObject({
    code: 'STORAGE_FAILED',
    message: expect.stringContaining('a bug'),
    outcome: 'unknown',
  });
  expect(await app.failure('block(self.file.refresh())')).toMatchObject({ outcome: 'not-applied' });
  expect(await app.run(`return [read(open('app.db')), fs.readFileSync('loads', 'utf8')]`)).toEqual([
    0,
    'x',
  ]);
});

test('processes and threads share a data directory, and outlive its owner', async () => {
  const cwd = scratchDirectory();
  const [first, second, third] = [1, 2, 3].map(() => new DriverProcess({ cwd })) as [
    DriverProcess,
    DriverProcess,
    DriverProcess,
  ];
  expect(await first.run(`return increment((self.file = open('app.db')))`)).toBe(1);
  expect(await first.run(`return inThread("return increment(open('app.db'))")`)).toBe(2);
  // An idle file gives up its old snapshot by itself.
  await eventually(async () => (await first.run('return valueIn(self.file.latest)')) === 2);
  const counting = [second, third].map((app) =>
    app.run<number>(`
      self.file = open('app.db');
      let count = 0;
      for (; !fs.existsSync('stop'); count++) increment(self.file);
      return count`),
  );
  await eventually(async () => (await first.run<number>('return read(self.file)')) > 30);
  await first.kill();
  writeFileSync(join(cwd, 'stop'), '');
  const [one, other] = await Promise.all(counting);
  const total = 2 + one! + other!;
  // Only the new owner reads without a message.
  const owner = await eventually(async () => {
    for (const app of [second, third])
      if (await app.run('current(self.file); return self.file.isCurrent()')) return app;
    return null;
  });
  expect(await owner.run('return increment(self.file)')).toBe(total + 1);
  expect(await owner.end()).toBe(0);
  expect(await (owner === second ? third : second).run('return increment(self.file)')).toBe(
    total + 2,
  );
});

test('an owner whose disk fails gives up the data directory, and later continues', async () => {
  const cwd = scratchDirectory();
  // The only preload that the worker keeps.
  writeFileSync(
    join(cwd, '.pnp.cjs'),
    `const fs = require('fs');
    const { writeSync } = fs;
    fs.writeSync = (...args) => {
      if (args.length < 5 || !fs.existsSync('broken')) return writeSync(...args);
      throw Object.assign(new Error('EIO: i/o error'), { code: 'EIO' });
    };
    require('module').syncBuiltinESMExports()`,
  );
  const owner = new DriverProcess({ cwd, env: { NODE_OPTIONS: `-r ${join(cwd, '.pnp.cjs')}` } });
  const guest = new DriverProcess({ cwd });
  const increment = 'return increment(self.file)';
  for (const app of [owner, guest]) await app.run(`increment((self.file = open('app.db')))`);
  writeFileSync(join(cwd, 'broken'), '');
  expect(await owner.failure(increment)).toMatchObject({
    code: 'STORAGE_FAILED',
    message: expect.stringContaining('EIO'),
  });
  rmSync(join(cwd, 'broken'));
  expect(await eventually(() => guest.run(increment).catch(() => null))).toBe(3);
  expect(await eventually(() => owner.run(increment).catch(() => null))).toBe(4);
  expect(await guest.end()).toBe(0);
  expect(await owner.run(increment)).toBe(5);
});

if (CAN_CHANGE_OWNERS) {
  test("root leaves its files to the owner of the application's directory", async () => {
    const cwd = scratchDirectory();
    chownSync(cwd, SERVER, SERVER);
    const app = new DriverProcess({ cwd });
    await app.run(`increment(open('app.db'))`);
    await app.run(`increment(open('app.db')); fs.readFileSync('app.db')`);
    expect(await app.end()).toBe(0);
    expect(notOwnedByServer(cwd)).toEqual(['tmp']);
  });
}

test('a process keeps its lock when it takes the data directory over', async () => {
  const cwd = scratchDirectory();
  const [owner, holder] = [1, 2].map(() => new DriverProcess({ cwd })) as [
    DriverProcess,
    DriverProcess,
  ];
  await owner.run(`increment(open('app.db'))`);
  await holder.run(`self.file = open('app.db');
    self.lock = block(self.file.lock({ waitMs: 0, isExclusive: true }));
    self.log = logOf(self.lock.snapshot, 'PRAGMA user_version = 10')`);
  expect(await owner.end()).toBe(0);
  // Only the owner reads without a message.
  await eventually(() => holder.run('current(self.file); return self.file.isCurrent()'));
  const rival = new DriverProcess({ cwd });
  await rival.run(`self.file = open('app.db')`);
  const counted = rival.run('return increment(self.file)');
  await holder.run('pause(300); block(self.file.commit(self.log, self.lock, false))');
  expect(await counted).toBe(11);
});

test('the garbage collector releases the lock of a connection, and the snapshot of an iterator', async () => {
  const driver = JSON.stringify(new URL('../../../../dist/node/node-sqlite.js', import.meta.url));
  const app = new DriverProcess({
    cwd: scratchDirectory(),
    command: [process.execPath, '--expose-gc'],
  });
  await app.run(`
    const { DatabaseSync } = await import(${driver});
    [self.writer, self.reader] = [1, 2].map(() => new DatabaseSync('app.db'));
    self.writer.exec('CREATE TABLE t (v); INSERT INTO t VALUES (1), (2)');
    self.rows = self.reader.prepare('SELECT v FROM t').iterate();
    self.rows.next();
    self.holder = new DatabaseSync('app.db');
    self.holder.exec('BEGIN; INSERT INTO t VALUES (100)');
    gc()`);
  expect(await app.failure(`self.writer.exec('INSERT INTO t VALUES (3)')`)).toMatchObject({
    errcode: 5,
  });
  await app.run('self.rows = self.holder = null');
  await eventually(() =>
    app.run(`gc(); self.writer.exec('INSERT INTO t VALUES (3)'); return true`).catch(() => false),
  );
  await expect
    .poll(() => app.run(`gc(); return self.reader.prepare('SELECT sum(v) AS n FROM t').get().n`))
    .toBe(6);
});
