/** `quorlite file edit` with the `sqlite3` shell and Python. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { ciOrCampaign } from '../../../support/campaign.ts';
import {
  scratchDirectory,
  type Variables,
  withDeclarations,
} from '../../../support/driver-process.ts';
import { NO_SQLITE } from '../../../support/exports.ts';
import {
  describeFiles,
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';
import { NO_PYTHON } from '../../../support/moto.ts';
import { MAIN } from '../../../support/process-cluster.ts';
import { ROOT } from '../../../support/source.ts';

const DECLARED = { QUORLITE_REPLICATED_FILES: 'a.db' };
const KEY = { QUORLITE_ENCRYPTION_KEY: 'ab12'.repeat(16) };
const CREATE = "CREATE TABLE t (value, padding); INSERT INTO t VALUES ('old', 0)";
const INSERT = "INSERT INTO t VALUES ('edited', 0)";
const WAL = 'PRAGMA journal_mode = WAL';
const PAUSE = "print(os.environ['DATABASE_URL'], flush=True); sys.stdin.read()";

/** It takes the file from the environment, as Prisma does, and exits without closing it, so its journals stay. */
function python(sql: string, then: string = ''): string[] {
  const start =
    "import os, sqlite3, sys; db = sqlite3.connect(os.getenv('DATABASE_URL') or 'file:a.db', uri=True); db.executescript(sys.argv[1])";
  return ['python3', '-c', [start, then, 'os._exit(0)'].join('\n'), sql];
}

function edit(cwd: string, env: Variables, command: string[]) {
  const args = [MAIN, 'file', 'edit', 'a.db', '--', ...command];
  const child = spawn(process.execPath, args, {
    cwd,
    env: { ...process.env, DATABASE_URL: '', ...withDeclarations(env) },
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  let stderr = '';
  child.stderr.on('data', (data) => (stderr += data));
  const ended = once(child, 'close').then(([code]) => `${code}: ${stderr}`);
  return { child, ended };
}

/** Resolves when Python has written the file. It exits at `finish`. */
async function pausedEdit(cwd: string, env: Variables, sql: string) {
  const { child, ended } = edit(cwd, env, python(sql, PAUSE));
  const written = once(child.stdout, 'data').then(([line]) => `${line}`.trim());
  const url = await Promise.race([written, ended]);
  expect(url).toMatch(/^file:/);
  const finish = (): Promise<string> => {
    child.stdin.end();
    return ended;
  };
  return { child, ended, finish, url };
}

function filesWithText(directory: string, text: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const path = join(directory, name);
    return statSync(path).isFile() && readFileSync(path).includes(text);
  });
}

