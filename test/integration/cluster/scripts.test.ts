/**
 * SQL scripts run by the CLI against a node: error positions, summaries, encodings and file names.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { ensureBuilt } from '../../support/build.ts';
import { type CommandResult, type RunOptions, run, runHere } from '../../support/cli.ts';

let folder = '';
let node: RunningNode;

beforeAll(async () => {
  ensureBuilt();
  folder = mkdtempSync(join(tmpdir(), 'quorlite-scripts-'));
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
});
afterAll(async () => {
  await node.shutdown();
  rmSync(folder, { recursive: true });
});

/** `quorlite sql ARGS` in the folder of the scripts. */
function sql(args: readonly string[], options: RunOptions = {}): Promise<CommandResult> {
  return run(['sql', node.url, ...args], { cwd: folder, ...options });
}

/** Runs `quorlite sql ARGS` in this process, which has a different working directory. */
function sqlHere(args: readonly string[]): Promise<CommandResult> {
  return runHere(['sql', node.url, ...args]);
}

function save(name: string, text: string | Uint8Array): string {
  writeFileSync(join(folder, name), text);
  return name;
}

function utf16(text: string): Buffer {
  return Buffer.from(`\ufeff${text}`, 'utf16le');
}

test('a script prints its rows and one summary of all changes', async () => {
  const inserts = Array.from({ length: 40 }, (_, i) => `INSERT INTO many VALUES (${i}, 'a;\nb');`);
  const script = `CREATE TABLE many (a, b);\n${inserts.join('\n')}\nSELECT count(*) AS n FROM many;`;
  expect(await sql([], { input: script })).toEqual({
    code: 0,
    stdout: ' n\n──\n40\n',
    stderr: '42 statements, 40 rows changed\n',
  });
  const again = await sql(['--json'], {
    input: 'DELETE FROM many WHERE a < 2;\nSELECT 1 AS one;',
  });
  const [written, rows] = again.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(written).toMatchObject({ rowsAffected: 2 });
  expect(rows).toEqual([{ one: 1 }]);
  expect(again.stderr).toBe('');
});

describe('an error names file and line', () => {
  const SCRIPT =
    "-- one\nCREATE TABLE IF NOT EXISTS p (a UNIQUE);\n\nINSERT INTO p\n  VALUSE (1);\nSELECT 'never';";

  test('of a file', async () => {
    const { code, stdout, stderr } = await sql(['-f', save('with space.sql', SCRIPT)]);
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toBe(
      'error SQL_ERROR: with space.sql:5: near "VALUSE": syntax error (SQLITE_ERROR)\n' +
        '    VALUSE (1);\n    ^\n' +
        'before the error: 1 statement, 0 rows changed; these changes remain applied\n',
    );
  });

  test('of a file included with .read, also in JSON', async () => {
    save('inner.sql', SCRIPT);
    const args = ['--json', '-f', save('outer.sql', "SELECT 1;\n.read 'inner.sql'\n")];
    const { stderr } = await sql(args);
    expect(JSON.parse(stderr).error).toMatchObject({
      code: 'SQL_ERROR',
      message: 'near "VALUSE": syntax error',
      file: 'inner.sql',
      line: 5,
    });
  });

  test('of a pipe', async () => {
    expect((await sql([], { input: SCRIPT })).stderr).toMatch(
      /^error SQL_ERROR: standard input:5: near/,
    );
    const twice = 'INSERT INTO p VALUES (7);\n\n/* again */ INSERT INTO p\nVALUES (7);';
    expect((await sql([], { input: twice })).stderr).toMatch(
      /^error SQL_CONSTRAINT: standard input:3: UNIQUE .*\nbefore the error: 1 statement, 1 row changed/,
    );
  });

  test.skipIf(process.platform !== 'linux')('of standard input that is a file', async () => {
    const { stderr } = await sql([], { inputFile: join(folder, save('schema.sql', SCRIPT)) });
    expect(stderr).toMatch(/^error SQL_ERROR: schema\.sql:5: near/);
  });
});

