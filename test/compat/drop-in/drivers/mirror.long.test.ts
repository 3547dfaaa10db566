/** The file at the application's path, as other programs and the operator see it. */

import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  cpSync,
  existsSync,
  linkSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { FileStatus } from '../../../../src/features/drop-in/thread/protocol.ts';
import { renamedMark } from '../../../../src/features/import-export/import/sqlite/file-marks.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import {
  fileCommand,
  fileOutput,
  runOnce,
  startApplication,
  startCluster,
  startOriginal,
  withSqlite,
} from '../../../support/file-application.ts';
import { eventually, freePorts } from '../../../support/process-cluster.ts';
import { NODE } from '../../../support/runtimes.ts';
import { ROOT } from '../../../support/source.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

const KEY = { QUORLITE_ENCRYPTION_KEY: 'ab12'.repeat(16) };
const CREATE = "CREATE TABLE t (value, padding); INSERT INTO t VALUES ('old', 0)";
const WRITE = "INSERT INTO t VALUES ('foreign', 0)";
const READ_ONLY = 'attempt to write a readonly database';
const NOT_A_DATABASE = 'file is not a database';
const CONTAINER = ['unshare', '-Urpf', '--mount-proc', '--kill-child'];
const canUnshare = spawnSync(CONTAINER[0]!, [...CONTAINER.slice(1), 'perl', '-e0']).status === 0;
const BOTH_COMMANDS = /file fetch .*file import /;