describeFiles('quorlite file edit', () => {
  beforeEach(({ skip }) => skip(Boolean(NO_PYTHON)));

  test.skipIf(NO_SQLITE)(
    'creates, protects and migrates a database, or changes nothing',
    async () => {
      const { node, env: cluster } = await startCluster();
      const env = { ...cluster, ...DECLARED };
      const cwd = scratchDirectory();
      const path = join(cwd, 'a.db');
      const shell = (sql: string) => edit(cwd, env, ['sqlite3', '--json', 'a.db', sql]).ended;
      expect(await shell(`${CREATE}; mistake`)).toMatch(/^1: .*sqlite3 exited.*not changed/s);
      expect(existsSync(path)).toBe(false);
      expect(await shell(CREATE)).toMatch(/^0: .*committed/s);
      expect(await node.client.databases.list({ prefix: 'a' })).toMatchObject([
        { protected: true },
      ]);
      expect(await shell('SELECT 1')).toMatch(/^0: .*was not changed/s);
      expect(await edit(cwd, env, ['rm', 'a.db']).ended).toMatch(/^1: .*deleted or emptied/s);

      // The commit needs several log entries.
      const large = 'ALTER TABLE t ADD more; UPDATE t SET more = randomblob(4000000)';
      expect(await shell(large)).toMatch(/^0: .*file undo \S+a\.db --to \d/s);
      const rows = await node.client.database('a.db').query('SELECT length(more) AS n FROM t');
      expect(rows).toEqual([{ n: 4_000_000 }]);
      expect(await shell('ALTER TABLE t DROP more; VACUUM')).toMatch(/^0: /);
      expect(statSync(path).size).toBe(2 * 4096);
      expect(withSqlite(path)).toEqual(['old']);
      expect(withSqlite(path, INSERT)).toBe('attempt to write a readonly database');
    },
  );

  test.for([{}, KEY])('runs beside an application, also through its exit, with %j', async (key) => {
    const env = { ...DECLARED, ...key };
    const cwd = scratchDirectory();
    const app = startApplication(cwd, env);
    await app.run(`add('a.db', 1)`);
    const first = await pausedEdit(cwd, env, `${WAL}; ${INSERT}`);
    const read = `self.db = new DatabaseSync('a.db'); return [fs.statSync('a.db').isFile(), valuesOf(self.db)]`;
    expect(await app.run(read)).toEqual([true, [1]]);
    const writing = app.run('insert(self.db, 2); return valuesOf(self.db)');
    expect(await first.finish()).toMatch(/^0: /);
    expect(await writing).toEqual([1, 'edited', 2]);

    const second = await pausedEdit(cwd, env, 'DELETE FROM t WHERE value = 1');
    await app.end();
    expect(await second.finish()).toMatch(/^0: /);
    expect(app.stderr).not.toMatch(/^quorlite: .*a\.db/m);
    expect(await runOnce(cwd, env, `return values('a.db')`)).toEqual(['edited', 2]);
    expect(filesWithText(cwd, 'edited').length > 0).toBe(key !== KEY);
  });

  test('imports a file with its WAL, rolls a journal back, and notifies the change feed', async () => {
    const { node, env } = await startCluster();
    const cwd = scratchDirectory();
    spawnSync('python3', python(`${WAL}; ${CREATE}`).slice(1), {
      cwd,
      env: { ...process.env, DATABASE_URL: '' },
    });
    await node.client.settings.set({ changeMs: 600_000 });
    const spill =
      'PRAGMA cache_size = 1; BEGIN; UPDATE t SET value = 0, padding = zeroblob(500000)';
    const result = await edit(cwd, env, python(`${INSERT}; ${spill}`)).ended;
    const index = Number(/^0: .*at log index (\d+)/s.exec(result)?.[1]);
    expect(existsSync(join(cwd, 'a.db-journal')), result).toBe(false);
    expect(withSqlite(join(cwd, 'a.db'))).toEqual(['old', 'edited']);
    for await (const batch of node.client.database('a.db').changes({ after: index - 1 })) {
      expect(batch.changes).toMatchObject([{ op: 'reset', table: 't' }]);
      break;
    }
  });

  test('includes the writes of a drop-in driver in the command', async () => {
    const cwd = scratchDirectory();
    const NODE_OPTIONS = `--import ${join(ROOT, 'dist/node/register.js')}`;
    const env = { ...(await startCluster()).env, ...DECLARED, NODE_OPTIONS };
    const code = `new (require('better-sqlite3'))(process.env.QUORLITE_EDIT_FILE).exec("${CREATE}")`;
    expect(await edit(cwd, env, [process.execPath, '-e', code]).ended).toMatch(/^0: /);
    expect(withSqlite(join(cwd, 'a.db'))).toEqual(['old']);
  });

  test('commits nothing if the command damages its copy, or replaces the mirror', async () => {
    const { node, env } = await startCluster();
    const cwd = scratchDirectory();
    withSqlite(join(cwd, 'a.db'), CREATE);
    const damage =
      "os.pwrite(os.open(os.environ['QUORLITE_EDIT_FILE'], os.O_RDWR), b'x' * 99, 4096)";
    expect(await edit(cwd, env, python(INSERT, damage)).ended).toMatch(/^1: .*has damaged/s);
    const replace = ['sh', '-c', 'cp "$QUORLITE_EDIT_FILE" a.db'];
    expect(await edit(cwd, env, replace).ended).toMatch(/^1: .*itself was deleted or replaced/s);
    expect(await node.client.database('a.db').queryColumn('SELECT value FROM t')).toEqual(['old']);
  });

  test('leaves an index of the application to be repaired, and accepts earlier damage', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    const open = `const db = new DatabaseSync('a.db'); db.function('lower', { deterministic: true }, (text) => text + '!')`;
    await runOnce(cwd, env, `${open}; db.exec("${CREATE}; CREATE INDEX i ON t (lower(value))")`);
    // The first edit removes the mark, so the index looks damaged to the second.
    for (const DATABASE_URL of ['file:../a.db?mode=rw', 'a.db'])
      expect(await edit(cwd, { ...env, DATABASE_URL }, python(INSERT)).ended).toMatch(/^0: /);
    const find = `db.prepare("SELECT 1 FROM t WHERE lower(value) = 'edited!'").all()`;
    expect(await runOnce(cwd, env, `${open}; return ${find}`)).toHaveLength(2);
  });

  test('commits nothing if a program outlasts the command', async () => {
    const cwd = scratchDirectory();
    const { env, node } = await startCluster();
    const { finish, url } = await pausedEdit(cwd, env, `${WAL}; ${CREATE}`);
    const args = python(INSERT, PAUSE).slice(1);
    const other = spawn('python3', args, { cwd, env: { ...process.env, DATABASE_URL: url } });
    onTestFinished(() => void other.stdin.end());
    await once(other.stdout, 'data');
    expect(await finish()).toMatch(/^1: .*not committed: a program still has the copy/s);
    expect(await node.client.database('a.db').query('SELECT * FROM sqlite_schema')).toEqual([]);
  });

  test('commits nothing if the command is killed or interrupted', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    withSqlite(join(cwd, 'a.db'), CREATE);
    const killed = edit(cwd, env, python(INSERT, 'os.kill(os.getpid(), 9)'));
    expect(await killed.ended).toMatch(/^1: .*killed by SIGKILL/s);
    const { child, ended } = await pausedEdit(cwd, env, INSERT);
    expect(withSqlite(join(cwd, 'a.db')), 'for another reader').toEqual(['old']);
    child.kill('SIGTERM');
    expect(await ended).toMatch(/^143: /);
    expect(withSqlite(join(cwd, 'a.db'))).toEqual(['old']);
  });

  test.for(ciOrCampaign([KEY], [{}, KEY]))(
    'is cleaned up after it was killed, with %j',
    async (key) => {
      const env = { ...(await startCluster()).env, ...key };
      const cwd = scratchDirectory();
      withSqlite(join(cwd, 'a.db'), CREATE);
      const { child, finish } = await pausedEdit(cwd, env, `${WAL}; ${INSERT}`);
      child.kill('SIGKILL');
      await once(child, 'exit');
      await finish();
      expect(await runOnce(cwd, env, `return values('a.db')`)).toEqual(['old']);
      expect(filesWithText(cwd, 'edited')).toEqual([]);
    },
  );

  test('outlasts the time limit of a database, unless another write follows that', async () => {
    const { node, env } = await startCluster();
    const cwd = scratchDirectory();
    const database = node.client.database('a.db');
    withSqlite(join(cwd, 'a.db'), CREATE);
    async function editAround(sql: string): Promise<string> {
      const { finish } = await pausedEdit(cwd, env, INSERT);
      await node.client.databases.setLimits('a.db', { transactionMs: 100 });
      // It waits until the edit has lost the lock.
      await database.execute(sql, [], { timeoutMs: 60_000 });
      await node.client.databases.setLimits('a.db', { transactionMs: null });
      return finish();
    }
    expect(await editAround('DELETE FROM t WHERE 0')).toMatch(/^0: /);
    expect(await editAround('INSERT INTO t VALUES (1, 0)')).toMatch(/^1: .*LOCK_LOST/s);
    expect(withSqlite(join(cwd, 'a.db'))).toEqual(['old', 'edited', 1]);
  });
});