describe('encodings', () => {
  const SCRIPT =
    "CREATE TABLE IF NOT EXISTS towns (name);\nINSERT INTO towns VALUES ('München\n東京');\n";
  const latin = Buffer.from(SCRIPT.replace('東京', '\xdf'), 'latin1');

  test.each([
    ['UTF-8 with a mark', `\ufeff${SCRIPT}`],
    ['UTF-16', utf16(SCRIPT)],
    ['UTF-16, high byte first', utf16(SCRIPT).swap16()],
    ['Windows line ends', SCRIPT.replaceAll('\n', '\r\n')],
    ['carriage returns alone', `-- towns\r${SCRIPT.replaceAll('\n', '\r')}`],
    ['two files put together', `\ufeff${SCRIPT}\ufeffSELECT 1;`],
  ])('%s', async (_, bytes) => {
    const file = save('towns.sql', bytes);
    // A pipe is decoded incrementally and needs a child process; a file does not.
    const path = join(folder, file);
    const ways = [
      sqlHere(['-f', path]),
      sqlHere(['-c', `.read ${path}`]),
      sql([], { input: bytes }),
    ];
    for (const { code, stderr } of await Promise.all(ways)) {
      const sum = expect.stringMatching(/^[23] statements, 1 row changed\n$/);
      expect({ code, stderr }).toEqual({ code: 0, stderr: sum });
    }
    const { rows } = await node.client.queryRaw('SELECT name, count(*) FROM towns GROUP BY name');
    expect(rows).toEqual([['München\n東京', 3]]);
    await node.client.execute('DELETE FROM towns');
  });

  test('a file with invalid UTF-8 anywhere is rejected before its first statement runs', async () => {
    const text = `CREATE TABLE half (a);\n${'SELECT 1;\n'.repeat(20_000)}`;
    const file = join(folder, 'legacy.sql');
    save('legacy.sql', Buffer.concat([Buffer.from(text), latin]));
    for (const args of [
      ['-f', file],
      ['-c', `.read ${file}`],
    ]) {
      const { code, stdout, stderr } = await sqlHere(args);
      expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
      expect(stderr).toMatch(
        /^error BAD_REQUEST: .*legacy\.sql:20003: the file is not valid UTF-8\n/,
      );
      expect(stderr).toMatch(/save the file as UTF-8/);
    }
    expect(await node.client.query("SELECT 1 FROM sqlite_schema WHERE name = 'half'")).toEqual([]);
    expect((await sql([], { input: latin })).stderr).toMatch(
      /standard input:2: the file is not valid UTF-8/,
    );
  });
});

test('an error in a dump of SQLite names the line of its statement, and nothing is applied', async () => {
  const lines = [
    'PRAGMA foreign_keys=OFF;',
    'BEGIN TRANSACTION;',
    'CREATE TABLE dumped (id INTEGER PRIMARY KEY);',
    '',
    'INSERT INTO dumped VALUES(7);',
    'INSERT INTO dumped VALUES(7);',
    'COMMIT;',
  ];
  const file = join(folder, save('dump.sql', lines.join('\r\n')));
  const { stderr } = await sqlHere(['-f', file]);
  expect(stderr).toMatch(/^error SQL_CONSTRAINT: .*dump\.sql:6: UNIQUE .*\n$/);
  expect(await node.client.query("SELECT 1 FROM sqlite_schema WHERE name = 'dumped'")).toEqual([]);
});

