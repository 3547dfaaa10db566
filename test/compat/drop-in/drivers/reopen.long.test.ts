/** A file that is opened again: from its saved replica, or with the result of the previous open. */
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { diskSpace } from '../../../../src/runtime/servers/system.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { scratchDirectory, type Variables } from '../../../support/driver-process.ts';
import {
  fileCommand,
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 180_000 });

const SECRET = 'plain-text-canary';
const KEY = { QUORLITE_ENCRYPTION_KEY: 'ab'.repeat(32) };
const CREATE = `CREATE TABLE t (value, padding); INSERT INTO t VALUES ('${SECRET}', 0);
  CREATE TABLE large AS SELECT randomblob(3000000) AS bytes`;
const READ = `return values('a.db')`;

/** The data files of the saved replica. A new copy of the database would have another name. */
function savedFiles(cwd: string, name: string = 'replica'): string[] {
  const directory = join(cwd, 'a.db-quorlite', name);
  if (!existsSync(join(directory, 'record'))) return [];
  return readdirSync(directory)
    .filter((one) => one !== 'record' && !one.endsWith('.part'))
    .map((one) => join(directory, one));
}

/** Imports a large file, and returns its saved data file. */
async function importLarge(cwd: string, env: Variables, name?: string): Promise<string> {
  withSqlite(join(cwd, 'a.db'), CREATE);
  const app = startApplication(cwd, env);
  await app.run(`new DatabaseSync('a.db').close()`);
  await expect.poll(() => savedFiles(cwd, name)).toHaveLength(1);
  await app.kill();
  return savedFiles(cwd, name).find((path) => statSync(path).size > 3_000_000)!;
}

function onAnotherFileSystem(): Variables {
  if ((diskSpace('/dev/shm')?.free ?? 0) < 2 ** 30) return {};
  const TMPDIR = mkdtempSync('/dev/shm/quorlite-test-');
  onTestFinished(() => rmSync(TMPDIR, { recursive: true, force: true }));
  return { TMPDIR };
}

describe('a saved replica', () => {
  test('is reused after a crash and an eviction, and ends with the release', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const base = await importLarge(cwd, env);
    const app = startApplication(cwd, env);
    await app.run(`add('a.db', 1)`);
    // Its observer has a link to it until other files evict that.
    for (let n = 0; statSync(base).nlink > 1; n++)
      await app.run(`for (const _ of [1, 2]) new DatabaseSync('${n}.db').close()`);
    await node.client.database('a.db').execute('INSERT INTO t VALUES (2, 0)');
    const read = `return valuesOf((self.db = new DatabaseSync('a.db')))`;
    expect(await app.run(read)).toEqual([SECRET, 1, 2]);
    expect(statSync(base).nlink).toBe(2);
    await app.end();
    await fileCommand(cwd, env, 'release', 'a.db');
    expect(savedFiles(cwd)).toEqual([]);
  });

  test('is encrypted, and can be removed while it is in use', async () => {
    const cluster = await startCluster();
    const cwd = scratchDirectory();
    await importLarge(cwd, cluster.env);
    const env = { ...cluster.env, ...KEY, ...onAnotherFileSystem() };
    const encrypted = (): string[] => savedFiles(cwd, 'replica-encrypted');
    const first = startApplication(cwd, env);
    await first.run(READ);
    await expect.poll(encrypted).toHaveLength(1);
    await first.end();
    expect(savedFiles(cwd)).toEqual([]);
    const saved = encrypted();
    for (const path of saved) expect(readFileSync(path).includes(SECRET)).toBe(false);

    const app = startApplication(cwd, env);
    await app.run(`self.db = new DatabaseSync('a.db')`);
    expect(encrypted()).toEqual(saved);
    for (const path of saved) rmSync(path);
    const scan = `return self.db.prepare('SELECT length(hex(bytes)) AS n FROM large').get().n`;
    expect(await app.run(scan)).toBe(6_000_000);
    await app.end();
    expect(await runOnce(cwd, env, READ)).toEqual([SECRET]);
  });

  test('never yields a changed page, and is then replaced', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    const base = await importLarge(cwd, env);
    const bytes = readFileSync(base);
    bytes.write('wrong', bytes.indexOf(SECRET));
    writeFileSync(base, bytes);
    const app = startApplication(cwd, env);
    await app.run(`self.db = new DatabaseSync('a.db')`);
    const read = 'return valuesOf(self.db)';
    expect(await app.run(read).catch(() => app.run(read))).toEqual([SECRET]);
    expect(existsSync(base)).toBe(false);
  });

  test('is not served after the cluster has lost its writes', async () => {
    const cwd = scratchDirectory();
    const disks = scratchDirectory();
    const start = (name: string) => startCluster({ storage: 'file', dataDir: join(disks, name) });
    const original = await start('original');
    await importLarge(cwd, original.env);
    await original.node.shutdown();
    for (const name of ['behind', 'diverged'])
      cpSync(join(disks, 'original'), join(disks, name), { recursive: true });
    const lost = await start('original');
    await runOnce(cwd, lost.env, `for (let n = 0; n < 5; n++) add('a.db', 'lost')`);
    const replica = join(cwd, 'a.db-quorlite/replica');
    cpSync(replica, join(disks, 'replica'), { recursive: true });

    for (const [name, writes] of Object.entries({ behind: 0, diverged: 30 })) {
      const { env, node } = await start(name);
      for (let n = 0; n < writes; n++) await node.client.counter('other').set(n);
      // The mirror would refuse that cluster by itself.
      rmSync(join(cwd, 'a.db'));
      cpSync(join(disks, 'replica'), replica, { recursive: true });
      expect(await runOnce(cwd, env, READ), name).toEqual([SECRET]);
    }
  });
});

test('a connection for each request sees every change', async () => {
  const { env, node } = await startCluster();
  const cwd = scratchDirectory();
  const app = startApplication(cwd, env);
  const readOften = (name: string) => `values('${name}'); values('${name}'); values('${name}')`;
  await app.run(`add('a.db', 1); add('b.db', 1); ${readOften('a.db')}`);
  await node.client.database('a.db').execute('UPDATE t SET value = 2');
  expect(await app.run(READ)).toEqual([2]);

  // The `stat` waits for the update of the mirror.
  await app.run(`fs.statSync('a.db'); ${readOften('a.db')}`);
  writeFileSync(join(cwd, 'a.db'), '');
  expect((await app.failure(READ)).message).toContain('a.db');

  await app.run(readOften('b.db'));
  await runOnce(scratchDirectory(), env, `fs.rmSync('b.db'); add('b.db', 3)`);
  expect(await app.run(`return values('b.db')`)).toEqual([3]);
});
