/** Child processes and Bun's shell, which use the database files without the driver. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DriverProcess, replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  startApplication,
  startCluster,
} from '../../../support/file-application.ts';
import { SERVER_RUNTIMES, serverRuntime } from '../../../support/runtimes.ts';
import { ROOT } from '../../../support/source.ts';

const BUN = serverRuntime('bun');
const DENO = serverRuntime('deno');
const RUNTIMES = SERVER_RUNTIMES.filter(({ missing }) => !missing);
const FILES = {
  QUORLITE_REPLICATED_FILES: 'a.db,tenants/*.db',
  QUORLITE_LOCAL_FILES: 'local.db,out',
};

/** Each copies `tenants/t.db` to `out`. */
const COPIES = {
  node: [
    `children.execFileSync('cp', ['t.db', '../out'], { cwd: 'tenants' })`,
    `children.execSync('cp "$FILE" out', { env: { ...process.env, FILE: 'tenants/t.db' } })`,
    `children.spawnSync('sh', ['-c', 'cp tenants/t*.db out'])`,
    `await new Promise((done) => children.exec('tar -c tenants | tar -xO tenants/t.db > out', done))`,
    `await new Promise((done) => children.spawn('dd', ['if=tenants/t.db', 'of=out']).on('close', done))`,
  ],
  bun: [
    `await Bun.spawn(['cp', 'tenants/t.db', 'out']).exited`,
    `Bun.spawnSync({ cmd: ['cp', 't.db', '../out'], cwd: 'tenants' })`,
    `await Bun.$\`cp tenants/\${'t'}.db out\``,
    'await Bun.$`cp t.db ../out`.cwd("tenants").text()',
    `await new Bun.$.Shell().cwd('tenants')\`cat \${Bun.file(process.cwd() + '/tenants/t.db')} > ../out\``,
  ],
  deno: [
    `new Deno.Command('cp', { args: ['t.db', '../out'], cwd: 'tenants' }).outputSync()`,
    `await new Deno.Command('cp', { args: ['tenants/t.db', 'out'] }).output()`,
    `await new Deno.Command('cp', { args: ['tenants/t.db', 'out'] }).spawn().status`,
  ],
};

