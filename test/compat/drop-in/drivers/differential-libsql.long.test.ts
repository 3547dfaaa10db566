/** The libsql driver in written programs: where it matches the original packages, and where it differs. */
import { beforeAll, expect, test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { NODE, type ServerRuntime, serverRuntime } from '../../../support/runtimes.ts';
import { lines } from './differential/cases.ts';
import { type LibsqlDriver, runPrograms } from './differential/harness.ts';
import { libsqlPrograms, libsqlPrologue } from './differential/libsql-cases.ts';

const timeout = 180_000;
const runtime = NODE;

beforeAll(() => ensureBuilt());

/** Each call is followed by ` ==> ` and a part of its result. */
async function expectResults(
  driver: LibsqlDriver,
  expectations: string[],
  on: ServerRuntime = runtime,
): Promise<void> {
  const setup = libsqlPrologue(driver, 'file');
  const pairs = expectations.map((line) => line.split(' ==> '));
  const calls = [...setup, ...pairs.map(([call]) => call!)];
  const [report] = await runPrograms(on, [{ name: '', driver, calls, only: 'quorlite' }]);
  for (const [at, [call, part]] of pairs.entries())
    expect.soft(report!.results[setup.length + at], call).toContain(part);
}

test('matches libsql and @libsql/client', { timeout }, async () => {
  const drivers = [
    'libsql-local',
    'libsql-local-promise',
    'libsql-client',
    'libsql-client-0.14',
  ] as const;
  const programs = drivers.flatMap((driver) => [
    ...libsqlPrograms(driver, 'memory'),
    ...libsqlPrograms(driver, 'file'),
  ]);
  const reports = await runPrograms(runtime, programs);
  expect(reports.length).toBe(programs.length);
  expect(reports.filter(({ differences }) => differences.length > 0)).toEqual([]);
  // A mistake in the programs would make both sides fail alike.
  for (const [at, { name, succeeded }] of reports.entries())
    expect(succeeded, name).toBeGreaterThan(programs[at]!.calls.length / 3);
});

test('differs from libsql as documented', { timeout }, async () => {
  await expectResults(
    'libsql-local',
    lines`
      $.a.exec('INSERT INTO t (a) VALUES (4); ALTER TABLE t ALTER COLUMN "b" TO "b" TEXT NOT NULL') ==> does not support libSQL's ALTER COLUMN
      $.a.prepare('CREATE TABLE r (a) RANDOM ROWID') ==> does not support libSQL's RANDOM ROWID
      $.a.exec("CREATE FUNCTION f LANGUAGE wasm AS x'00'") ==> does not support libSQL's WebAssembly functions
      $.a.exec('SELEC; CREATE TABLE r (a) RANDOM ROWID') ==> near "SELEC": syntax error
      $.a.prepare('SELECT reverse(b) FROM t') ==> no such function: reverse
      $.a.prepare('SELECT sqrt(-1) a').all() ==> [{a: null}]
      $.a.loadExtension('x') ==> Native extensions cannot be loaded
      $.a.prepare('SELECT ?').get([true]) ==> can only bind
      $.a.prepare('SELECT ?').get({}) ==> Parameter 1 has no name
      ($.s = $.a.prepare('SELECT ? a')).all([new Float32Array([1, 2]).subarray(1)]) ==> ArrayBuffer(00000040)
      $.a.prepare('INSERT INTO t (a) VALUES (5) RETURNING a').run().changes ==> 1
      $.a.transaction(() => $.a.transaction(() => 'nested')())() ==> "nested"
      [$.a.exec('BEGIN; DELETE FROM t'), $.a.close(), $.a.inTransaction] ==> false
      $.s.get() ==> The database connection is not open
      new m.default(file).prepare('SELECT count(*) n FROM t').all() ==> [{n: 5}]`,
  );
});

test('rebuilds the vector indexes of a libSQL file', { timeout }, async () => {
  await expectResults(
    'libsql-local',
    lines`
      void ($.old = file + '.old', $.b = new (await import('libsql')).default($.old)) ==> undefined
      $.b.exec("CREATE TABLE v (e F32_BLOB(2)); CREATE INDEX v_e ON v (libsql_vector_idx(e, 'metric=l2')); INSERT INTO v VALUES (vector32('[1, 0]')), (vector32('[0, 1]')), ('[9, 9]')") ==> undefined
      $.b.close() ==> undefined
      void ($.r = new m.default('file:' + $.old + '?mode=ro')) ==> undefined
      $.r.prepare("SELECT id FROM vector_top_k('v_e', '[0, 2]', 1)").all() ==> [{id: 2}]
      void ($.a = new m.default($.old)) ==> undefined
      await $.all("SELECT id FROM vector_top_k('v_e', '[0, 2]', 3)") ==> [{id: 2}, {id: 1}, {id: 3}]
      await $.all('SELECT name FROM sqlite_schema') ==> [{name: "v"}, {name: "v_e"}]
      [$.a.exec('DELETE FROM v WHERE rowid = 1'), $.a.pragma('integrity_check')] ==> "ok"`,
  );
});

// It opens one for each transaction, and closes none. The loop never lets the event loop turn.
for (const on of [runtime, serverRuntime('bun')])
  test.skipIf(on.missing)(
    `${on.name} frees the connections that @libsql/client 0.14 abandons ${on.missing}`,
    { timeout },
    async () => {
      await expectResults(
        'libsql-client-0.14',
        lines`
      await (async () => { for (let at = 0; at < 100; at++) { const t = await $.a.transaction(); await t.execute('DELETE FROM t'); await t.commit(); } })() ==> undefined
      process.memoryUsage.rss() < 2 ** 29 ==> true`,
        on,
      );
    },
  );
