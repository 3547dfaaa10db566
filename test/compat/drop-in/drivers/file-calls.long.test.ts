/** The application's own calls on its database files. The same program on real SQLite gives the expected results. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { FileStatus } from '../../../../src/features/drop-in/thread/protocol.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  fileCommand,
  runOnce,
  startApplication,
  startCluster,
  startOriginal,
  withSqlite,
} from '../../../support/file-application.ts';
import { eventually, freePorts } from '../../../support/process-cluster.ts';
import { SERVER_RUNTIMES, type ServerRuntime } from '../../../support/runtimes.ts';

/** A pair has the code for Node.js, and the runtime's own way. */
type Call = string | readonly [string, string];

/** Each starts with `d/a.db` = [1] and `d/b.db` = [2]. */
const CALLS: { readonly [name: string]: Call } = {
  unlink: 'fs.unlinkSync(a); add(a, 3)',
  'unlink with a callback': 'await new Promise((done) => fs.unlink(a, done))',
  'remove a directory': 'await fs.promises.rm(d, { recursive: true }); fs.mkdirSync(d); add(a, 3)',
  'remove entry by entry': `for (const name of fs.readdirSync(d)) fs.rmSync(d + '/' + name); fs.rmdirSync(d); fs.mkdirSync(d)`,
  'unlink while open': `const db = new DatabaseSync(a); db.exec('BEGIN'); insert(db, 3); fs.unlinkSync(a); add(a, 4)`,
  rename: 'fs.renameSync(a, c); add(c, 3)',
  'rename onto a database': 'await fs.promises.rename(b, a)',
  'rename there and back': `fs.renameSync(a, a + '.old'); fs.renameSync(b, a); fs.renameSync(a + '.old', b)`,
  'rename a directory': `fs.renameSync(d, d + 'x'); add(d + 'x/a.db', 3); fs.renameSync(d + 'x', d)`,
  'copy while open':
    'const db = new DatabaseSync(a); insert(db, 3); fs.copyFileSync(a, c); db.close()',
  'copy onto a database': 'await fs.promises.copyFile(b, a)',
  'copy without replacing': `try { fs.copyFileSync(b, a, fs.constants.COPYFILE_EXCL) } catch { add(a, 'failed') }`,
  'restore a directory': `fs.cpSync(d, d + 'x', { recursive: true }); add(a, 3); add(b, 3);
    await fs.promises.cp(d + 'x', d, { recursive: true })`,
  'read and write': 'fs.writeFileSync(a, await fs.promises.readFile(b))',
  'write through a handle': `const file = await fs.promises.open(a, 'w'); await file.writeFile(fs.readFileSync(b)); await file.close()`,
  streams: 'await pipeline(fs.createReadStream(b), fs.createWriteStream(a))',
  'restore from a stream after a delete': `await pipeline(fs.createReadStream(a), fs.createWriteStream(d + '.saved'));
    add(a, 3); fs.rmSync(a); await pipeline(fs.createReadStream(d + '.saved'), fs.createWriteStream(a))`,
  truncate: 'fs.truncateSync(a); add(a, 3)',
  'open without closing': `fs.openSync(a, 'w'); add(a, 3)`,
  touch: `fs.closeSync(fs.openSync(a, 'a')); fs.appendFileSync(b, '')`,
  'write during a copy': `const file = fs.openSync(a, 'r'); const { size } = fs.fstatSync(file); const db = new DatabaseSync(a);
    const bytes = Buffer.alloc(size); fs.readSync(file, bytes, 0, 4096); if (self.isMirrored) { insert(db, 3); fs.statSync(a); }
    fs.readSync(file, bytes, 4096, size - 4096); fs.closeSync(file); if (!self.isMirrored) insert(db, 3); db.close(); fs.writeFileSync(c, bytes)`,
  'paths as bytes':
    'fs.copyFileSync(Buffer.from(b), Buffer.from(c)); fs.renameSync(Buffer.from(a), Buffer.from(b)); add(a, 3)',
  'remove nested directories': `fs.mkdirSync(d + '/e/f', { recursive: true }); add(d + '/e/f/a.db', 3);
    await new Promise((done, fail) => fs.rm(d, { recursive: true }, (error) => (error ? fail(error) : done()))); fs.mkdirSync(d)`,
  'read a descriptor after a commit': `const file = fs.openSync(a, 'r'); add(a, 3); fs.statSync(a);
    fs.writeFileSync(c, fs.readFileSync(file)); fs.closeSync(file)`,
  'read a descriptor again': `const file = fs.openSync(a, 'r');
    const whole = () => { const bytes = Buffer.alloc(fs.fstatSync(file).size); fs.readSync(file, bytes, { position: 0 }); return bytes };
    whole(); for (let row = 0; row < 3; row++) add(a, 'x'.repeat(3000));
    fs.writeFileSync(c, whole()); fs.closeSync(file)`,
  'read a handle again': `const file = await fs.promises.open(a); await file.read(Buffer.alloc(100), 0, 100, 0); add(a, 3);
    const pages = Array.from({ length: (await file.stat()).size / 4096 }, (_, page) => file.read(Buffer.alloc(4096), 0, 4096, page * 4096));
    fs.writeFileSync(c, Buffer.concat((await Promise.all(pages)).map(({ buffer }) => buffer))); add(a, 4);
    fs.writeFileSync(b, await fs.promises.readFile(file)); await file.close()`,
  'stream from a handle':
    'const file = await fs.promises.open(a); add(a, 3); await pipeline(file.createReadStream(), fs.createWriteStream(c))',
  'read a descriptor of a deleted file': `const file = fs.openSync(a, 'r'); add(a, 5); fs.rmSync(a); add(a, 3);
    fs.writeFileSync(c, fs.readFileSync(file)); fs.closeSync(file)`,
  'read a descriptor of a replaced file': `const file = fs.openSync(a, 'r'); add(a, 3); fs.renameSync(b, a);
    fs.writeFileSync(c, fs.readFileSync(file)); fs.closeSync(file)`,
  'read a descriptor of a renamed file': `const file = fs.openSync(a, 'r'); fs.renameSync(a, c); add(c, 3);
    fs.writeFileSync(a, fs.readFileSync(file)); fs.closeSync(file)`,
  'pass a descriptor to a child': `const file = fs.openSync(a, 'r'); add(a, 3);
    await pipeline(children.spawn('cat', { stdio: [file, 'pipe', 'ignore'] }).stdout, fs.createWriteStream(b)); fs.closeSync(file)`,
  'close a handle during a read': `const file = await fs.promises.open(a); const [bytes] = await Promise.all([file.readFile(), file.close()]);
    fs.writeFileSync(c, bytes)`,
  'sync an overwrite': `const file = fs.openSync(a, 'w'); fs.fsyncSync(file); fs.writeSync(file, fs.readFileSync(b)); fs.fsyncSync(file); fs.closeSync(file)`,
  'remove with invalid options':
    'try { fs.rmSync(d, { recursive: true, maxRetries: -1 }); fs.mkdirSync(d); add(a, 1); add(b, 2) } catch {}',
  'keep permissions': `const mode = (path) => add(c, fs.statSync(path).mode & 0o777); fs.chmodSync(b, 0o600);
    fs.copyFileSync(b, a); mode(a); fs.writeFileSync(b, fs.readFileSync(a)); mode(b); fs.truncateSync(b); mode(b); add(b, 3); mode(b)`,
  backup: `const db = new DatabaseSync(b); await (await import('node:sqlite')).backup(db, a); db.close()`,
  'swap a directory': `fs.cpSync(d, d + 'x', { recursive: true }); add(a, 3); fs.rmSync(d, { recursive: true }); fs.renameSync(d + 'x', d)`,
  'restore an empty WAL': `fs.writeFileSync(d + '.wal', ''); fs.copyFileSync(b, a); fs.copyFileSync(d + '.wal', a + '-wal'); fs.rmSync(a + '-wal')`,
  'follow a link before a parent': `fs.mkdirSync(d + 'x/y', { recursive: true }); fs.symlinkSync(fs.realpathSync(d + 'x/y'), d + '.link');
    for (const start of [d + '.link', 'missing']) try { fs.unlinkSync(start + '/../' + a) } catch { add(b, 3) }`,
  'rename to a directory': `try { fs.renameSync(a, c + '/') } catch { add(b, 3) }`,
  'remove twice':
    'await Promise.all([a, a].map((path) => fs.promises.rm(path, { force: true }).catch((error) => add(b, error.code))))',
  'copy with times': `fs.writeFileSync(d + '.db', 'no database'); fs.utimesSync(d + '.db', 1000, 1000);
    fs.cpSync(d + '.db', d + '2.db', { preserveTimestamps: true }); add(b, fs.statSync(d + '2.db').mtimeMs)`,
  'set the time':
    'fs.utimesSync(a, 1000, 1000); fs.statSync(a); fs.renameSync(a, c); add(b, fs.statSync(c).mtimeMs)',
  'a directory that is named like a sidecar': `const [own, other] = [d + '.own', d + '.own-quorlite']; fs.mkdirSync(other); fs.writeFileSync(other + '/a', '');
    fs.writeFileSync(own, ''); add(a, fs.readdirSync('.').filter((name) => name.startsWith(own)).length);
    fs.rmSync(own); fs.rmSync(own, { recursive: true, force: true }); add(a, fs.readdirSync(other).length)`,
  'read a directory entry by entry': `const names = []; const open = () => fs.opendirSync(d, { bufferSize: 1 });
    for await (const { name } of await fs.promises.opendir(d)) names.push(name);
    const [one, two, three] = [open(), open(), open()];
    for (let entry; (entry = one.readSync()); ) names.push(entry.name);
    for (let entry; (entry = await two.read()); ) names.push(entry.name);
    for (let entry; (entry = await new Promise((done) => three.read((_, entry) => done(entry)))); ) names.push(entry.name);
    for (const dir of [one, two, three]) dir.closeSync();
    add(a, names.sort().join())`,
  'own listing': [
    'add(a, [...fs.readdirSync(d), ...fs.readdirSync(d)].sort().join())',
    `const names = []; const list = () => fs.readdirSync(d, { withFileTypes: true });
    for (const { name } of globalThis.Deno?.readDirSync(d) ?? list()) names.push(name);
    for await (const { name } of globalThis.Deno?.readDir(d) ?? list()) names.push(name);
    add(a, names.sort().join())`,
  ],
  'own delete': [
    'fs.rmSync(a)',
    'await (globalThis.Bun?.file(a).delete() ?? globalThis.Deno?.remove(a) ?? fs.rmSync(a))',
  ],
  'own copy': [
    'fs.copyFileSync(b, a)',
    'await (globalThis.Bun?.write(a, Bun.file(b)) ?? globalThis.Deno?.copyFile(b, a) ?? fs.copyFileSync(b, a))',
  ],
};

