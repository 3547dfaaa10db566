/** A SQLite file keeps its inode. Programs such as OpenClaw take another one for a replaced database. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { REPLACEABLE, scratchDirectory } from '../../../support/driver-process.ts';
import { NODE } from '../../../support/runtimes.ts';
import { ROOT } from '../../../support/source.ts';

ensureBuilt();

const PRELOAD = ['--import', pathToFileURL(join(ROOT, 'dist/node/register.js')).href];
const OPEN = "const db = new (require('node:sqlite').DatabaseSync)('app.db');";
const FILL = 'CREATE TABLE t AS SELECT randomblob(50000) AS a';
const COUNT = "console.log(db.prepare('SELECT count(*) AS n FROM t').get().n);";

function run(cwd: string, flags: readonly string[], code: string): string {
  const env = { ...process.env, ...REPLACEABLE };
  const options = { cwd, env, encoding: 'utf8', stdio: 'pipe' } as const;
  return execFileSync(NODE.command[0]!, [...flags, '-e', OPEN + code], options).trim();
}

/** The open descriptor prevents the reuse of the number. */
function pinnedInode(path: string): number {
  const descriptor = openSync(path, 'r');
  onTestFinished(() => closeSync(descriptor));
  return fstatSync(descriptor).ino;
}

function originalIn(cwd: string): string {
  const directory = join(cwd, 'app.db-quorlite');
  return join(directory, readdirSync(directory).find((name) => /^original-.*\.db$/.test(name))!);
}

describe.skipIf(process.platform !== 'linux')('inode', { timeout: 60_000 }, () => {
  test.for(['DELETE', 'WAL'])('an import in %s mode keeps it', (mode) => {
    const cwd = scratchDirectory();
    const path = join(cwd, 'app.db');
    // Without a close, the rows stay in the WAL.
    run(cwd, [], `db.exec('PRAGMA journal_mode = ${mode}; ${FILL}'); process.reallyExit(0);`);
    const ino = pinnedInode(path);
    const { mtimeMs } = statSync(path);
    const bytes = readFileSync(path);
    run(cwd, PRELOAD, "db.exec('INSERT INTO t VALUES (1)');");

    expect(statSync(path).ino).toBe(ino);
    expect(run(cwd, [], COUNT)).toBe('2');
    expect(() => run(cwd, [], "db.exec('DELETE FROM t')")).toThrow('readonly database');
    const original = originalIn(cwd);
    expect(readFileSync(original).equals(bytes)).toBe(true);
    expect(statSync(original).mtimeMs).toBeCloseTo(mtimeMs, -1);
    expect(run(cwd, [], `{ ${OPEN.replace("'app.db'", JSON.stringify(original))} ${COUNT} }`)).toBe(
      '1',
    );
  });

  test('an empty file keeps it', () => {
    const cwd = scratchDirectory();
    const path = join(cwd, 'app.db');
    writeFileSync(path, '');
    const ino = pinnedInode(path);
    run(cwd, PRELOAD, `db.exec('${FILL}');`);
    expect(statSync(path).ino).toBe(ino);
    expect(run(cwd, [], COUNT)).toBe('1');
  });

  test('it is not imported while its own process has it open in WAL mode', () => {
    const driver = JSON.stringify(join(ROOT, 'dist/node/better-sqlite3.js'));
    const code = `db.exec('PRAGMA journal_mode = WAL; ${FILL}');
      const open = () => new (require(${driver}))('app.db');
      try { open(); } catch (error) { console.log(error.code, error.message); }
      db.exec('INSERT INTO t VALUES (1)'); db.close();
      { const db = open(); ${COUNT} }`;
    expect(run(scratchDirectory(), [], code)).toMatch(/^SQLITE_BUSY .*in this process.*\n2$/s);
  });

  test('it is not imported while another program has it open in WAL mode', async () => {
    const cwd = scratchDirectory();
    const code = `${OPEN} db.exec('PRAGMA journal_mode = WAL; ${FILL}'); ${COUNT} process.stdin.resume();`;
    const other = spawn(NODE.command[0]!, ['-e', code], { cwd });
    onTestFinished(() => void other.kill('SIGKILL'));
    await once(other.stdout, 'data');
    const { ino } = statSync(join(cwd, 'app.db'));
    expect(() => run(cwd, PRELOAD, COUNT)).toThrow(/open in WAL mode.*errcode: 5,/s);
    other.kill('SIGKILL');
    await once(other, 'exit');
    expect(run(cwd, PRELOAD, COUNT)).toBe('1');
    expect(statSync(join(cwd, 'app.db')).ino).toBe(ino);
  });
});
