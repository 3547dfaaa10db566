/**
 * Runs one program in five forms: unbundled, bundled for Node.js as CommonJS and ESM, bundled for
 * Deno, and as a Bun executable.
 */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { serverRuntime } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';

/** Writes, runs a read that is long enough to move to a thread, and prints the thread count. */
const PROGRAM = `import { startNode } from 'quorlite';

async function main() {
  const node = await startNode({ dataDir: './single', listen: '127.0.0.1:0', log: 'error' });
  const db = node.client;
  await db.execute('CREATE TABLE t (v TEXT)');
  await db.execute('INSERT INTO t VALUES (?)', ['written']);
  const count = 'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 3000000) SELECT count(*) AS n FROM c';
  for await (const { n } of db.stream(count)) console.log(n);
  console.log((await db.queryOne('SELECT v FROM t')).v);
  console.log(/^quorlite_reader_threads \\d+$/m.exec(await (await fetch(node.url + '/metrics')).text())[0]);
  await node.shutdown();
}
main();
`;
const OUTPUT = '3000000\nwritten\nquorlite_reader_threads 1\n';

/** Where the bundlers are. */
const BINS = [ROOT, join(ROOT, 'test', 'runtimes')]
  .map((folder) => join(folder, 'node_modules', '.bin'))
  .join(':');

/** `deno bundle` fetches esbuild from npm once, and should trust the certificates that this machine trusts. */
const DENO = 'DENO_NO_UPDATE_CHECK=1 DENO_TLS_CA_STORE=system,mozilla';

/** Runs a command in a folder; its output, or a failed expectation. */
export type Run = (command: string, args: readonly string[], cwd: string) => Promise<string>;

/**
 * Registers tests for the package installed in `user()`. Each bundle runs in an otherwise empty
 * directory.
 */
export function testSingleFiles(user: () => string, run: Run): void {
  /** Runs a guide's build command on the program, then runs the output in a separate directory. */
  async function builtAndRun(
    guide: 'node' | 'deno' | 'bun',
    command: string,
    file: string,
  ): Promise<string> {
    const text = fencedBlocks(`docs/guides/${guide}.md`).find(({ code }) => code.includes(command));
    const [source] = /\bapp\.[jt]s\b/.exec(text!.code)!;
    writeFileSync(join(user(), source), PROGRAM);
    await run(
      'sh',
      ['-c', `export ${DENO} PATH=${BINS}:$PATH; ${text!.code.replace('npx ', '')}`],
      user(),
    );
    const target = join(user(), '..', file);
    mkdirSync(target);
    copyFileSync(join(user(), file), join(target, file));
    if (guide === 'bun') return run(join(target, file), [], target);
    const [runtime, ...flags] = serverRuntime(guide).command;
    return run(runtime!, [...flags, file], target);
  }

  describe('a program', () => {
    test('runs unbundled', async () => {
      writeFileSync(join(user(), 'app.js'), PROGRAM);
      expect(await run(process.execPath, ['app.js'], user())).toBe(OUTPUT);
    }, 60_000);

    test.each(['app.cjs', 'app.mjs'])(
      'runs as a single file on Node.js: %s',
      async (file) => {
        expect(await builtAndRun('node', `--outfile=${file}`, file)).toBe(OUTPUT);
      },
      60_000,
    );

    test.skipIf(serverRuntime('deno').missing !== '')(
      'runs as a single file on Deno',
      async () => {
        expect(await builtAndRun('deno', 'deno bundle', 'app.bundle.js')).toBe(OUTPUT);
      },
      120_000,
    );

    const bun = serverRuntime('bun');
    test.skipIf(bun.missing !== '')(
      'runs as a Bun executable',
      async () => {
        expect(await builtAndRun('bun', '--outfile app', 'app')).toBe(OUTPUT);
      },
      120_000,
    );
  });
}