const PATHS = (d: string) =>
  `const d = '${d}', [a, b, c] = ['a', 'b', 'c'].map((name) => d + '/' + name + '.db');`;
const STATE = `return Object.fromEntries(fs.readdirSync(d).sort().map((name) => [name, withFile(d + '/' + name, valuesOf)]))`;

/** The runtimes take turns at the calls. Each also gets those for which it may have its own way. */
function shareOf(runtime: ServerRuntime): [string, Call][] {
  return Object.entries(CALLS).filter(
    ([, call], at) =>
      Array.isArray(call) || SERVER_RUNTIMES[at % SERVER_RUNTIMES.length] === runtime,
  );
}

describeFiles('calls on database files', () => {
  for (const runtime of SERVER_RUNTIMES) {
    test.skipIf(runtime.missing)(`have their usual effect on ${runtime.name}`, async () => {
      const cwd = scratchDirectory();
      const original = startOriginal(scratchDirectory());
      const app = startApplication(cwd, {}, runtime);
      await app.run('self.isMirrored = true');
      const states = new Map<string, unknown>();
      for (const [name, call] of ciOrCampaign(shareOf(runtime), Object.entries(CALLS))) {
        const paths = PATHS(name.replaceAll(' ', '-'));
        const [usual, own = usual] = [call].flat();
        const code = (call?: string) =>
          `${paths} fs.mkdirSync(d); add(a, 1); add(b, 2); { ${call} } ${STATE}`;
        const expected = await original.run(code(usual));
        expect
          .soft(await app.run(code(own)).catch(({ message }) => message), name)
          .toEqual(expected);
        states.set(paths, expected);
      }
      await app.end();
      expect(app.stderr).not.toMatch(/failed|cannot be updated|is empty/);

      // A machine without the files sees the same.
      const other = startApplication(
        scratchDirectory(),
        { QUORLITE_DATA_DIR: join(cwd, '.quorlite') },
        runtime,
      );
      for (const [paths, expected] of states)
        expect
          .soft(await other.run(`${paths} fs.mkdirSync(d, { recursive: true }); ${STATE}`), paths)
          .toEqual(expected);
    });
  }

  test('refuse a rename that would delete caches, topics, webhooks or counters', async () => {
    const { node, env } = await startCluster();
    const app = startApplication(scratchDirectory(), env);
    await app.run(`for (const name of ['a', 'b', 'plain']) add(name + '.db', 1)`);
    const databases = await node.client.databases.list();
    const [a, b] = ['a.db', 'b.db'].map((file) =>
      node.client.database(databases.find(({ name }) => name.endsWith(file))!.name),
    );
    await a!.cache('sessions').set('key', 1);
    await a!.cache('pages', { volatile: true }).set('key', 1);
    await a!.settings.set({ changeMs: 60_000 });
    await a!.webhooks.set('hook', { url: `${node.url}/hook`, secret: 'a secret of enough length' });
    await b!.notify('orders', 1);
    await b!.counter('invoices').set(7);
    const refusals = {
      [`fs.renameSync('a.db', 'c.db')`]:
        /a\.db: the caches "sessions"; the volatile caches "pages"; the webhooks "hook"/,
      [`fs.renameSync('b.db', 'plain.db')`]: /b\.db: the topics "orders"; the counters "invoices"/,
    };
    for (const [call, message] of Object.entries(refusals))
      expect(await app.failure(call), call).toMatchObject({
        code: 'EPERM',
        message: expect.stringMatching(message),
      });
    expect(await node.client.databases.list()).toHaveLength(databases.length);
    expect(await a!.cache('sessions').get('key')).toBe(1);
    await app.run(`fs.renameSync('plain.db', 'other.db'); fs.renameSync('other.db', 'a.db')`);
  });

  test('fail where they cannot have their effect', async () => {
    const cwd = scratchDirectory();
    const app = startApplication(cwd, replaceable('**/*.db,copy'));
    await app.run(`add('a.db', 1); add('b.db', 2)`);
    const failures = {
      [`fs.appendFileSync('a.db', 'x')`]: 'EPERM',
      [`fs.truncateSync('a.db', 4096)`]: 'EPERM',
      [`fs.copyFileSync('b.db', 'a.db-wal')`]: 'EPERM',
      [`fs.linkSync('a.db', 'c.db')`]: 'EPERM',
      [`fs.writeSync(fs.openSync('a.db', 'r+'), 'x')`]: 'EBADF',
      [`fs.writeFileSync('a.db', 'not a database')`]: 'EIO',
      [`fs.writeFileSync('a.db', fs.readFileSync('b.db').subarray(0, 4096))`]: 'EIO',
      [`fs.renameSync('a.db', 'missing/a.db')`]: 'ENOENT',
      [`fs.renameSync('missing.db', 'a.db')`]: 'ENOENT',
      [`fs.copyFileSync('missing.db', 'a.db')`]: 'ENOENT',
    };
    for (const [call, code] of Object.entries(failures))
      expect.soft(await app.failure(call), call).toMatchObject({ code });
    expect(await app.run(`return [values('a.db'), fs.existsSync('missing/a.db')]`)).toEqual([
      [1],
      false,
    ]);

    await app.run(`fs.writeFileSync('empty.db', ''); fs.linkSync('empty.db', 'link.db');
      fs.copyFileSync('a.db', 'copy'); fs.linkSync('copy', 'other')`);
    for (const name of ['empty.db', 'link.db', 'copy'])
      expect((await app.failure(`add('${name}', 3)`)).message).toContain('has a hard link');
    expect(await app.run(`fs.rmSync('other'); add('copy', 3); return values('copy')`)).toEqual([
      1, 3,
    ]);

    const growth = `const file = fs.openSync('b.db'); const bytes = Buffer.alloc(1e6); const size = fs.readSync(file, bytes);
      add('b.db', 3); if (fs.fstatSync(file).size > size) fs.readSync(file, bytes)`;
    expect(await app.failure(growth)).toMatchObject({ code: 'ESTALE' });

    // A connection to a deleted file must not reach the next database of that name.
    await app.run(`self.db = new DatabaseSync('a.db'); fs.rmSync('a.db'); add('a.db', 'next')`);
    for (const call of ['valuesOf(self.db)', 'insert(self.db, 3)'])
      expect((await app.failure(call)).message).toContain('was deleted or renamed');
  });

  test('reach other instances, and fail while one of them has the file open', async () => {
    const { env } = await startCluster();
    const [one, two] = [scratchDirectory(), scratchDirectory()].map((cwd) =>
      startApplication(cwd, env),
    );
    await one!.run(
      `fs.mkdirSync('tenants/north', { recursive: true }); add('tenants/north/a.db', 1); add('b.db', 2)`,
    );
    expect(await two!.run(`return fs.readdirSync('tenants')`)).toEqual(['north']);
    await two!.run(
      `self.db = new DatabaseSync('tenants/north/' + fs.readdirSync('tenants/north')[0])`,
    );
    for (const call of [
      `fs.rmSync('tenants', { recursive: true })`,
      `fs.renameSync('tenants/north/a.db', 'c.db')`,
      `fs.copyFileSync('b.db', 'tenants/north/a.db')`,
    ])
      expect(await one!.failure(call)).toMatchObject({ code: 'EBUSY' });
    await two!.run('insert(self.db, 3); self.db.close()');
    const size = await one!.run(`const { size } = fs.statSync('tenants/north/a.db');
      fs.rmSync('tenants/north/a.db'); return size`);
    expect(size).toBe(4 * 4096);
    expect(await two!.run(`return fs.readdirSync('tenants/north')`)).toEqual([]);
  });

  test('do not let first-run code on a new machine replace a database', async () => {
    const { env } = await startCluster();
    await runOnce(
      scratchDirectory(),
      env,
      `for (const d of ['d/north', 'e', 'f', 'h']) { fs.mkdirSync(d, { recursive: true }); add(d + '/a.db', 1) } add('b.db', 2)`,
    );
    const cwd = scratchDirectory();
    const app = startApplication(cwd, env);
    expect(
      await app.run(`return ['d/north', 'd/south', 'other'].map((path) => fs.existsSync(path))`),
    ).toEqual([true, false, false]);
    expect(await app.failure(`fs.mkdirSync('e'); fs.rmdirSync('e')`)).toMatchObject({
      code: 'ENOTEMPTY',
    });
    expect(await app.run(`fs.renameSync('f', 'g'); return values('g/a.db')`)).toEqual([1]);
    expect(await app.failure(`fs.writeFileSync('b.db', '')`)).toMatchObject({ code: 'EBUSY' });
    expect(await app.run(`return values('b.db')`)).toEqual([2]);
    expect(await app.run(`fs.writeFileSync('h', ''); return fs.readdirSync('.')`)).toContain('h');

    rmSync(join(cwd, 'b.db'));
    expect(await app.run(`return fs.existsSync('b.db')`)).toBe(true);
    expect(await app.failure(`fs.writeFileSync('b.db', '')`)).toMatchObject({ code: 'EBUSY' });
    expect(await runOnce(cwd, env, `return values('b.db')`)).toEqual([2]);
  });

  test('keep an overwrite that was synced before a crash', async () => {
    const cwd = scratchDirectory();
    const app = startApplication(cwd);
    await app.run(`add('a.db', 1); add('b.db', 2); const file = await fs.promises.open('a.db', 'w');
      await file.write(fs.readFileSync('b.db')); await file.sync()`);
    await app.kill();
    expect(await runOnce(cwd, {}, `return values('a.db')`)).toEqual([2]);
  });

  test('need the admin right to change a database', async () => {
    const cwd = scratchDirectory();
    const secret = { secretApi: 'a-secret-for-the-api', secretRaft: 'a-secret-for-raft-too' };
    const { env, node } = await startCluster(secret);
    await node.client.databases.create('a.db');
    const { token } = await node.client.tokens.create('app', {
      rights: ['pages'],
      databases: ['a.db'],
    });
    const app = startApplication(cwd, { ...env, QUORLITE_TOKEN: token });
    await app.run(`add('a.db', 1); fs.copyFileSync('a.db', 'saved'); add('a.db', 2)`);
    for (const call of [
      `fs.rmSync('a.db')`,
      `fs.copyFileSync('saved', 'a.db')`,
      `fs.renameSync('a.db', 'b.db')`,
    ])
      expect(await app.failure(call), call).toMatchObject({ code: 'EACCES' });
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([1, 2]);
  });

  test('cannot be locked with locking_mode by a token that gets only the write lock', async () => {
    const secret = { secretApi: 'a-secret-for-the-api', secretRaft: 'a-secret-for-raft-too' };
    const { env, node } = await startCluster(secret);
    await node.client.databases.create('a.db');
    const database = node.client.database('a.db');
    await database.execute('CREATE TABLE t (value)');
    const { token } = await node.client.tokens.create('app', {
      rights: ['observe', 'edit'],
      databases: ['a.db'],
    });
    const app = startApplication(scratchDirectory(), { ...env, QUORLITE_TOKEN: token });
    const exec = (sql: string): string => `self.db.exec('${sql}')`;
    await app.run(`self.db = new DatabaseSync('a.db'); ${exec('PRAGMA locking_mode = EXCLUSIVE')}`);
    for (const sql of ['INSERT INTO t VALUES (0)', 'BEGIN EXCLUSIVE']) {
      expect((await app.failure(exec(sql))).message).toContain('needs an exclusive lock');
      await database.execute('INSERT INTO t VALUES (1)');
    }
    await app.run(exec('PRAGMA locking_mode = NORMAL; BEGIN EXCLUSIVE; INSERT INTO t VALUES (2)'));
    const write = database.execute('DELETE FROM t WHERE value = 9', [], { timeoutMs: 200 });
    await expect(write).rejects.toMatchObject({ code: 'TIMEOUT' });
    expect(await app.run(`${exec('COMMIT')}; return valuesOf(self.db)`)).toEqual([1, 1, 2]);
  });

  test('fail on the mirror of a database that the token cannot see', async () => {
    const cwd = scratchDirectory();
    const secret = { secretApi: 'a-secret-for-the-api', secretRaft: 'a-secret-for-raft-too' };
    const { env, node } = await startCluster(secret);
    const admin = { ...env, QUORLITE_TOKEN: secret.secretApi };
    await runOnce(cwd, admin, `fs.mkdirSync('d'); add('d/a.db', 1); add('gone.db', 1)`);
    await node.client.databases.delete('gone.db');
    const { token } = await node.client.tokens.create('other', {
      rights: ['pages'],
      databases: ['other.*'],
    });
    const app = startApplication(cwd, { ...env, QUORLITE_TOKEN: token });
    for (const call of [
      `fs.rmSync('d/a.db')`,
      `fs.rmSync('d', { recursive: true })`,
      `fs.renameSync('d/a.db', 'b.db')`,
      `fs.writeFileSync('d/a.db', '')`,
      `fs.copyFileSync('d/a.db', 'saved')`,
    ])
      expect(await app.failure(call), call).toMatchObject({ code: 'EACCES' });
    await runOnce(cwd, admin, `fs.rmSync('gone.db')`);
    expect(await app.run(`return fs.readdirSync('d')`)).toEqual(['a.db']);
    for (const QUORLITE_TOKEN of [token, 'wrong']) {
      const release = fileCommand(cwd, { ...env, QUORLITE_TOKEN }, 'release', 'd/a.db');
      await expect(release).rejects.toThrow(/FORBIDDEN|UNAUTHENTICATED/);
    }
    expect(await fileCommand(cwd, {}, 'release', 'd/a.db', '--offline')).toMatchObject({
      released: true,
    });
  });

  test('do not turn a renamed symbolic link into a copy of its target', async () => {
    const app = startApplication(scratchDirectory());
    await app.run(`add('a.db', 1); add('b.db', 2); fs.symlinkSync('b.db', 'link')`);
    const rename = `fs.renameSync('link', 'a.db')`;
    expect(await app.failure(rename)).toMatchObject({ code: 'EPERM' });
    await app.run(`fs.rmSync('a.db'); ${rename}; add('a.db', 3)`);
    expect(await app.run(`return values('b.db')`)).toEqual([2, 3]);
    await app.run(`add('c.db', 4); fs.renameSync('c.db', 'a.db')`);
    expect(await app.run(`return ['a.db', 'b.db'].map(values)`)).toEqual([[4], [2, 3]]);
  });

  test('can be undone until their undo point expires', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    await runOnce(cwd, env, `add('a.db', 1); fs.rmSync('a.db')`);
    const { undoPoints } = await fileCommand<FileStatus>(cwd, env, 'undo', 'a.db');
    expect(undoPoints.map((point) => point.expiresAt - point.createdAt)).toEqual([86_400_000]);
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([1]);

    const app = startApplication(cwd, { ...env, QUORLITE_UNDO_MS: '1' });
    await app.run(`add('b.db', 2); fs.rmSync('b.db')`);
    const count = async () => (await node.client.databases.list({ prefix: '_undo@' })).length;
    expect(await count()).toBe(2);
    await eventually(async () => (await count()) === 1 || null);
  });

  test('fail on directories until the cluster has responded, unless they have no declared files', async () => {
    const cwd = scratchDirectory();
    const env = {
      QUORLITE_URL: `http://127.0.0.1:${(await freePorts(1))[0]}`,
      QUORLITE_TIMEOUT_MS: '500',
      ...replaceable('tenants/**/*.db,archive/*.db,.data/*.db,example.com/*.db'),
    };
    const app = startApplication(cwd, env);
    const code = `fs.mkdirSync('views'); fs.writeFileSync('views/a', ''); fs.renameSync('views', 'pages');
      const names = fs.readdirSync('pages'); fs.rmSync('pages', { recursive: true }); return names`;
    expect(await app.run(code)).toEqual(['a']);
    await app.run(`fs.mkdirSync('tenants'); fs.writeFileSync('tenants/.gitkeep', '')`);
    for (const call of [
      `fs.readdirSync('tenants')`,
      `fs.renameSync('tenants', 'old')`,
      `fs.rmSync('tenants', { recursive: true })`,
    ])
      expect(await app.failure(call), call).toMatchObject({ code: 'EIO' });
    for (const name of ['archive', '.data', 'example.com'])
      expect((await app.failure(`fs.existsSync('${name}')`)).message).toContain('127.0.0.1');
    expect((await app.failure(`fs.exists('archive', () => {})`)).message).toContain('127.0.0.1');
    const sources = `['.env', '.env.local', 'config.json', 'lib/a.tsx', 'node_modules/a'].map((name) => 'tenants/' + name)`;
    expect(await app.run(`return ${sources}.filter(fs.existsSync)`)).toEqual([]);
    expect(readdirSync(join(cwd, 'tenants'))).toEqual(['.gitkeep']);
  });

  test('get no new database if they are named like a module', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const app = startApplication(cwd, env);
    await app.run(`fs.mkdirSync('chart.js'); fs.mkdirSync('d'); add('d/a.db', 1)`);
    withSqlite(join(cwd, 'chart.js/own.db'), 'CREATE TABLE t (value)');
    const before = await node.client.databases.list();
    const refusal = 'is named like a module';
    for (const call of [
      `add('chart.js/a.db', 1)`,
      `add('chart.js/own.db', 1)`,
      `fs.renameSync('d/a.db', 'chart.js/a.db')`,
      `fs.renameSync('d', 'd.js')`,
    ])
      expect((await app.failure(call)).message, call).toContain(refusal);
    await expect(fileCommand(cwd, env, 'import', 'chart.js/own.db')).rejects.toThrow(refusal);
    expect(await node.client.databases.list()).toHaveLength(before.length);
    expect(await app.run(`return values('d/a.db')`)).toEqual([1]);
  });

  test('do not miss the first database that another instance has just put there', async () => {
    const { env, node } = await startCluster();
    const one = startApplication(scratchDirectory(), { ...env, QUORLITE_TIMEOUT_MS: '3000' });
    const two = startApplication(scratchDirectory(), env);
    await two.run(`fs.mkdirSync('new'); fs.mkdirSync('later'); add('b.db', 1)`);
    await one.run(
      `fs.mkdirSync('new'); fs.mkdirSync('later'); add('a.db', 1); fs.readdirSync('new')`,
    );
    await two.run(`add('new/a.db', 2)`);
    expect(await one.run(`fs.renameSync('new', 'old'); return values('old/a.db')`)).toEqual([2]);

    const look = `return [fs.readdirSync('later'), fs.existsSync('.hidden'), fs.existsSync('example.com')]`;
    expect(await one.run(look)).toEqual([[], false, false]);
    for (const name of ['later@b.db', '_@.hidden@a.db', 'example.com@a.db']) {
      await node.client.databases.create(name);
      await node.client.database(name).execute('CREATE TABLE t (value)');
    }
    expect(await one.run(look)).toEqual([['b.db'], true, true]);
    await node.client.databases.create('three.js@a.db');
    await two.run(`fs.mkdirSync('three.js'); add('three.js/a.db', 1)`);
    await eventually(() => two.stderr.includes('three.js has a database, but is named like'));

    await one.run(`fs.mkdirSync('idle'); fs.readdirSync('idle')`);
    await two.run(`add('later/a.db', 3)`);
    await node.shutdown();
    for (const call of [
      `fs.globSync('idle/*.db')`,
      `await Array.fromAsync(fs.promises.glob('*/*.db'))`,
      `await new Promise((done, fail) => fs.glob('*.db', { cwd: 'idle' }, (error) => (error ? fail(error) : done())))`,
      `fs.rmSync('later', { recursive: true })`,
      `fs.rmdirSync('later')`,
      `fs.renameSync('later', 'other')`,
      `fs.cpSync('later', 'other', { recursive: true })`,
    ])
      expect(await one.failure(call), call).toMatchObject({ code: 'EIO' });
  });

  // Bun also has its own `glob`.
  const withGlob = ciOrCampaign(['bun'], ['node', 'deno', 'bun']);
  test.for(SERVER_RUNTIMES.filter(({ name, missing }) => !missing && withGlob.includes(name)))(
    'find the databases of another instance by a pattern, on $name',
    async (runtime) => {
      const { env } = await startCluster();
      const other = startApplication(scratchDirectory(), env);
      const app = startApplication(scratchDirectory(), env, runtime);
      await app.run(`add('own.db', 1)`);
      const searches = [
        `fs.globSync('d0/*.db')`,
        `await Array.fromAsync(fs.promises.glob('d1/**/*.db'))`,
        `await new Promise((done) => fs.glob('d2/*.db', (_, found) => done(found)))`,
        `globalThis.Bun ? [...new Bun.Glob('d3/*.db').scanSync()] : fs.globSync(['d3/*.db'], { cwd: '.' })`,
      ];
      for (const [n, search] of searches.entries()) {
        await other.run(`fs.mkdirSync('d${n}'); add('d${n}/a.db', 1)`);
        expect(await app.run(`return ${search}`), search).toEqual([join(`d${n}`, 'a.db')]);
      }
      await other.run(`fs.unlinkSync('d3/a.db')`);
      expect(await app.run(`return ${searches[3]}`)).toEqual([]);
      const scan = `Array.fromAsync(globalThis.Bun ? new Bun.Glob('*.db').scan('d0') : ['a.db'])`;
      expect(await app.run(`return await ${scan}`)).toEqual(['a.db']);
    },
  );

  test('fail without the cluster, also in a cleanup', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const app = startApplication(cwd, { ...env, QUORLITE_TIMEOUT_MS: '3000' });
    await app.run(`fs.mkdirSync('d'); add('d/a.db', 1)`);
    await node.shutdown();
    expect(await app.failure(`fs.rmSync('d', { recursive: true })`)).toMatchObject({ code: 'EIO' });
    expect(withSqlite(join(cwd, 'd/a.db'))).toEqual([1]);
    const cleanup = 'fs.rmSync(process.cwd(), { recursive: true, force: true })';
    expect(await app.failure(cleanup)).toMatchObject({ code: 'EIO' });
    expect(withSqlite(join(cwd, 'd/a.db'))).toEqual([1]);
    await eventually(() => app.stderr.includes('the database was not changed'));
  });

  test('make backups that become databases only when they are opened for writing', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const code = `add('a.db', 1); const db = new DatabaseSync('a.db'); db.exec("VACUUM INTO 'b.db'");
      await (await import('node:sqlite')).backup(db, 'c.db');
      const checked = ['b.db', 'c.db'].map(values); add('c.db', 2); return [...checked, values('c.db')]`;
    expect(await runOnce(cwd, env, code)).toEqual([[1], [1], [1, 2]]);
    const names = (await node.client.databases.list()).map(({ name }) => name);
    expect(names).toEqual(['a.db', 'c.db', 'main']);
    expect(withSqlite(join(cwd, 'b.db'), 'INSERT INTO t VALUES (3, 0)')).toEqual([1, 3]);
    expect(readdirSync(join(cwd, 'c.db-quorlite')).join()).not.toContain('original');
  });

  test('make a file local by moving it to a local directory', async () => {
    const cwd = scratchDirectory();
    const env = { ...replaceable('a.db'), QUORLITE_LOCAL_FILES: 'backups' };
    const code = `add('a.db', 1); fs.mkdirSync('backups'); fs.renameSync('a.db', 'backups/a.db');
      add('backups/a.db', 2); return fs.existsSync('a.db')`;
    expect(await runOnce(cwd, env, code)).toBe(false);
    expect(withSqlite(join(cwd, 'backups/a.db'), 'INSERT INTO t VALUES (3, 0)')).toEqual([1, 2, 3]);
    expect(readFileSync(join(cwd, 'backups/a.db')).subarray(72, 92)).toEqual(Buffer.alloc(20));
  });
});

test('an export keeps its vector indexes as a new file, and cannot overwrite a database', async () => {
  const { node, env } = await startCluster();
  const cwd = scratchDirectory();
  await node.client.batch(`CREATE TABLE t (e F32_BLOB(2)); INSERT INTO t VALUES (vector('[1,2]'));
    CREATE INDEX near ON t (libsql_vector_idx(e))`);
  await writeFile(join(cwd, 'export'), node.client.export());
  const code = `const copy = () => fs.writeFileSync('a.db', fs.readFileSync('export'));
    copy(); new DatabaseSync('a.db').close();
    try { copy() } catch (error) { return error.message }`;
  expect(await runOnce(cwd, env, code)).toContain('an export with vector indexes');
  const search = "SELECT id FROM vector_top_k('near', '[1,2]', 1)";
  expect(await node.client.database('a.db').queryValue(search)).toBe(1);
});
