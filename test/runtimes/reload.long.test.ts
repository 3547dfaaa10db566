/** Each reload mode restarts a program that has a drop-in driver and an embedded node. A real signal still ends it. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../support/build.ts';
import { writeFiles } from '../support/doc-samples.ts';
import { withSqlite } from '../support/file-application.ts';
import { App } from '../support/framework-app.ts';
import { emptyProject } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';

const PRELOAD = './node_modules/quorlite/dist/node/register.js';
const RUNS = 'setInterval(() => {}, 1000);';

interface Mode {
  readonly runtime: 'bun' | 'deno' | 'node';
  readonly args: string;
  /** The program's last statement. */
  readonly last: string;
  /** What the runtime prints after the program has run. */
  readonly prints?: string;
  /** What the runtime exits with after the signal, as it does without Quorlite. */
  readonly exit?: number;
  readonly signal?: NodeJS.Signals;
}

const MODES: Mode[] = [
  { runtime: 'bun', args: '--watch', last: RUNS },
  { runtime: 'bun', args: '--hot', last: RUNS },
  { runtime: 'bun', args: 'test --watch', last: '', prints: 'Ran 0 tests' },
  { runtime: 'deno', args: 'run -A --watch', last: RUNS },
  { runtime: 'deno', args: 'run -R -W -E -N --watch-hmr', last: RUNS },
  { runtime: 'deno', args: 'run -A --watch', last: 'throw 1;', prints: 'Process failed' },
  { runtime: 'deno', args: 'test -A --no-check --watch', last: '', prints: 'Test finished' },
  // Its watcher ignores SIGTERM.
  {
    runtime: 'deno',
    args: 'serve -A --host=127.0.0.1 --port=0 --watch',
    last: 'export default { fetch: () => new Response() };',
    prints: 'Listening',
    signal: 'SIGINT',
    exit: 0,
  },
  { runtime: 'node', args: '--watch', last: RUNS, exit: 0 },
];

function program(version: number, last: string): string {
  return `import { DatabaseSync } from 'node:sqlite';
    import { startNode } from 'quorlite';
    const { client } = await startNode({ dataDir: './data', reuse: true, log: 'warn' });
    const sql = ['CREATE TABLE IF NOT EXISTS t (value)', 'INSERT OR IGNORE INTO t (rowid, value) VALUES (${version}, ${version})'];
    for (const statement of sql) await client.execute(statement);
    const { rows } = await client.queryOne('SELECT count(*) AS rows FROM t');
    new DatabaseSync('a.db').exec(sql.join(';'));
    console.log('rows: ' + rows);
    ${last}`;
}

for (const { runtime, args, last, prints = '', signal = 'SIGTERM', exit = signal } of MODES) {
  const { command, missing } = serverRuntime(runtime);
  test(`${runtime} ${args} ${prints} ${missing}`, {
    skip: missing !== '',
    timeout: 120_000,
  }, async () => {
    ensureBuilt();
    const folder = emptyProject();
    // Bun loses track of modules in a directory in which other files change.
    const file = join(folder, 'src/app.test.js');
    writeFiles(folder, {
      'package.json': '{ "type": "module", "dependencies": { "quorlite": "*" } }',
      'src/app.test.js': program(1, last),
    });
    const start = runtime === 'deno' ? command.slice(0, -2) : command;
    const preload = runtime === 'node' ? '--import' : '--preload';
    const env = { ...process.env, NO_COLOR: '1', QUORLITE_REPLICATED_FILES: 'a.db' };
    const app = new App([...start, ...args.split(' '), preload, PRELOAD, file], folder, 0, env);
    onTestFinished(async () => {
      await app.stop('SIGKILL');
      rmSync(folder, { recursive: true, maxRetries: 5 });
    });
    const ran = (rows: number): Promise<void> =>
      expect
        .poll(() => app.output, { timeout: 60_000 })
        .toMatch(new RegExp(`rows: ${rows}.*${prints}`, 's'));

    await ran(1);
    // Without truncating, so that the watcher never loads an empty file.
    writeFileSync(file, program(2, last), { flag: 'r+' });
    await ran(2);
    expect(await app.stop(signal)).toBe(exit);
    await expect.poll(() => withSqlite(join(folder, 'a.db')), { timeout: 30_000 }).toEqual([1, 2]);
  });
}
