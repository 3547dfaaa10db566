/** The manual's recipes for a Bun workspace and a Deno project, with the runtime's own package manager. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { writeFiles } from '../../support/doc-samples.ts';
import { serverRuntime } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';
import type { Run } from './single-file.ts';

/** Fails if it has the original driver. */
const CHECK = `import { DatabaseSync } from 'node:sqlite';
import { DatabaseSync as Replacement } from 'quorlite/node-sqlite';
if (DatabaseSync !== Replacement) throw new Error('not replaced');`;
const WRITE = `${CHECK} new DatabaseSync('app.db').exec('CREATE TABLE t (a)');`;

/** Runs a tool in watch mode until it has restarted once. */
const WATCH = `import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
const save = (run) => writeFileSync('watched.mjs', "import './server/tool.mjs'; console.log('run " + run + "');");
save(1);
const deno = spawn('deno', ['run', '-A', '--watch', 'watched.mjs'], { stdio: ['ignore', 'pipe', 'inherit'] });
let saving;
process.exitCode = 1;
for await (const output of deno.stdout) {
  // Deno may not be watching yet.
  saving ??= setInterval(save, 2000, 2);
  if (!output.includes('run 2')) continue;
  process.exitCode = 0;
  break;
}
clearInterval(saving);
deno.kill('SIGKILL');`;

/** The lines of a script that starts the commands together, and fails if one does. */
function together(...commands: string[]): string[] {
  return [
    ...commands.map((command, at) => `${command} & job${at}=$!`),
    ...commands.map((_, at) => `wait $job${at} || failed=1`),
    'test -z "$failed"',
  ];
}

const GUIDE = 'guides/drop-in/projects';

function sample(page: string, text: string): string {
  return fencedBlocks(`docs/${page}.md`).find(({ code }) => code.includes(text))!.code;
}