describe('BEGIN … COMMIT is one transaction', () => {
  const tables = () =>
    node.client.query("SELECT name FROM sqlite_schema WHERE name IN ('whole', 'gone')");

  test('statements before a ROLLBACK run, and are undone', async () => {
    await node.client.batch('CREATE TABLE tried (a UNIQUE); INSERT INTO tried VALUES (1)');
    const count = 'SELECT count(*) AS n FROM tried;';
    const dryRun = `BEGIN; INSERT INTO tried VALUES (2); ${count} ROLLBACK; ${count}`;
    for (const before of ['', 'PRAGMA foreign_keys = OFF;', 'CREATE TEMP TABLE scratch (a);']) {
      const { stdout, stderr } = await sqlHere(['-c', before + dryRun, '--format', 'csv']);
      expect([stdout.match(/\d/g), stderr]).toEqual([['2', '1'], '']);
    }
    const wrong = save('wrong.sql', 'BEGIN;\nINSERT INTO tried VALUES (1);\nROLLBACK;');
    const { code, stderr } = await sqlHere(['-f', join(folder, wrong)]);
    expect([code, stderr]).toEqual([1, expect.stringContaining('wrong.sql:2: UNIQUE')]);
  });

  test('it is atomic; ROLLBACK and a missing COMMIT apply nothing', async () => {
    const input = `BEGIN;\nCREATE TABLE gone (a);\nROLLBACK;
BEGIN IMMEDIATE;\nCREATE TABLE whole (a UNIQUE);\nINSERT INTO whole VALUES (1);\nEND TRANSACTION;
begin;\nCREATE TABLE gone (a);\nINSERT INTO whole VALUES (2)`;
    expect(await sql([], { input })).toEqual({
      code: 1,
      stdout: '',
      stderr: `error BAD_REQUEST: standard input:8: the script ends before the COMMIT of this transaction, so the transaction was not applied
  check whether the file is truncated; otherwise end it with COMMIT;
before the error: 3 statements, 1 row changed; these changes remain applied
`,
    });
    expect(await tables()).toEqual([{ name: 'whole' }]);
    const twice = 'BEGIN;\nCREATE TABLE gone (a);\nINSERT INTO whole\nVALUES (1);\nCOMMIT;';
    const path = join(folder, save('twice.sql', twice));
    for (const args of [
      ['-f', path],
      ['-c', `.read ${path}`],
    ]) {
      expect((await sqlHere(args)).stderr).toMatch(/^error SQL_CONSTRAINT: .*twice\.sql:3: UNIQUE/);
    }
    const reads = await sqlHere(['-c', `BEGIN;\nCREATE TABLE gone (a);\n.read ${path}\nCOMMIT;`]);
    expect(reads).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/not allowed inside a transaction/),
    });
    expect(await tables()).toEqual([{ name: 'whole' }]);
  });

  test('a transaction larger than a log entry is rejected, and the error names the setting', async () => {
    const row = `INSERT INTO gone VALUES ('${'x'.repeat(500_000)}');\n`;
    const input = `BEGIN;\nCREATE TABLE gone (a);\n${row.repeat(34)}COMMIT;`;
    const { code, stderr } = await sql([], { input });
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr: expect.stringMatching(
        /^error ENTRY_TOO_LARGE: standard input:2: .* 16777216 \(cluster setting entryBytes\); it was not applied/,
      ),
    });
    expect(await tables()).toEqual([{ name: 'whole' }]);
  });
});

test('AUTOINCREMENT counters in a SQLite dump are restored', async () => {
  const dump = `PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE strict(id integer primary key autoincrement, a text not null check(length(a)>1));
INSERT INTO strict VALUES(1,'xx');
CREATE TABLE IF NOT EXISTS "it's free"(rowid text, id integer primary key autoincrement);
INSERT INTO "it's free" VALUES('q',4);
CREATE TABLE seen(x);
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('strict',7);
INSERT INTO sqlite_sequence VALUES('it''s free',9);
CREATE TRIGGER tr after insert on strict begin insert into seen values(new.id); end;
COMMIT;
`;
  // Python writes the counters after the triggers.
  const [head, counters = '', trigger] = dump.split(/(DELETE FROM(?:.*\n){3})/);
  const python = `${head}${trigger}`.replace('COMMIT;', `${counters}COMMIT;`);
  for (const text of [dump, python]) {
    const path = join(folder, save('counters.sql', text));
    expect(await sqlHere(['-f', path])).toEqual({
      code: 0,
      stdout: '',
      stderr: '7 statements, 2 rows changed\n',
    });
    await node.client.execute("INSERT INTO strict (a) VALUES ('yy')");
    await node.client.execute('INSERT INTO "it\'s free" (rowid) VALUES (NULL)');
    const { rows } = await node.client.queryRaw(`SELECT 's', id FROM strict
      UNION ALL SELECT 'f', id FROM "it's free" UNION ALL SELECT 't', x FROM seen`);
    expect(rows).toEqual([
      ['s', 1],
      ['s', 8],
      ['f', 4],
      ['f', 10],
      ['t', 8],
    ]);
    await node.client.batch('DROP TABLE strict; DROP TABLE "it\'s free"; DROP TABLE seen');
  }
});

