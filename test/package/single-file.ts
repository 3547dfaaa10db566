/** One program in five shapes: as it is, as one file for Node in both module formats and for Deno, and as an executable of Bun. */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fencedBlocks } from '../docs/blocks.ts';
import { serverRuntime } from '../kit/runtimes.ts';
import { ROOT } from '../tidy/source.ts';

/** Writes, then reads for so long that a thread does it, and says how many there are. */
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

/** Tests with the package that is installed in `user()`. What was built runs in a folder where nothing else is. */
export function testSingleFiles(user: () => string, run: Run): void {
  /** Runs the command of a guide beside the program, and what it wrote in a folder of its own. */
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
    test('as it is', async () => {
      writeFileSync(join(user(), 'app.js'), PROGRAM);
      expect(await run(process.execPath, ['app.js'], user())).toBe(OUTPUT);
    }, 60_000);

    test.each(['app.cjs', 'app.mjs'])(
      'as one file for Node: %s',
      async (file) => {
        expect(await builtAndRun('node', `--outfile=${file}`, file)).toBe(OUTPUT);
      },
      60_000,
    );

    test.skipIf(serverRuntime('deno').missing !== '')(
      'as one file for Deno',
      async () => {
        expect(await builtAndRun('deno', 'deno bundle', 'app.bundle.js')).toBe(OUTPUT);
      },
      120_000,
    );

    const bun = serverRuntime('bun');
    test.skipIf(bun.missing !== '')(
      'as an executable of Bun',
      async () => {
        expect(await builtAndRun('bun', '--outfile app', 'app')).toBe(OUTPUT);
      },
      120_000,
    );
  });
}
