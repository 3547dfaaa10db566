/** The drop-in drivers with an encryption key. */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { inspect, markerText } from '../../../../src/features/drop-in/mirror/stamp.ts';
import type { FileStatus } from '../../../../src/features/drop-in/thread/protocol.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { runHere } from '../../../support/cli.ts';
import { replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import {
  fileCommand,
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';
import { serverRuntime } from '../../../support/runtimes.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

const SECRET = 'plain-text-canary';
const KEY = { QUORLITE_ENCRYPTION_KEY: 'ab'.repeat(32) };
const CREATE = `CREATE TABLE t (value, padding); INSERT INTO t VALUES ('${SECRET}', 0)`;
const NOT_A_DATABASE = 'file is not a database';
const BUN = serverRuntime('bun');

/** The files below a directory that have the secret. */
function leaks(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const path = join(directory, name);
    return statSync(path).isFile() && readFileSync(path).includes(SECRET);
  });
}

describe('a driver with a key', () => {
  test('leaves an encrypted file, on which a call has its usual effect or fails', async () => {
    const { env: cluster } = await startCluster();
    const cwd = scratchDirectory();
    const env = { ...cluster, ...KEY, ...replaceable('*.db'), QUORLITE_LOCAL_FILES: 'local' };
    mkdirSync(join(cwd, 'local'));
    withSqlite(join(cwd, 'a.db'), CREATE);
    const app = startApplication(cwd, env);
    await app.run(`self.db = new DatabaseSync('a.db'); insert(self.db, 1)`);
    expect(leaks(cwd)).toEqual([]);
    expect(withSqlite(join(cwd, 'a.db'))).toBe(NOT_A_DATABASE);

    for (const read of [
      `fs.readFileSync('a.db')`,
      `await fs.promises.copyFile('a.db', 'copy')`,
      `fs.cpSync('a.db', 'copy')`,
      `await pipeline(fs.createReadStream('a.db'), async (bytes) => { for await (const _ of bytes); })`,
      `await fs.openAsBlob('a.db')`,
      `fs.readSync(fs.openSync('a.db', 'r+'), Buffer.alloc(16))`,
    ])
      expect(await app.failure(read), read).toMatchObject({ code: 'EPERM' });
    expect(existsSync(join(cwd, 'copy'))).toBe(false);
    expect(
      await app.run(`const before = fs.statSync('a.db'), same = fs.statSync('a.db');
        await new Promise((done) => setTimeout(done, 20));
        self.db.exec('CREATE TABLE u (x)');
        const after = fs.statSync('a.db');
        return [before.size, after.size, fs.fstatSync(fs.openSync('a.db', 'a')).size,
          same.mtimeMs === before.mtimeMs, after.mtimeMs > before.mtimeMs]`),
    ).toEqual([2 * 4096, 3 * 4096, 3 * 4096, true, true]);

    await app.run(`self.db.exec("VACUUM INTO 'local/backup'"); insert(self.db, 2)
      fs.copyFileSync('local/backup', 'a.db'); fs.rmSync('local/backup'); self.db.close()
      fs.renameSync('a.db', 'b.db'); add('c.db', 3)`);
    expect(await app.run(`return values('b.db')`)).toEqual([SECRET, 1]);
    await app.run(`const from = new DatabaseSync('b.db');
      await process.getBuiltinModule('node:sqlite').backup(from, 'c.db'); from.close()`);
    expect(await app.run(`return values('c.db')`)).toEqual([SECRET, 1]);
    expect(leaks(cwd)).toEqual([]);

    await app.run(`fs.renameSync('b.db', 'local/b.db'); fs.rmSync('c.db')`);
    expect(withSqlite(join(cwd, 'local/b.db'))).toEqual([SECRET, 1]);
    expect(await app.run(`return fs.readdirSync('.')`)).toEqual(['local', 'tmp']);
  });

  test('replaces mirrors, reports the other copies, and decrypts only on request', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    const withKey = { ...env, ...KEY };
    withSqlite(join(cwd, 'a.db'), CREATE);
    await runOnce(cwd, env, `add('a.db', 1); add('idle.db', '${SECRET}')`);
    const [original] = leaks(cwd).filter((name) => name.includes('original'));
    const app = startApplication(cwd, withKey);
    await app.run(`add('a.db', 2)`);
    await expect.poll(() => app.stderr).toMatch(/idle\.db is not encrypted.*file fetch/);
    await expect.poll(() => app.stderr).toContain(`${original} is not encrypted`);
    await app.end();
    await fileCommand(cwd, withKey, 'fetch', 'idle.db');
    expect(leaks(cwd)).toEqual([original]);
    expect(await fileCommand<FileStatus>(cwd, withKey, 'status', 'a.db')).toMatchObject({
      file: 'encrypted',
      plainCopies: [expect.stringContaining(original!)],
    });

    await expect(runOnce(cwd, env, `values('a.db')`)).rejects.toThrow('has no encryption key');
    await expect(fileCommand(cwd, env, 'release', 'a.db')).rejects.toThrow('has no encryption key');
    copyFileSync(join(cwd, 'a.db'), join(cwd, 'copy'));
    await expect(fileCommand(cwd, env, 'release', 'copy')).rejects.toThrow('cannot be decrypted');
    expect(leaks(cwd)).toEqual([original]);
    await fileCommand(cwd, withKey, 'release', 'a.db');
    expect(withSqlite(join(cwd, 'a.db'), 'DELETE FROM t WHERE value = 1')).toEqual([SECRET, 2]);
    await runOnce(cwd, { ...env, QUORLITE_ENCRYPTION_KEY: 'none' }, `values('idle.db')`);
    expect(withSqlite(join(cwd, 'idle.db'))).toEqual([SECRET]);
  });

  test("makes another program's copy a whole backup", async () => {
    const { env: cluster, node } = await startCluster();
    const cwd = scratchDirectory();
    const env = { ...cluster, ...KEY };
    const app = startApplication(cwd, env);
    await app.run(`const db = new DatabaseSync('first.db'); insert(db, '${SECRET}'); db.close();
      fs.renameSync('first.db', 'a.db'); children.execSync('cp a.db renamed && ln a.db linked');
      self.db = new DatabaseSync('a.db'); insert(self.db, 1); children.execSync('cp a.db one && cp a.db b.db');
      insert(self.db, 2); self.db.close()`);
    expect(await app.run(`return values('b.db')`)).toEqual([SECRET, 1]);
    expect(await app.run(`fs.copyFileSync('renamed', 'b.db'); return values('b.db')`)).toEqual([
      SECRET,
    ]);

    // Putting a backup back must not pass without an effect.
    copyFileSync(join(cwd, 'one'), join(cwd, 'a.db'));
    expect((await app.failure(`values('a.db')`)).message).toContain('file import');
    await fileCommand(cwd, env, 'import', 'a.db');
    expect(await app.run(`return values('a.db')`)).toEqual([SECRET, 1]);
    await app.end();
    const next = { QUORLITE_ENCRYPTION_KEY: 'cd'.repeat(32) };
    await runOnce(cwd, { ...cluster, ...next }, `values('a.db')`);
    expect(leaks(cwd)).toEqual([]);

    await node.shutdown();
    await fileCommand(cwd, next, 'release', 'a.db', '--offline');
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([SECRET, 1]);
    const both = { ...next, QUORLITE_PREVIOUS_ENCRYPTION_KEYS: KEY.QUORLITE_ENCRYPTION_KEY };
    await fileCommand(cwd, both, 'release', 'linked');
    expect(withSqlite(join(cwd, 'linked'))).toEqual([SECRET]);
  });

  test('reports an unknown key, keeps the times that were set, and lists no deleted original', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    const status = () => fileCommand<FileStatus>(cwd, { ...env, ...KEY }, 'status', 'a.db');
    withSqlite(join(cwd, 'a.db'), CREATE);
    await runOnce(cwd, env, `withFile('a.db', valuesOf)`);
    const touch = `values('a.db'); fs.utimesSync('a.db', 1, 1); return fs.statSync('a.db').mtimeMs`;
    expect(await runOnce(cwd, { ...env, ...KEY }, touch)).toBe(1000);
    rmSync((await status()).kept!);
    expect(await status()).toMatchObject({ kept: null, plainCopies: [] });

    const app = startApplication(cwd, { ...env, QUORLITE_ENCRYPTION_KEY: 'cd'.repeat(32) });
    expect(await app.run(`return values('a.db')`)).toEqual([SECRET]);
    await app.end();
    expect(app.stderr).toContain('check QUORLITE_ENCRYPTION_KEY');
  });

  test('removes what crashes have left, unless the cluster lacks it', async () => {
    const { env: cluster } = await startCluster();
    const cwd = scratchDirectory();
    const env = { ...cluster, ...KEY };
    const names = ['before.db', 'during.db', 'other.db'];
    const at = (name: string) => join(cwd, name);
    withSqlite(at('before.db'), CREATE);
    const original = readFileSync(at('before.db'));
    for (const name of names) writeFileSync(at(name), original);
    const crashing = startApplication(cwd, env);
    await crashing.run(`${JSON.stringify(names)}.forEach((name) => withFile(name, valuesOf)); add('a.db', 1);
      fs.writeSync(fs.openSync('a.db', 'w'), '${SECRET}')`);
    await crashing.kill();
    // The states before and while an import replaces its file.
    const { stamp } = inspect(at('during.db'));
    const marker = markerText({ ...stamp!, index: 0 }, 'during.db', true);
    for (const name of names) writeFileSync(at(name), original);
    writeFileSync(at('during.db'), marker, { flag: 'r+' });
    writeFileSync(at('during.db-wal'), SECRET);
    withSqlite(at('other.db'), 'INSERT INTO t VALUES (1, 0)');
    expect(leaks(cwd)).toHaveLength(5);

    const app = startApplication(cwd, env);
    expect(await app.run(`return values('a.db')`)).toEqual([1]);
    await expect.poll(() => app.stderr).toContain('other.db is not encrypted');
    await app.end();
    expect(leaks(cwd)).toEqual(['other.db']);
  });

  test('encrypts its data directory, which only processes with that key can share', async () => {
    const cwd = scratchDirectory();
    const owner = startApplication(cwd, KEY);
    await owner.run(`self.db = new DatabaseSync('a.db'); insert(self.db, '${SECRET}')`);
    expect(await runOnce(cwd, KEY, `return values('a.db')`)).toEqual([SECRET]);
    const wrong = { QUORLITE_ENCRYPTION_KEY: 'cd'.repeat(32), QUORLITE_TIMEOUT_MS: '300' };
    await expect(runOnce(cwd, wrong, `values('a.db')`)).rejects.toThrow('this process lacks');
    await owner.kill();
    expect(leaks(cwd)).toEqual([]);
    await expect(runOnce(cwd, {}, `values('a.db')`)).rejects.toThrow('no key is set');
    await fileCommand(cwd, KEY, 'release', 'a.db');
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([SECRET]);
  });

  test('changes its key only at a start of the application, and finishes before the exit', async () => {
    const cwd = scratchDirectory();
    const read = `return values('a.db')`;
    const status = (env: typeof KEY) => fileCommand(cwd, env, 'status', 'a.db');
    await runOnce(cwd, {}, `add('a.db', '${SECRET}')`);
    await expect(status(KEY)).rejects.toThrow('which no command changes');
    const words = ['export', join(cwd, 'out.db'), '--data-dir', join(cwd, '.quorlite')];
    const exported = await runHere([...words, '--encryption-key', KEY.QUORLITE_ENCRYPTION_KEY]);
    expect(exported.stderr).toContain('which no command changes');
    expect(await runOnce(cwd, {}, read)).toEqual([SECRET]);
    expect(leaks(cwd)).not.toEqual([]);

    expect(await runOnce(cwd, KEY, read)).toEqual([SECRET]);
    expect(leaks(cwd)).toEqual([]);
    const off = {
      QUORLITE_ENCRYPTION_KEY: 'none',
      QUORLITE_PREVIOUS_ENCRYPTION_KEYS: KEY.QUORLITE_ENCRYPTION_KEY,
    };
    await expect(status(off)).rejects.toThrow('which no command changes');
    expect(await runOnce(cwd, off, read)).toEqual([SECRET]);
    expect(await runOnce(cwd, {}, read)).toEqual([SECRET]);
  });

  test.skipIf(BUN.missing)('does not let Bun send the marker as the file', async () => {
    const { env } = await startCluster();
    const app = startApplication(scratchDirectory(), { ...env, ...KEY }, BUN);
    await app.run(`add('a.db', 1)`);
    for (const read of ['file.text()', 'file.bytes()', 'new Response(file).text()'])
      await app.failure(`const file = Bun.file('a.db'); await ${read}`);
    expect(
      await app.run(`const file = Bun.file('a.db'), found = [file.size, await file.exists()];
        await file.delete();
        return [...found, fs.existsSync('a.db')]`),
    ).toEqual([2 * 4096, true, false]);
  });
});