test('invalid script files are reported, and file names may contain spaces', async () => {
  expect(await sql(['-f', 'nowhere.sql'])).toMatchObject({
    code: 2,
    stderr: `error nowhere.sql: there is no such file in ${folder}\n`,
  });
  expect((await sqlHere(['-f', folder])).stderr).toMatch(/this is a directory, not a file\n$/);
  const path = (name: string, text: string) => join(folder, save(name, text));
  const empty = path('empty.sql', '-- nothing\n');
  expect(await sqlHere(['-f', empty])).toEqual({
    code: 0,
    stdout: '',
    stderr: `${empty} contains no statements\n`,
  });
  const web = path('web.sql', 'SELECT\n  ‘a’;');
  expect((await sqlHere(['-f', web])).stderr).toMatch(
    /web\.sql:2: .*\n(.*\n)+ +replace U\+2018 .* with '/,
  );
  const towns = path('my towns.sql', 'SELECT 5 AS five');
  expect((await sqlHere(['-c', `.read "${towns}"`])).stdout).toContain('five');
  expect((await sqlHere(['-c', `.read ${towns}`])).stderr).toContain(`.read "${towns}"`);
  const round = join(folder, 'round.sql');
  save('round.sql', `SELECT 1;\n.read ${round}`);
  expect((await sqlHere(['-f', round])).stderr).toMatch(/round\.sql:2: .*reads itself/);
});

test('a table rebuild with foreign keys off preserves child rows; an error names its line', async () => {
  const rebuild = (copy: string) => `PRAGMA foreign_keys=OFF;
BEGIN;
CREATE TABLE parent_new (id INTEGER PRIMARY KEY, name);
${copy};
DROP TABLE parent;
ALTER TABLE parent_new RENAME TO parent;
COMMIT;
PRAGMA foreign_keys=ON;
SELECT count(*) AS n FROM child;`;
  const schema =
    'CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (p REFERENCES parent ON DELETE CASCADE);';
  const rows = 'INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1), (1);';
  expect(await sql(['-c', `${schema}${rows}`])).toMatchObject({ code: 0 });
  const failed = await sql([
    '-f',
    save('rebuild.sql', rebuild('INSERT INTO parent_new SELECT nope')),
  ]);
  expect(failed.stderr).toContain('rebuild.sql:4: no such column: nope');
  const done = await sql([], {
    input: rebuild('INSERT INTO parent_new (id) SELECT id FROM parent'),
  });
  expect(done).toEqual({
    code: 0,
    stdout: 'n\n─\n2\n',
    stderr: '7 statements, 1 row changed\n',
  });
});

test('bench keeps a table that has the name of its own', async () => {
  await node.client.batch('CREATE TABLE _bench (a); INSERT INTO _bench VALUES (1)');
  const flags = ['--seconds', '0.1', '-c', '1', '--workloads', 'insert'];
  expect((await runHere(['bench', node.url, ...flags])).stderr).toContain('DROP TABLE _bench');
  expect(await node.client.query('SELECT a FROM _bench')).toEqual([{ a: 1 }]);
});