describe('the mirror', () => {
  test('is current and read-only for other programs, and can be released without the cluster', async () => {
    const cwd = scratchDirectory();
    const path = join(cwd, 'a.db');
    const app = startApplication(cwd, {
      QUORLITE_REPLICATED_FILES: 'a.db',
      QUORLITE_REPLACEABLE_FILES: 'a.db',
    });
    await app.run(`self.db = new DatabaseSync('a.db')`);
    expect(withSqlite(path, CREATE)).toBe(READ_ONLY);
    expect(await app.run(`return fs.statSync('a.db').size`)).toBe(0);

    // A reader that stays open sees the update in the background.
    const reader = startOriginal(cwd);
    await reader.run(`self.db = new DatabaseSync('a.db')`);
    for (const value of [1, 2]) {
      await app.run(`insert(self.db, ${value})`);
      await eventually(async () => {
        const found = await reader.run<number[]>('return valuesOf(self.db)').catch(() => []);
        return found.length === value || null;
      });
    }
    await app.run(`insert(self.db, 3); self.db.exec('PRAGMA wal_checkpoint')`);
    expect(withSqlite(path)).toEqual([1, 2, 3]);
    await app.run(`insert(self.db, 4); children.execFileSync('cp', ['a.db', 'copy'])`);
    expect(withSqlite(join(cwd, 'copy'))).toEqual([1, 2, 3, 4]);
    await app.run(`self.db.exec('DELETE FROM t WHERE value < 4; VACUUM'); self.db.close()`);
    expect(withSqlite(path)).toEqual([4]);
    expect(statSync(path).size).toBe(2 * 4096);
    await app.run(`insert(new DatabaseSync('a.db'), 5)`);
    await app.end();
    expect(withSqlite(path, WRITE)).toBe(READ_ONLY);
    expect(app.stderr).not.toMatch(/^quorlite: .*a\.db/m);

    rmSync(join(cwd, '.quorlite'), { recursive: true });
    await expect(runOnce(cwd, {}, `values('a.db')`)).rejects.toMatchObject({
      message: expect.stringMatching(/this cluster does not have.*file import .*file release /),
    });
    await fileCommand(cwd, {}, 'release', 'copy');
    await fileCommand(cwd, {}, 'release', 'a.db', '--offline');
    expect(withSqlite(path, WRITE)).toEqual([4, 5, 'foreign']);
    expect(withSqlite(join(cwd, 'copy'), WRITE)).toEqual([1, 2, 3, 4, 'foreign']);
    expect(existsSync(`${path}-quorlite`)).toBe(false);
  });

  test.for(ciOrCampaign([{}], [{}, KEY]))(
    'is not overwritten after a backup of its directory was put back, with %j',
    async (key) => {
      const env = { ...(await startCluster()).env, ...key };
      const [cwd, backup] = [scratchDirectory(), scratchDirectory()];
      const putBack = () => {
        rmSync(join(cwd, 'd'), { recursive: true });
        cpSync(backup, join(cwd, 'd'), { recursive: true, preserveTimestamps: true });
      };
      await runOnce(cwd, env, `fs.mkdirSync('d'); add('d/a.db', 1)`);
      cpSync(join(cwd, 'd'), backup, { recursive: true, preserveTimestamps: true });
      await runOnce(cwd, env, `add('d/a.db', 2)`);
      putBack();
      expect(await fileCommand(cwd, env, 'release', 'd/a.db')).toMatchObject({ isCurrent: false });
      expect(withSqlite(join(cwd, 'd/a.db'))).toEqual([1]);

      putBack();
      const app = startApplication(cwd, env);
      expect(await app.run(`return values('d/a.db')`)).toEqual([1, 2]);
      await app.end();
      const [, kept] = /older data.*kept as (\S+)\. To restore/.exec(app.stderr)!;
      copyFileSync(kept!, join(cwd, 'd/a.db'));
      await fileCommand(cwd, env, 'import', 'd/a.db');
      expect(await runOnce(cwd, env, `return values('d/a.db')`)).toEqual([1]);
    },
  );

  test.for(ciOrCampaign([{}], [{}, KEY]))(
    'does not ignore a restore by a child process, with %j',
    async (key) => {
      const env = { ...(await startCluster()).env, ...key };
      const cwd = scratchDirectory();
      withSqlite(join(cwd, 'template'), CREATE);
      const app = startApplication(cwd, env);
      await app.run(`children.execSync('mkdir d && cp template d/a.db'); withFile('d/a.db', valuesOf);
        children.execSync('cp -a d saved')`);
      for (const restore of ['cp template d/a.db', 'cp -a saved/. d', 'rm -r d; cp -a saved d']) {
        await app.run(
          `add('d/a.db', 'new'); fs.statSync('d/a.db'); children.execSync('${restore}')`,
        );
        expect((await app.failure(`values('d/a.db')`)).message, restore).toMatch(BOTH_COMMANDS);
        await fileCommand(cwd, env, 'import', 'd/a.db');
        expect(await app.run(`return values('d/a.db')`), restore).toEqual(['old']);
      }
    },
  );

  test.for(ciOrCampaign([KEY], [{}, KEY]))(
    'has its data as soon as a new machine has used its name, with %j',
    async (key) => {
      const env = { ...(await startCluster()).env, ...key };
      const cwd = scratchDirectory();
      const create = `fs.mkdirSync('d'); fs.mkdirSync('e'); for (const name of ['a.db', 'd/a.db', 'e/a.db']) add(name, 1)`;
      await runOnce(scratchDirectory(), env, create);
      const app = startApplication(cwd, env);
      for (const [name, call] of Object.entries({
        'a.db': `fs.chmodSync('a.db', 0o644)`,
        'd/a.db': `fs.globSync('d/*.db')`,
        'f/a.db': `fs.renameSync('e', 'f')`,
      })) {
        await app.run(call);
        copyFileSync(join(cwd, name), join(cwd, 'copy'));
        await fileCommand(cwd, key, 'release', 'copy');
        expect(withSqlite(join(cwd, 'copy')), call).toEqual([1]);
      }
    },
  );

  test.for(ciOrCampaign([KEY], [{}, KEY]))(
    'is kept and reported after a backup has overwritten its directory in place, with %j',
    async (key) => {
      const env = { ...(await startCluster()).env, ...key };
      const cwd = scratchDirectory();
      await runOnce(cwd, env, `fs.mkdirSync('d'); add('d/a.db', 1)`);
      expect(spawnSync('cp', ['-a', 'd', 'backup'], { cwd }).status).toBe(0);
      await runOnce(cwd, env, `add('d/a.db', 2)`);
      expect(spawnSync('cp', ['-a', 'backup/.', 'd'], { cwd }).status).toBe(0);
      const app = startApplication(cwd, env);
      expect(await app.run(`return values('d/a.db')`)).toEqual([1, 2]);
      await app.end();
      const [, kept] = /older data.*kept as (\S+)\. To restore/.exec(app.stderr)!;
      expect(readFileSync(kept!).equals(readFileSync(join(cwd, 'backup/a.db')))).toBe(true);
    },
  );

  test('follows its database to another cluster that has newer writes', async () => {
    const [source, target, cwd] = [await startCluster(), await startCluster(), scratchDirectory()];
    await runOnce(cwd, source.env, `add('a.db', 1)`);
    const move = ['databases', 'move', 'a.db', '--to', target.env.QUORLITE_URL!];
    const cli = join(ROOT, 'dist/node/quorlite.js');
    await promisify(execFile)(process.execPath, [cli, ...move, source.env.QUORLITE_URL!]);
    await target.node.client.database('a.db').execute('INSERT INTO t (value) VALUES (2)');
    expect(await runOnce(cwd, target.env, `return values('a.db')`)).toEqual([1, 2]);
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([1, 2]);
  });

  test('is released without an update only with --offline', async () => {
    const [{ env, node }, other] = [await startCluster(), await startCluster()];
    const cwd = scratchDirectory();
    await runOnce(cwd, env, `add('a.db', 1)`);
    await node.shutdown();
    const stopped = { ...env, QUORLITE_TIMEOUT_MS: '500' };
    for (const wrong of [stopped, other.env, {}])
      await expect(fileOutput(cwd, wrong, 'release', 'a.db')).rejects.toThrow(
        /was not released.*--offline/s,
      );
    await expect(fileOutput(cwd, stopped, 'release', '.')).rejects.toThrow('--offline');
    expect(withSqlite(join(cwd, 'a.db'), WRITE)).toBe(READ_ONLY);
    await fileCommand(cwd, stopped, 'release', 'a.db', '--offline');
    expect(withSqlite(join(cwd, 'a.db'), WRITE)).toEqual([1, 'foreign']);
  });

  test('is updated before its release if the application was killed', async () => {
    const cwd = scratchDirectory();
    const app = startApplication(cwd);
    await app.failure(
      `const db = new DatabaseSync('a.db'); insert(db, 1); insert(db, 2); process.kill(process.pid, 'SIGKILL')`,
    );
    expect(await fileCommand(cwd, {}, 'release', 'a.db')).toMatchObject({ isCurrent: true });
    expect(withSqlite(join(cwd, 'a.db'), WRITE)).toEqual([1, 2, 'foreign']);
  });

  test('keeps the imported file with its WAL and its mode, and accepts it again on another machine', async () => {
    const { env } = await startCluster();
    const [one, two] = [scratchDirectory(), scratchDirectory()];
    const original = startOriginal(one);
    await original.run(`self.db = new DatabaseSync('a.db'); fs.chmodSync('a.db', 0o600);
      self.db.exec('PRAGMA journal_mode = WAL'); insert(self.db, 'old')`);
    for (const name of ['a.db', 'a.db-wal']) copyFileSync(join(one, name), join(two, name));
    await expect(fileOutput(one, env, 'import', 'a.db')).rejects.toThrow('open in WAL mode');
    await original.kill();
    await runOnce(one, env, `add('a.db', 'new')`);
    expect(readdirSync(one).filter((name) => name.startsWith('a.db'))).toEqual([
      'a.db',
      'a.db-quorlite',
    ]);
    expect(statSync(join(one, 'a.db')).mode & 0o777).toBe(0o600);

    const { kept } = await fileCommand<FileStatus>(one, env, 'status', 'a.db');
    expect(withSqlite(kept!, "INSERT INTO t (value) VALUES ('late')")).toEqual(['old', 'late']);
    const app = startApplication(one, env);
    expect(await app.run(`return values('a.db')`)).toEqual(['old', 'new']);
    await app.end();
    expect(app.stderr).toContain(`${kept} has changed since it was moved aside`);

    // The imported file is not moved aside under a program either, and replaces no database.
    const other = startOriginal(two);
    await other.run(`self.db = new DatabaseSync('a.db'); valuesOf(self.db)`);
    await expect(runOnce(two, env, `return values('a.db')`)).rejects.toThrow('open in WAL mode');
    await expect(fileOutput(two, env, 'import', 'a.db')).rejects.toThrow('open in WAL mode');
    await other.kill();
    expect(await runOnce(two, env, `return values('a.db')`)).toEqual(['old', 'new']);
    expect(withSqlite(join(two, 'a.db'))).toEqual(['old', 'new']);
  });

  test('reports changes from outside, and overwrites neither side', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const path = join(cwd, 'a.db');
    await runOnce(cwd, env, `add('a.db', 1)`);
    const older = readFileSync(path);
    await runOnce(cwd, env, `add('a.db', 2)`);
    const current = readFileSync(path);
    withSqlite(join(cwd, 'other'), CREATE);
    const changes = {
      'an older copy': () => writeFileSync(path, older),
      'another database': () => copyFileSync(join(cwd, 'other'), path),
      'an edit': () => writeFileSync(path, Buffer.from(current).fill(1, 9000, 9001)),
      'a WAL': () => writeFileSync(`${path}-wal`, 'x'.repeat(100)),
    };
    const app = startApplication(cwd, env);
    for (const [what, change] of Object.entries(changes)) {
      change();
      const changed = readFileSync(path);
      for (const call of [`add('a.db', 3)`, `fs.copyFileSync('a.db', 'backup')`])
        expect((await app.failure(call)).message, what).toMatch(BOTH_COMMANDS);
      expect(readFileSync(path).equals(changed), what).toBe(true);
      const { kept } = await fileCommand<FileStatus>(cwd, env, 'fetch', 'a.db');
      expect(readFileSync(kept!).equals(changed), what).toBe(true);
      expect(withSqlite(path), what).toEqual([1, 2]);
    }

    writeFileSync(path, older);
    await fileCommand(cwd, env, 'import', 'a.db');
    expect(await node.client.database('a.db').query('SELECT value FROM t')).toEqual([{ value: 1 }]);
    await fileCommand(cwd, env, 'undo', 'a.db');
    expect(await app.run(`return values('a.db')`)).toEqual([1, 2]);

    // The running program may have removed it in a way that was not intercepted.
    rmSync(path);
    expect((await app.failure(`add('a.db', 3)`)).message).toContain('was removed outside');
    expect(await runOnce(cwd, env, `return values('a.db')`)).toEqual([1, 2]);
    await node.client.databases.delete('a.db');
    expect((await app.failure(`add('a.db', 3)`)).message).toContain('this cluster does not have');
    expect(withSqlite(path)).toEqual([1, 2]);
  });

  test('is not overwritten by a cluster that has lost writes', async () => {
    const cwd = scratchDirectory();
    await runOnce(cwd, {}, `add('a.db', 1)`);
    cpSync(join(cwd, '.quorlite'), join(cwd, 'saved'), { recursive: true });
    await runOnce(cwd, {}, `for (let i = 2; i < 20; i++) add('a.db', i)`);
    rmSync(join(cwd, '.quorlite'), { recursive: true });
    cpSync(join(cwd, 'saved'), join(cwd, '.quorlite'), { recursive: true });
    await expect(runOnce(cwd, {}, `values('a.db')`)).rejects.toMatchObject({
      message: expect.stringContaining('is ahead of the cluster'),
    });
    expect(withSqlite(join(cwd, 'a.db'))).toHaveLength(19);
  });

  test('finds its database from another directory, and a copy of it is a new database', async () => {
    const env = { ...(await startCluster()).env, ...replaceable('/**/*.db') };
    const [cwd, other] = [scratchDirectory(), scratchDirectory()];
    const path = JSON.stringify(join(cwd, 'a.db'));
    await runOnce(cwd, env, `add('a.db', 1)`);
    copyFileSync(join(cwd, 'a.db'), join(cwd, 'b.db'));
    linkSync(join(cwd, 'a.db'), join(cwd, 'linked'));
    expect(await runOnce(other, env, `add(${path}, 2); return values(${path})`)).toEqual([1, 2]);
    const both = await runOnce(cwd, env, `add('b.db', 3); return ['a.db', 'b.db'].map(values)`);
    expect(both).toEqual([
      [1, 2],
      [1, 3],
    ]);
    expect(withSqlite(join(cwd, 'linked'))).toEqual([1]);

    // A new release removes the directory of the previous one.
    const cleanUp = `values('a.db'); fs.rmSync(${path}); return values('a.db')`;
    expect(await runOnce(other, env, cleanUp)).toEqual([1, 2]);
  });

  test('opens after a crash in the middle of its rename', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    await runOnce(cwd, env, `add('a.db', 1)`);
    const [source] = await node.client.databases.list({ prefix: 'a.db' });
    await node.client.databases.fork('a.db', 'b.db');
    await renamedMark(node.client.database('b.db'), source!.id).set(1);
    renameSync(join(cwd, 'a.db'), join(cwd, 'b.db'));
    expect(await runOnce(cwd, env, `return ['a.db', 'b.db'].map(values)`)).toEqual([[1], [1]]);
  });

  test('is a placeholder until the operator opts in', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const path = join(cwd, 'a.db');
    await node.client.databases.create('a.db');
    await node.client.database('a.db').batch(CREATE);
    withSqlite(path, CREATE);
    const before = readFileSync(path);
    await runOnce(cwd, env, `add('a.db', 'new')`);
    expect(withSqlite(path, WRITE)).toBe(NOT_A_DATABASE);
    const { kept } = await fileCommand<FileStatus>(cwd, env, 'status', 'a.db');
    expect(readFileSync(kept!).equals(before)).toBe(true);

    await expect(fileCommand(cwd, env, 'release', 'a.db')).rejects.toThrow('Command failed');
    const app = startApplication(cwd, env);
    expect(await app.run(`return values('a.db')`)).toEqual(['old', 'new']);
    // A copy would lack the data, and a change would not reach it.
    for (const call of [
      `fs.copyFileSync('a.db', 'backup')`,
      `await pipeline(fs.createReadStream('a.db'), fs.createWriteStream('backup'))`,
      `fs.writeFileSync('a.db', '')`,
      `fs.renameSync('a.db', 'b.db')`,
      `fs.rmSync('a.db')`,
    ])
      expect(await app.failure(call), call).toMatchObject({
        code: 'EPERM',
        message: expect.stringContaining('file fetch'),
      });
    await app.end();

    // The database lacks the data of another program's file.
    writeFileSync(path, before);
    const { message } = await startApplication(cwd, env).failure(`return values('a.db')`);
    expect(message).toMatch(
      /changed or replaced outside the application.*file fetch.*file import/s,
    );

    await fileCommand(cwd, env, 'fetch', 'a.db');
    expect(withSqlite(path)).toEqual(['old', 'new']);
    await runOnce(cwd, env, `fs.rmSync('a.db')`);
    expect(await node.client.databases.list({ prefix: 'a.db' })).toEqual([]);
  });

  test("an import keeps another program's write to the file of a database without a mirror", async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    await node.client.databases.create('a.db');
    await node.client.database('a.db').batch(CREATE);
    expect(await runOnce(cwd, env, `return withFile('a.db', valuesOf)`)).toEqual(['old']);
    expect(withSqlite(join(cwd, 'a.db'))).toBe(NOT_A_DATABASE);
    rmSync(join(cwd, 'a.db'));
    withSqlite(join(cwd, 'a.db'), "CREATE TABLE t (value); INSERT INTO t VALUES ('outside')");
    const { message } = await startApplication(cwd, env).failure(`return values('a.db')`);
    expect(message).toContain('file import');
    await fileCommand(cwd, env, 'import', 'a.db');
    expect(await runOnce(cwd, env, `return values('a.db')`)).toEqual(['outside']);
  });

  test('a client downloads only the pages that have changed', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const fill = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
      INSERT INTO t SELECT i, randomblob(4000) FROM n`;
    await runOnce(cwd, env, `add('a.db', 0); withFile('a.db', (db) => db.exec(\`${fill}\`))`);
    await node.client.database('a.db').execute('UPDATE t SET value = -1 WHERE value = 1000');
    let received = 0;
    const proxy = createServer((client) => {
      const server = connect(Number(new URL(node.url).port), '127.0.0.1');
      server.on('data', ({ length }) => {
        received += length;
      });
      client.pipe(server).pipe(client);
      for (const socket of [client, server]) socket.on('error', () => {});
    });
    const [port] = await freePorts(1);
    await once(proxy.listen(port, '127.0.0.1'), 'listening');
    onTestFinished(() => void proxy.close());
    const proxied = { QUORLITE_URL: `http://127.0.0.1:${port}` };
    const read = `return values('a.db')[1000]`;
    expect(await runOnce(cwd, proxied, read)).toBe(-1);
    expect(received).toBeLessThan(100_000);
    expect((withSqlite(join(cwd, 'a.db')) as number[])[1000]).toBe(-1);
    expect(await runOnce(scratchDirectory(), proxied, read)).toBe(-1);
    expect(received).toBeGreaterThan(8_000_000);
  });

  test.runIf(canUnshare)('is not made beside a WAL whose user cannot be seen', async () => {
    const cwd = scratchDirectory();
    const other = startOriginal(cwd);
    await other.run(`self.db = new DatabaseSync('a.db');
      self.db.exec('PRAGMA journal_mode = WAL'); insert(self.db, 1)`);
    const command = [...CONTAINER, 'env', 'PATH=/nonexistent', process.execPath];
    const app = startApplication(cwd, {}, { ...NODE, command });
    expect((await app.failure(`values('a.db')`)).message).toMatch(/a\.db-wal exists.*Perl/s);
    await other.run('insert(self.db, 2); self.db.close()');
    expect(await app.run(`return values('a.db')`)).toEqual([1, 2]);
  });

  test.runIf(canUnshare)(
    'cannot be mounted by itself where its readers cannot be seen',
    async () => {
      const cwd = scratchDirectory();
      withSqlite(join(cwd, 'a b.db'), CREATE);
      const mount = 'mount --bind "a b.db" "a b.db" && PATH=/nonexistent exec "$@"';
      const command = [...CONTAINER, 'sh', '-c', mount, 'sh', process.execPath];
      const app = startApplication(cwd, {}, { ...NODE, command });
      expect((await app.failure(`add('a b.db', 1)`)).message).toContain('mount its directory');
      expect(withSqlite(join(cwd, 'a b.db'), WRITE)).toEqual(['old', 'foreign']);
    },
  );

  test.runIf(canUnshare).each(['with', 'without'])(
    'does not change under a reader outside its container, %s Perl',
    async (how) => {
      const cwd = scratchDirectory();
      const search = how === 'with' ? [] : ['env', 'PATH=/nonexistent'];
      const command = [...CONTAINER, ...search, process.execPath];
      const app = startApplication(cwd, {}, { ...NODE, command });
      await app.run(`self.db = new DatabaseSync('a.db');
        for (let i = 0; i < 20; i++) insert(self.db, 0); self.db.exec('PRAGMA wal_checkpoint')`);
      const { ino } = statSync(join(cwd, 'a.db'));
      await app.run(
        `self.db.exec('UPDATE t SET padding = randomblob(3000); PRAGMA wal_checkpoint')`,
      );
      expect(statSync(join(cwd, 'a.db')).ino === ino).toBe(how === 'with');
      const reader = startOriginal(cwd);
      await reader.run(`self.db = new DatabaseSync('a.db');
        self.rows = self.db.prepare('SELECT value FROM t').iterate(); self.rows.next()`);
      const update = `self.db.exec('UPDATE t SET value = 1; PRAGMA wal_checkpoint')`;
      await app.run(update);
      const rest = await reader.run('return [...self.rows].map(({ value }) => value)');
      expect(rest).toEqual(Array(19).fill(0));

      expect((await reader.failure('valuesOf(self.db)')).message).toBe(NOT_A_DATABASE);
      expect(withSqlite(join(cwd, 'a.db'))).toEqual(Array(20).fill(1));
    },
  );

  test.runIf(process.platform === 'linux')(
    'shows other programs whole commits while two processes update it',
    async () => {
      const cwd = scratchDirectory();
      const writers = [startApplication(cwd), startApplication(cwd)];
      await writers[0]!.run(
        `for (let i = 0; i < 300; i++) insert(self.db ??= new DatabaseSync('a.db'), 0)`,
      );
      await writers[0]!.run(`self.db.exec('PRAGMA wal_checkpoint')`);
      const code = `const open = () => new (require('node:sqlite').DatabaseSync)('a.db', { timeout: 60000 });
        let db = open();
        const seen = new Set();
        while (!seen.has(60)) {
          try {
            const { least, most } = db.prepare('SELECT min(value) AS least, max(value) AS most FROM t').get();
            if (least !== most) process.exit(1);
            seen.add(most);
          } catch (error) {
            if (error.message !== 'file is not a database') throw error;
            db.close();
            db = open();
          }
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3);
        }`;
      const reader = spawn(process.execPath, ['--no-warnings', '-e', code], {
        cwd,
        stdio: 'inherit',
      });
      onTestFinished(() => void reader.kill());
      const exit = once(reader, 'exit');
      const write = `const db = new DatabaseSync('a.db');
        for (let i = 0; i < 30; i++) db.exec('UPDATE t SET value = value + 1; PRAGMA wal_checkpoint')`;
      await Promise.all(writers.map((writer) => writer.run(write)));
      expect((await exit)[0]).toBe(0);
    },
  );
});