describeFiles('commands', () => {
  test.for(RUNTIMES)('get the writes of all instances on $name', async (runtime) => {
    const { env } = await startCluster();
    const other = startApplication(scratchDirectory(), { ...env, ...FILES });
    const app = startApplication(scratchDirectory(), { ...env, ...FILES }, runtime);
    await other.run(`fs.mkdirSync('tenants'); add('tenants/t.db', 0); add('tenants/u.db', 0)`);
    const own = runtime.name === 'node' ? [] : COPIES[runtime.name as 'bun' | 'deno'];
    // The first one needs a download.
    const copies = ['children.execSync("cp tenants/t.db out")', ...COPIES.node, ...own];
    for (const [at, copy] of copies.entries()) {
      await other.run(`add('tenants/t.db', ${at + 1})`);
      const last = `fs.rmSync('out', { force: true }); ${copy}; return values('out').at(-1)`;
      expect(await app.run(last), copy).toBe(at + 1);
    }
  });

  test('that name no file get the listed ones, and download no tenant', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    const other = startApplication(scratchDirectory(), { ...env, ...FILES });
    const app = startApplication(cwd, { ...env, ...FILES, QUORLITE_TIMEOUT_MS: '600000' });
    writeFileSync(join(cwd, 'backup.sh'), 'cp a.db out');
    await app.run(`add('a.db', 1)`);
    await other.run(`add('a.db', 2); fs.mkdirSync('tenants'); add('tenants/t.db', 0)`);
    const backup = `children.execSync('sh backup.sh; df / && echo 2*x'); return values('out')`;
    expect(await app.run(backup)).toEqual([1, 2]);
    expect(existsSync(join(cwd, 'tenants/t.db'))).toBe(false);
    await app.run(`children.execSync('tar -cf tmp/all.tar --exclude tmp .')`);
    expect(existsSync(join(cwd, 'tenants/t.db'))).toBe(true);
  });

  test.for(RUNTIMES)('fail in an outage only if they name a file, on $name', async (runtime) => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const app = startApplication(cwd, { ...env, ...FILES, QUORLITE_TIMEOUT_MS: '8000' }, runtime);
    await app.run(`add('a.db', 1)`);
    await node.shutdown();
    expect(await app.failure(`children.execSync('cp a.db out')`)).toMatchObject({ code: 'EIO' });
    const viaCallback = `return new Promise((done) => children.exec('cp a.db out', (error) => done(error?.code)))`;
    expect(await app.run(viaCallback)).toBe('EIO');
    expect(existsSync(join(cwd, 'out'))).toBe(false);
    expect(await app.run(`return String(children.execSync('echo ok'))`)).toBe('ok\n');
    await expect.poll(() => app.stderr).toContain('a.db may be outdated');
    // A package manager with the preload is not the application.
    await app.run(
      `children.execSync('ls a.db', { env: { ...process.env, npm_lifecycle_script: 'ls a.db' } })`,
    );
  });

  test('can delete the data directory before the first open', async () => {
    const cwd = scratchDirectory();
    const first = startApplication(cwd, FILES);
    await first.run(`add('a.db', 1)`);
    await first.end();
    const reset = `children.execSync('rm -r .quorlite a.db*'); add('a.db', 2); return values('a.db')`;
    expect(await startApplication(cwd, FILES).run(reset)).toEqual([2]);
  });

  test('that remove a mirror make the next open fail, until the application deletes it', async () => {
    const env = { ...(await startCluster()).env, ...replaceable('a.db') };
    const cwd = scratchDirectory();
    await startApplication(cwd, env).run(`add('a.db', 1)`);
    const app = startApplication(cwd, env);
    const { message } = await app.failure(`children.execSync('rm a.db'); add('a.db', 2)`);
    expect(message).toContain('delete the file with node:fs');
    expect(await app.run(`fs.rmSync('a.db'); add('a.db', 3); return values('a.db')`)).toEqual([3]);
  });

  test.skipIf(BUN.missing)("of Bun's shell delete only replaceable databases", async () => {
    const cwd = scratchDirectory();
    const env = { ...FILES, QUORLITE_REPLACEABLE_FILES: 'tenants' };
    const first = startApplication(cwd, env, BUN);
    await first.run(`fs.mkdirSync('tenants'); add('tenants/t.db', 1); add('a.db', 1)`);
    await first.end();
    const reset = startApplication(cwd, env, BUN);
    await reset.run('await Bun.$`rm -f tenants/t.db`');
    expect(await reset.failure('await Bun.$`rm -f a.db`')).toMatchObject({ code: 'EPERM' });
    await reset.end();
    const app = startApplication(cwd, env, BUN);
    const rows = `add('tenants/t.db', 2); return [values('tenants/t.db'), values('a.db')]`;
    expect(await app.run(rows)).toEqual([[2], [1]]);
    await app.run('await Bun.$`mv tenants/t.db tenants/u.db`');
    const moved = `return [fs.existsSync('tenants/t.db'), values('tenants/u.db')]`;
    expect(await app.run(moved)).toEqual([false, [2]]);
    expect(await app.run('return (await Bun.$`exit 3`.nothrow()).exitCode')).toBe(3);
  });

  test.for([BUN, DENO].filter(({ missing }) => !missing))(
    'without the preload, a named import of node:fs never copies an outdated file on $name',
    async ({ name, command }) => {
      const cwd = scratchDirectory();
      const program = join(cwd, 'main.mjs');
      writeFileSync(
        program,
        `import { copyFileSync } from 'node:fs';
        import { DatabaseSync } from '${join(ROOT, 'dist/node/node-sqlite.js')}';
        for (const name of [':memory:', 'local.db']) new DatabaseSync(name).exec('CREATE TABLE t (a)');
        try {
          new DatabaseSync('a.db').exec('CREATE TABLE t (a); INSERT INTO t VALUES (1)');
          copyFileSync('a.db', 'out');
          console.error('rows: ' + new DatabaseSync('out').prepare('SELECT * FROM t').all().length);
        } catch (error) {
          console.error(error.message);
        }`,
      );
      const app = new DriverProcess({ cwd, env: FILES, command, program });
      expect(await app.end()).toBe(0);
      expect(app.stderr).toContain(name === 'deno' ? '--preload' : 'rows: 1');
    },
  );
});