export function testExistingProjects(scratch: () => string, tarball: () => string, run: Run): void {
  function shell(folder: string, ...lines: string[]): Promise<string> {
    const script = [
      `export PATH="${join(ROOT, 'test/runtimes/node_modules/.bin')}:$PATH"`,
      `export DENO_DIR="${scratch()}/deno" BUN_INSTALL_CACHE_DIR="${scratch()}/bun"`,
      'export DENO_NO_UPDATE_CHECK=1 DENO_TLS_CA_STORE=system,mozilla',
      ...lines,
    ].join('\n');
    return run('sh', ['-ec', script.replaceAll('/path/to/quorlite.tgz', tarball())], folder);
  }

  function project(name: string, files: Record<string, string>): string {
    const folder = join(scratch(), name);
    writeFiles(folder, files);
    return folder;
  }

  test.skipIf(serverRuntime('bun').missing)(
    'in a Bun workspace, bunfig.toml reaches scripts, tests and tools for Node.js',
    async () => {
      const folder = project('bun workspace', {
        'package.json': '{ "workspaces": ["server"] }',
        'bunfig.toml': /\[run\].*/s.exec(sample(GUIDE, 'preload ='))![0],
        'server/package.json': '{ "name": "server", "scripts": { "migrate": "node check.mjs" } }',
        'server/bunfig.toml': sample(GUIDE, 'preload ='),
        'server/.env': 'QUORLITE_REPLICATED_FILES=app.db',
        'server/app.mjs': WRITE,
        'server/check.mjs': CHECK,
        'server/app.test.mjs': CHECK,
      });
      await shell(
        join(folder, 'server'),
        'bun add /path/to/quorlite.tgz',
        'bun app.mjs; bun test; bun run migrate',
        'cd ..; bun --filter server migrate',
      );
      expect(existsSync(join(folder, 'server/.quorlite'))).toBe(true);
    },
    180_000,
  );

  test.skipIf(serverRuntime('deno').missing).each([
    ['project', {}, {}],
    ['project with a package.json', {}, { 'package.json': '{}' }],
    ['workspace', { workspace: ['./server'] }, { 'server/deno.json': '{}' }],
  ])(
    'in a Deno %s that links the package, one variable reaches tasks and tests, also if they start together',
    async (kind, config, files) => {
      const folder = project(`deno ${kind}`, {
        ...files,
        'deno.json': JSON.stringify({
          ...JSON.parse(sample('installation', '"links"')),
          ...config,
          tasks: { start: 'deno run -A server/app.mjs' },
        }),
        'server/app.mjs': WRITE,
        'server/app.test.mjs': CHECK,
        'server/tool.mjs': `import 'ms'; ${CHECK}`,
        'watch.mjs': WATCH,
      });
      const installed = join(folder, 'node_modules/quorlite/package.json');
      await shell(
        folder,
        sample('installation', 'tar -xzf'),
        sample('installation', 'deno install'),
        'deno add npm:ms',
        sample('installation', 'deno install'),
      );
      // It disappears if Deno copies the package again.
      writeFileSync(`${installed}.witness`, '');
      await shell(
        folder,
        sample(GUIDE, 'NODE_OPTIONS').replace('third_party', 'node_modules'),
        ...together(
          'deno task start',
          'deno test -A --no-check',
          'deno run -A server/tool.mjs',
          'node watch.mjs',
        ),
      );
      expect(existsSync(join(folder, '.quorlite'))).toBe(true);
      expect(existsSync(`${installed}.witness`)).toBe(true);
    },
    180_000,
  );

  test.skipIf(serverRuntime('deno').missing).each(['none', 'auto'])(
    'with nodeModulesDir %s, one variable gives the unpacked drivers to tasks and type-checked tests that start together',
    async (nodeModulesDir) => {
      const write = (table: string): string => `import Database from 'better-sqlite3';
        import { DatabaseSync } from 'node:sqlite';
        new DatabaseSync('app.db').exec('CREATE TABLE ${table} (a)');
        new Database('app.db').exec('INSERT INTO ${table} VALUES (1)');`;
      const folder = project(`deno unpacked ${nodeModulesDir}`, {
        'deno.json': JSON.stringify({
          nodeModulesDir,
          exclude: ['third_party'],
          imports: { 'better-sqlite3': 'npm:better-sqlite3@12' },
          tasks: { start: 'deno run -A app.mjs' },
        }),
        'app.mjs': write('of_task'),
        'tool.mjs': write('of_tool'),
        'serve.js': sample(GUIDE, '// serve.js'),
        'main.ts': `${write('of_server')} setTimeout(Deno.exit); export default { fetch: () => new Response() };`,
        'app.test.ts': `import { DatabaseSync } from 'node:sqlite';
          Deno.test('it writes', () => new DatabaseSync('app.db').exec('CREATE TABLE of_test (a)'));`,
      });
      const output = await shell(
        folder,
        'deno install',
        sample('installation', 'tar -xzf'),
        sample(GUIDE, 'NODE_OPTIONS'),
        ...together('deno task start', 'deno test -A', 'deno run -A tool.mjs'),
        'deno serve -A --host 127.0.0.1 --port 0 serve.js',
        'deno run -A third_party/quorlite/dist/node/quorlite.js export all.sql --data-dir .quorlite --database app.db',
        'cat all.sql',
      );
      expect(output.match(/CREATE TABLE of_\w+|INSERT INTO "?of_\w+/g)).toHaveLength(7);
    },
    180_000,
  );

  test.skipIf(serverRuntime('deno').missing)(
    'in a Deno project without node_modules, the unpacked package needs no other package',
    async () => {
      const folder = project('deno unpacked', {
        'deno.json': '{ "nodeModulesDir": "none" }',
        'app.ts': `import { DatabaseSync } from 'node:sqlite';
          new DatabaseSync('app.db').exec('CREATE TABLE t (a)');`,
        'node.mjs': `import { connect, startNode } from './third_party/quorlite/dist/node/deno.js';
          const node = await startNode({ dataDir: 'data', listen: '127.0.0.1:0', log: 'warn' });
          const db = connect(node.url);
          console.log(await db.queryOne("SELECT 'ab' REGEXP 'b$' AS found"));
          await db.close();
          await node.shutdown();`,
      });
      const output = await shell(
        folder,
        'export NO_COLOR=1',
        sample('installation', 'tar -xzf'),
        'QUORLITE_REPLICATED_FILES=app.db deno run -A --no-npm --preload ./third_party/quorlite/dist/node/register.js app.ts',
        sample('installation', '--help').replace(' -A ', ' -A --no-npm '),
        'deno run -A --no-npm node.mjs',
      );
      expect(output).toContain('{ found: 1 }');
      expect(existsSync(join(folder, '.quorlite'))).toBe(true);
    },
    180_000,
  );

  test.skipIf(serverRuntime('deno').missing).each(['none', 'auto'])(
    'as a member of a Deno workspace with nodeModulesDir %s, the preload and a node start together',
    async (nodeModulesDir) => {
      const folder = project(`deno ${nodeModulesDir}`, {
        'deno.json': JSON.stringify({
          ...JSON.parse(sample('installation', '"workspace"')),
          nodeModulesDir,
        }),
        'app.mjs': WRITE,
        'node.mjs':
          "import { startNode } from 'quorlite'; await (await startNode({ log: 'warn' })).shutdown();",
      });
      await shell(
        folder,
        sample('installation', 'tar -xzf'),
        sample('installation', 'npm pkg delete'),
        ...together(
          'QUORLITE_REPLICATED_FILES=app.db deno run -A --preload ./third_party/quorlite/dist/node/register.js app.mjs',
          'deno run -A node.mjs',
        ),
      );
      expect(existsSync(join(folder, '.quorlite'))).toBe(true);
      expect(existsSync(join(folder, 'node_modules'))).toBe(nodeModulesDir === 'auto');
    },
    180_000,
  );
}
