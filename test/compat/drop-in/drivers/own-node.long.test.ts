/** A program that starts a node on its own thread, and points the asynchronous driver at it. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, test, vi } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import { ROOT } from '../../../support/source.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 150_000 });

function built(path: string): string {
  return JSON.stringify(pathToFileURL(join(ROOT, 'dist', path)));
}

/** The node comes from the unbundled modules, which share no state with the driver's bundle. */
async function run(code: string): Promise<{ result: unknown; stderr: string }> {
  const cwd = scratchDirectory();
  const program = `import fs from 'node:fs';
    import { spawnSync } from 'node:child_process';
    import { promisify } from 'node:util';
    import { Database } from ${built('node/sqlite3.js')};
    import { startNode } from ${built('src/exports/index.js')};
    const config = { dataDir: 'node', listen: '127.0.0.1:0', log: 'silent' };
    const node = await startNode(config);
    await node.client.ready();
    process.env.QUORLITE_URL = node.url;
    fs.mkdirSync('data');
    const db = new Database('data/app.db');
    const exec = promisify(db.exec).bind(db);
    await exec('CREATE TABLE t (a)');
    const names = async () => (await node.client.databases.list({ prefix: 'data' })).map(({ name }) => name);
    const result = [];
    ${code};
    await node.shutdown();
    console.log(JSON.stringify(result));`;
  writeFileSync(join(cwd, 'main.mjs'), program);
  // A call that waits for the node then hangs, and cannot pass through the rules for an outage.
  const variables = {
    TMPDIR: join(cwd, 'tmp'),
    QUORLITE_TIMEOUT_MS: '600000',
    ...replaceable('data/*.db'),
  };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['main.mjs'], {
    cwd,
    env: { ...process.env, ...variables },
    timeout: 120_000,
    killSignal: 'SIGKILL',
  });
  return { result: JSON.parse(stdout), stderr };
}

test('asynchronous calls reach the node', async () => {
  const { result } = await run(
    `await exec("INSERT INTO t VALUES ('first')");
    const pending = fs.promises.stat('data/app.db');
    spawnSync('true');
    await pending;
    await exec("INSERT INTO t VALUES ('newest')");
    result.push((await fs.promises.readFile('data/app.db')).includes('newest'));
    await promisify(db.close).call(db);
    await fs.promises.rename('data/app.db', 'data/new.db');
    result.push(await names());
    await fs.promises.rm('data', { recursive: true });
    result.push(await names())`,
  );
  expect(result).toEqual([true, ['data@new.db'], []]);
});

test('a synchronous overwrite of a mirror fails, and changes nothing', async () => {
  const { result } = await run(
    `await exec("INSERT INTO t VALUES ('kept')");
    await fs.promises.copyFile('data/app.db', 'backup.bin');
    const before = await fs.promises.readFile('data/app.db');
    for (const call of [
      () => fs.copyFileSync('backup.bin', 'data/app.db'),
      () => fs.writeFileSync('data/app.db', fs.readFileSync('backup.bin')),
      () => fs.renameSync('backup.bin', 'data/app.db'),
      () => fs.truncateSync('data/app.db'),
      () => fs.openSync('data/app.db', 'w'),
      () => fs.copyFileSync('backup.bin', 'data/other.bin'),
    ]) try { call(); result.push('done'); } catch (error) { result.push(/EDEADLK/.test(error.message) ? 'refused' : error.message); }
    result.push(before.equals(await fs.promises.readFile('data/app.db')))`,
  );
  expect(result).toEqual([...Array(5).fill('refused'), 'done', true]);
});

test('a synchronous call that needs the node fails immediately', async () => {
  const { result } = await run(
    `const outcome = (call) => { try { return call(); } catch (error) { return /EDEADLK/.test(error.message) ? 'refused' : error.message; } };
    result.push(...[
      () => fs.existsSync('uploads'),
      () => fs.statSync('data/app.db').isFile(),
      () => fs.existsSync('data/other.db'),
      () => fs.rmSync('data/app.db'),
      () => fs.readFileSync('data/app.db'),
    ].map(outcome), await names())`,
  );
  expect(result).toEqual([false, true, 'refused', 'refused', 'refused', ['data@app.db']]);
});

test("no file call of a node's storage reaches the hooks", async () => {
  const { result } = await run(
    `const hooks = fs[Symbol.for('quorlite/file-hooks/1')];
      const calls = hooks.load();
      hooks.load = () => ({ ...calls, handle: (call) => (result.push(call.name + ' ' + call.args[0]), calls.handle(call)) });
      for (const name of ['created', 'restarted']) {
        const other = await startNode({ ...config, dataDir: 'other', backup: { to: './backups' } });
        await other.client.ready();
        await other.client.databases.create(name);
        await other.client.database(name).execute('CREATE TABLE t (a)');
        await other.client.snapshot();
        await other.client.backups.flush();
        await other.shutdown();
      }
      await fs.promises.readdir('data')`,
  );
  expect(result).toEqual(['readdir data']);
});
