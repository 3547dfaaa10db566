/** The synchronous drivers in written programs: where they match their originals, where they differ, and on other runtimes. */
import { beforeAll, describe, expect, test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { serverRuntime } from '../../../support/runtimes.ts';
import { lines, prologue, writtenPrograms } from './differential/cases.ts';
import { generateProgram } from './differential/generator.ts';
import { DRIVERS, type Driver, runPrograms, runtimeOf } from './differential/harness.ts';

const timeout = 180_000;

beforeAll(() => ensureBuilt());

/** Each call is followed by ` ==> ` and a part of its result. */
const DIFFERENCES = {
  common: lines`
    void $.a.function('twice', (n) => 2 * n) ==> undefined
    $.describe(() => $.a.exec("PRAGMA key = 'secret'")) ==> ["SQLITE_AUTH", "not-applied", undefined]
    $.describe(() => $.a.exec('PRAGMA quorlite_enable_sequence(t)')) ==> ["SQLITE_AUTH", "not-applied", undefined]
    $.describe(() => $.a.exec('INSERT INTO t VALUES (1, 1)')) ==> ["SQLITE_CONSTRAINT_UNIQUE", undefined, undefined]
    $.a.prepare('SELECT sum(twice(a)) a FROM t').get() ==> {a: 12}
    Object.entries($.a.prepare('SELECT NULL __proto__').get()) ==> [["__proto__", null]]`,
  'better-sqlite3': lines`
    $.a.loadExtension('x') ==> Native extensions cannot be loaded
    new m.default(3, { journalFd: 4 }) ==> Pass the file name instead
    void $.a.exec("INSERT INTO t VALUES (4, zeroblob(3000000))") ==> undefined
    $.fs.writeFileSync(file + '.copy-wal', 'of an earlier file') ==> undefined
    await $.a.backup(file + '.copy', { progress: () => void $.a.exec('DELETE FROM t') }) ==> remainingPages: 0
    $.fs.existsSync(file + '.copy-wal') ==> false
    new (await import('better-sqlite3')).default(file + '.copy').prepare('SELECT count(*) n, (SELECT * FROM pragma_integrity_check) a FROM t').get() ==> {n: 4, a: "ok"}`,
  'node-sqlite': lines`
    new m.DatabaseSync(':memory:', { allowExtension: true }).loadExtension('x') ==> Native extensions cannot be loaded
    ($.i = $.a.prepare('SELECT b FROM t').iterate(), $.i.next(), $.a.exec('ALTER TABLE t DROP COLUMN b')) ==> undefined
    [...$.i].map((row) => row.b) ==> ["b", null]
    $.describe(() => $.a.deserialize($.a.serialize())) ==> ["SQLITE_AUTH", "not-applied", undefined]
    $.a.function('back', () => $.call()) ?? void ($.s = $.a.prepare('SELECT back()')) ==> undefined
    ($.call = () => $.s.get())() ==> statement is already being executed
    ($.call = () => $.a.close(), $.s.get()) ==> database cannot be closed while in a callback
    $.describe(($.call = () => $.a.exec('SAVEPOINT s'), () => $.s.get())) ==> ["SQLITE_AUTH", "not-applied", undefined]
    void ([$.b, $.c] = [1, 2].map(() => $.open(':memory:')), [$.b, $.c].forEach((db) => db.exec('CREATE TABLE k (a PRIMARY KEY); CREATE TABLE l (a PRIMARY KEY)'))) ==> undefined
    void ($.session = $.b.createSession(), $.b.exec('INSERT INTO k VALUES (1); INSERT INTO l VALUES (1)')) ==> undefined
    $.c.applyChangeset($.session.changeset(), { filter(table) { if (table === 'l') throw new URIError('mine'); return true; } }) ==> URIError: mine
    [$.c.prepare('SELECT * FROM k').all(), $.c.isTransaction] ==> [[], false]`,
  'bun-sqlite': lines`
    $.a.loadExtension('x') ==> Native extensions cannot be loaded
    $.a.fileControl(m.constants.SQLITE_FCNTL_PERSIST_WAL, 0) ==> 12
    await new Promise((resolve) => { process.once('uncaughtException', resolve); $.a.onDelete = () => { throw new URIError('mine'); }; $.a.run('DELETE FROM t WHERE a = 1'); }) ==> URIError: mine
    void ($.s = $.a.prepare('SELECT count(*) n FROM t'), $.a.run('BEGIN; INSERT INTO t (a) VALUES (5)'), $.a.close()) ==> undefined
    [$.s.get(), $.open(file).run('DELETE FROM t').changes] ==> [{n: 2}, 2]`,
};

const DESCRIBE = `void ($.describe = (call) => {
  const { code, errcode, outcome, cause } = $.attempt(call);
  return [{ 23: 'SQLITE_AUTH', 2067: 'SQLITE_CONSTRAINT_UNIQUE' }[errcode] ?? code, outcome, cause?.name];
})`;

describe.for(DRIVERS)('%s', (driver: Driver) => {
  const runtime = runtimeOf(driver);
  const it = test.skipIf(runtime.missing);

  it(`matches its original in written programs ${runtime.missing}`, { timeout }, async () => {
    const programs = [...writtenPrograms(driver, 'memory'), ...writtenPrograms(driver, 'file')];
    const reports = await runPrograms(runtime, programs);
    expect(reports.length).toBe(programs.length);
    expect(reports.filter(({ differences }) => differences.length > 0)).toEqual([]);
  });

  it(`differs from its original as documented ${runtime.missing}`, { timeout }, async () => {
    const setup = [...prologue(driver, 'file'), DESCRIBE];
    const pairs = [...DIFFERENCES.common, ...DIFFERENCES[driver]].map((line) =>
      line.split(' ==> '),
    );
    const calls = [...setup, ...pairs.map(([call]) => call!)];
    const [report] = await runPrograms(runtime, [{ name: '', driver, calls, only: 'quorlite' }]);
    for (const [at, [call, part]] of pairs.entries())
      expect.soft(report!.results[setup.length + at], call).toContain(part);
  });
});

const RUNTIMES = (['node', 'deno', 'bun'] as const).map(serverRuntime);
const missing = RUNTIMES.find((runtime) => runtime.missing)?.missing ?? '';

test.skipIf(missing)(`every runtime gives the same results ${missing}`, { timeout }, async () => {
  const programs = DRIVERS.map((driver) => ({
    ...generateProgram(driver, 'file', 0, 60),
    only: 'quorlite' as const,
  }));
  const [reference, ...others] = RUNTIMES;
  const expected = await runPrograms(reference!, programs);
  for (const runtime of others)
    expect(await runPrograms(runtime, programs), runtime.name).toEqual(expected);
});
