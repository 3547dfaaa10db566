/** `quorlite file` on directories, and its undo points. */
import { execFile, spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { REPLACEABLE, scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  fileCommand,
  fileOutput,
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';
import { MAIN } from '../../../support/process-cluster.ts';

const TENANTS = ['t/a.db', 't/b.db', 't/deep/c.db'];
const WRITE = "INSERT INTO t VALUES ('new', 0)";
const canMount =
  spawnSync('unshare', ['-Urm', 'mount', '-t', 'tmpfs', 'none', '/tmp']).status === 0;

function machineWith(names: readonly string[], value: number): string {
  const cwd = scratchDirectory();
  const template = join(scratchDirectory(), 'template');
  withSqlite(template, `CREATE TABLE t (value, padding); INSERT INTO t VALUES (${value}, 0)`);
  for (const name of names) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    copyFileSync(template, join(cwd, name));
  }
  return cwd;
}

describeFiles('quorlite file', () => {
  test('imports and releases the tenants that the application has reported', async () => {
    const declared = { QUORLITE_REPLICATED_FILES: 't/**/*.db' };
    const env = { ...(await startCluster()).env, ...declared, QUORLITE_TIMEOUT_MS: '30000' };
    const cwd = machineWith(TENANTS, 1);
    writeFileSync(join(cwd, 't/notes.txt'), 'no database');
    const app = startApplication(cwd, env);
    await app.run(`add('t/a.db', 2)`);
    await app.end();
    await expect
      .poll(() => app.stderr.match(/not replicated yet.*/g))
      .toEqual([expect.stringMatching(/: \S+b\.db, \S+c\.db\. .*file import \S+\/t\b/)]);
    expect(await fileCommand(cwd, env, 'status', 't')).toMatchObject({
      files: [{ exists: true }, { exists: false }, { exists: false }],
    });
    expect(await fileCommand(cwd, env, 'import', 't')).toMatchObject({
      files: [{ imported: false }, { imported: true }, { imported: true }],
    });

    // The other machine has only the first state of one file.
    const other = machineWith(['t/a.db'], 1);
    const undeclared = { ...env, QUORLITE_REPLICATED_FILES: '' };
    for (const path of ['t/', 't/a.db'])
      await expect(fileCommand(other, undeclared, 'release', path)).rejects.toThrow(
        'is not declared',
      );
    await fileCommand(other, env, 'release', 't/');
    expect(TENANTS.map((name) => withSqlite(join(other, name), WRITE))).toEqual([
      [1, 2, 'new'],
      [1, 'new'],
      [1, 'new'],
    ]);
  });

  test('replaces no database from a directory, and fails unless every file has succeeded', async () => {
    const { env, node } = await startCluster();
    await fileCommand(machineWith(['t/a.db'], 1), env, 'import', 't');
    const cwd = machineWith(['t/a.db', 't/b.db'], 2);
    writeFileSync(join(cwd, 't/damaged.db'), 'x'.repeat(4096));
    const failure = await fileCommand<never>(cwd, env, 'import', 't').catch((error) => error);
    expect(failure.code).toBe(1);
    expect(JSON.parse(failure.stdout)).toMatchObject({
      files: [{ database: 't@b.db', imported: true }],
      failures: { length: 2 },
    });
    expect(await node.client.database('t@a.db').query('SELECT value FROM t')).toEqual([
      { value: 1 },
    ]);
    expect(withSqlite(join(cwd, 't/a.db'))).toEqual([2]);
    await expect(fileCommand(scratchDirectory(), {}, 'release', '.')).rejects.toThrow('NOT_FOUND');
  });

  test('reports the mirrors that cannot be opened, and an unrelated file at a release', async () => {
    const env = { ...(await startCluster()).env, QUORLITE_TIMEOUT_MS: '30000' };
    const cwd = machineWith(['t/a.db', 't/edited.db', 't/touched.db', 't/wal.db'], 1);
    expect((await fileOutput(cwd, env, 'import', 't')).stderr).not.toMatch(/\w\.db/);
    const old = readFileSync(join(cwd, 't/a.db'));
    await runOnce(cwd, env, `add('t/a.db', 2)`);
    writeFileSync(join(cwd, 't/a.db'), old);
    writeFileSync(join(cwd, 't/edited.db'), readFileSync(join(cwd, 't/edited.db')).fill(1, 5000));
    writeFileSync(join(cwd, 't/touched.db'), readFileSync(join(cwd, 't/touched.db')));
    writeFileSync(join(cwd, 't/wal.db-wal'), 'of another file');
    for (const command of ['status', 'import']) {
      const failure = await fileCommand<never>(cwd, env, command, 't').catch((error) => error);
      expect(failure.code, command).toBe(1);
      expect(JSON.parse(failure.stdout).files).toMatchObject([{ database: 't@touched.db' }]);
      for (const text of ['a.db was changed', 'edited.db was changed', 'wal.db has a foreign'])
        expect(failure.stdout, command).toContain(text);
    }

    const { stderr } = await fileOutput(machineWith(['t/a.db', 't/b.db'], 3), env, 'release', 't');
    expect(stderr.match(/\w\.db(?= may lack the latest writes)/g)).toEqual(['a.db']);
  });

  test('releases a directory only with a token that sees all its tenants', async () => {
    const secrets = { secretApi: 'a-secret-for-the-api', secretRaft: 'a-secret-for-raft-too' };
    const { env: cluster, node } = await startCluster(secrets);
    const env = { ...cluster, QUORLITE_TOKEN: secrets.secretApi, QUORLITE_TIMEOUT_MS: '30000' };
    await fileCommand(machineWith(['t/a.db', 't/b.db'], 1), env, 'import', 't');
    async function release(name: string, database: string, declared: string): Promise<unknown> {
      const { token } = await node.client.tokens.create(name, {
        rights: ['pages'],
        databases: [database],
      });
      const own = { ...env, QUORLITE_TOKEN: token, QUORLITE_REPLICATED_FILES: declared };
      return fileCommand(scratchDirectory(), own, 'release', 't/');
    }
    await expect(release('some', 't@a.db', 't/*.db')).rejects.toThrow(/cannot see.*t@\*/s);
    expect(await release('all', 't@*', 't/*.db')).toMatchObject({ files: { length: 2 } });
    expect(await release('only', 't@a.db', 't/a.db')).toMatchObject({ files: { length: 1 } });
  });

  test.runIf(canMount)('does not release a file that a full disk keeps outdated', async () => {
    const { env, node } = await startCluster();
    const cwd = machineWith(['t/a.db'], 1);
    await fileCommand(cwd, env, 'import', 't');
    await node.client.database('t@a.db').execute('INSERT INTO t VALUES (2, randomblob(500000))');
    // Without its record, the copy is not taken for a restored backup.
    const script = `cp -a t saved && rm saved/*/record.json && mount -t tmpfs -o size=128k none t &&
      cp -a saved/. t && ! "$@" && "$@" --offline`;
    const release = [process.execPath, MAIN, 'file', 'release', 't/a.db'];
    const { stderr } = await promisify(execFile)(
      'unshare',
      ['-Urm', 'sh', '-c', script, 'sh', ...release],
      { cwd, env: { ...process.env, ...REPLACEABLE, ...env, QUORLITE_TIMEOUT_MS: '30000' } },
    );
    expect(stderr).toMatch(/was not released.*ENOSPC.*may lack the latest writes/s);
  });

  test('returns to the point that each change has printed, or to the newest', async () => {
    const { env } = await startCluster();
    const cwd = machineWith(['seed'], 2);
    const app = startApplication(cwd, env);
    await app.run(`add('a.db', 1); fs.copyFileSync('seed', 'a.db'); fs.rmSync('a.db');
      add('a.db', 3); fs.rmSync('a.db')`);
    await app.end();
    const printed = () => [...app.stderr.matchAll(/was (\w+)\. .* file (undo .*)/g)];
    await expect
      .poll(() => printed().map(([, what]) => what))
      .toEqual(['overwritten', 'deleted', 'deleted']);
    for (const value of [3, 2, 1]) {
      await fileCommand(cwd, env, ...printed()[value - 1]![2]!.split(' '));
      expect(withSqlite(join(cwd, 'a.db'))).toEqual([value]);
    }
    await expect(fileCommand(cwd, env, 'undo', 'a.db', '--to', '999')).rejects.toThrow(
      'no undo point',
    );
    await fileCommand(cwd, env, 'undo', 'a.db');
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([2]);
  });

  test('replaces a protected database only after it was unprotected', async () => {
    const { env: cluster, node } = await startCluster();
    const { databases } = node.client;
    const env = { ...cluster, QUORLITE_REPLICATED_FILES: 'a.db' };
    await runOnce(scratchDirectory(), env, `add('a.db', 1)`);
    const cwd = machineWith(['a.db'], 2);
    for (const [points, command] of ['import', 'undo'].entries()) {
      await expect(fileCommand(cwd, env, command, 'a.db')).rejects.toThrow('unprotect a.db');
      expect(await databases.list({ prefix: '_undo@' })).toHaveLength(points);
      await databases.unprotect('a.db');
      await fileCommand(cwd, env, command, 'a.db');
      await databases.protect('a.db');
    }
    expect(withSqlite(join(cwd, 'a.db'))).toEqual([1]);
  });
});
