/**
 * The tarball that would be published: its contents, its exports, and that it works in another folder, where npm has
 * installed it. If it needs a build, that uses a copy of the sources, so that other tests keep the `dist` that they run from.
 */

import { execFile } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { isBuiltWithTypes } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { ROOT } from '../../support/source.ts';
import { testExistingProjects } from './existing-projects.ts';
import { testOverrides } from './overrides.ts';
import { testSingleFiles } from './single-file.ts';
import { testWorkerTypes } from './worker-types.ts';

/** The inputs of the package build, besides its dependencies. */
const SOURCES =
  /^(src|wasm|worker|ui|overrides|scripts|docs|examples|package\.json|tsconfig.*\.json|README\.md|LICENSE|CHANGELOG\.md)$/;

const OWN_TYPESCRIPT: string = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  .devDependencies.typescript;

let scratch = '';
/** The copy in which the package is built, and the user's folder in which it is installed. */
let source = '';
let user = '';

interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** The output of packing, and the tarball's path. */
let packed: Ran = { code: 1, stdout: '', stderr: 'not packed yet' };
let tarball = '';
let installation: Ran;

function run(command: string, args: readonly string[], cwd: string): Promise<Ran> {
  return new Promise((resolve) => {
    execFile(command, args, { cwd, maxBuffer: 1 << 26 }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : 1, stdout, stderr });
    });
  });
}

async function must(command: string, args: readonly string[], cwd: string): Promise<string> {
  const { code, stdout, stderr } = await run(command, args, cwd);
  expect(code, `${command} ${args.join(' ')}\n${stdout}${stderr}`).toBe(0);
  return stdout;
}

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'quorlite-package-'));
  source = join(scratch, 'source');
  mkdirSync(source);
  // Some scripts have packages of their own, which the build does not need.
  const filter = (path: string): boolean => !/\/scripts\/.*\/node_modules$/.test(path);
  for (const name of readdirSync(ROOT).filter((file) => SOURCES.test(file))) {
    cpSync(join(ROOT, name), join(source, name), { recursive: true, filter });
  }
  symlinkSync(join(ROOT, 'node_modules'), join(source, 'node_modules'));
  if (isBuiltWithTypes()) cpSync(join(ROOT, 'dist'), join(source, 'dist'), { recursive: true });
  else await must(process.execPath, [join('scripts', 'build.mjs')], source);
  // attw repeats the compilation of every entry point below, for other module resolutions.
  const flags = ['--keep', ...ciOrCampaign(['--skip-attw'], [])];
  packed = await run(process.execPath, [join('scripts', 'pack-check.mjs'), ...flags], source);
  tarball = packed.stdout.trim().split('\n').at(-1)!;
});
afterAll(() => {
  rmSync(scratch, { recursive: true, force: true });
  if (tarball.endsWith('.tgz')) rmSync(dirname(tarball), { recursive: true });
});

test('the tarball passes the content check and the linters', () => {
  const { code, stdout, stderr } = packed;
  expect(stdout + stderr).not.toMatch(/FAILED/);
  expect(code, stderr).toBe(0);
});

testExistingProjects(
  () => scratch,
  () => tarball,
  must,
);

/**
 * Returns a dependency's directory. npm runs `prepare` for a directory but not for a registry
 * tarball, so a dependency with that script is copied without it.
 */
function installed(name: string): string {
  const folder = join(ROOT, 'node_modules', name);
  const { scripts, ...rest } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  if (scripts?.prepare === undefined) return folder;
  const without = join(scratch, 'dependencies', name);
  cpSync(folder, without, { recursive: true });
  writeFileSync(join(without, 'package.json'), JSON.stringify(rest));
  return without;
}

/** Returns the directory in which it is installed. */
async function installTypeScript(version: string): Promise<string> {
  const folder = join(scratch, `typescript-${version}`);
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), '{"private": true}');
  const flags = ['--prefer-offline', '--no-audit', '--no-fund'];
  await must('npm', ['install', `typescript@${version}`, ...flags], folder);
  return folder;
}

describe('installed by npm in another folder', () => {
  beforeAll(async () => {
    user = join(scratch, 'user');
    mkdirSync(user);
    // The dependencies come from here, at the versions pinned here: a test needs no registry.
    const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
      dependencies: { readonly [name: string]: string };
    };
    const names = Object.keys(dependencies);
    const overrides = Object.fromEntries(names.map((name) => [name, `file:${installed(name)}`]));
    const own = { private: true, type: 'module', dependencies: { quorlite: `file:${tarball}` } };
    writeFileSync(join(user, 'package.json'), JSON.stringify({ ...own, overrides }));
    installation = await run('npm', ['install', '--offline', '--no-audit', '--no-fund'], user);
    expect(installation.code, installation.stderr).toBe(0);
  });

  test('npm warns of nothing in the package', () => {
    // The dependencies are links here, so npm also lists their `prepare` scripts.
    expect(installation.stderr).not.toMatch(/\bquorlite@/);
  });

  testSingleFiles(() => user, must);
  testOverrides(() => user, must);
  // In CI, test/compat/orms/worker-application checks a Worker against the types from Wrangler.
  if (ciOrCampaign(false, true)) testWorkerTypes(() => user, must);

  test('the command runs', async () => {
    const version = await must('npx', ['--no-install', 'quorlite', '--version'], user);
    expect(version).toMatch(/^\d+\.\d+\.\d+\n$/);
  });

  test('doctor finds nothing wrong with the installation', async () => {
    const flags = ['--json', '--data-dir', 'doctor', '--listen', '127.0.0.1:0'];
    const answer = await must('npx', ['--no-install', 'quorlite', 'doctor', ...flags], user);
    const { checks } = JSON.parse(answer) as { checks: { name: string; status: string }[] };
    expect(checks.filter(({ status }) => status === 'fail')).toEqual([]);
    expect(checks.length).toBeGreaterThan(3);
  });

  test('a program embeds a node, and another client connects to it', async () => {
    writeFileSync(
      join(user, 'program.mjs'),
      `import { connect, QuorliteError, ref, sql, startNode } from 'quorlite';
       import * as client from 'quorlite/client';

       const node = await startNode({ dataDir: './data', listen: '127.0.0.1:0', log: 'silent' });
       await node.client.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, a)');
       const db = connect(node.url);
       await db.txn([
         { sql: 'INSERT INTO t (a) VALUES (?) RETURNING id', params: [20] },
         { sql: 'INSERT INTO t (a) SELECT a + 2 FROM t WHERE id = ?', params: [ref(0, 'id')] },
       ]);
       const row = await db.queryOne(sql\`SELECT sum(a) AS answer FROM t WHERE a > \${0}\`);
       await db.close();
       console.log(JSON.stringify(row), client.QuorliteError === QuorliteError);
       await node.shutdown();`,
    );
    const program = await run(process.execPath, ['program.mjs'], user);
    expect(program).toEqual({ code: 0, stdout: '{"answer":42} true\n', stderr: '' });
  });

  test('the package includes the sql.js engine, by name and as an object', async () => {
    writeFileSync(
      join(user, 'engines.mjs'),
      `import { startNode } from 'quorlite';
       import { sqljs } from 'quorlite/sqljs';

       for (const engine of ['sqljs', sqljs]) {
         const node = await startNode({ dataDir: './second', engine, log: 'silent' });
         await node.client.execute('CREATE TABLE IF NOT EXISTS t (a)');
         console.log(JSON.stringify(await node.client.query('SELECT count(*) AS n FROM t')));
         await node.shutdown();
       }`,
    );
    const program = await run(process.execPath, ['engines.mjs'], user);
    expect(program).toEqual({ code: 0, stdout: '[{"n":0}]\n[{"n":0}]\n', stderr: '' });
  });

  test('the package includes the console, as files and as an object', async () => {
    writeFileSync(
      join(user, 'console.mjs'),
      `import { startNode } from 'quorlite';
       import { consoleFiles } from 'quorlite/console';

       for (const console of [true, consoleFiles]) {
         const node = await startNode({ dataDir: './console', console, log: 'silent', secretApi: 'none' });
         const page = await (await node.fetch(new Request('http://localhost/'))).text();
         const [, script] = /src="([^"]+)"/.exec(page);
         const { status } = await node.fetch(new Request('http://localhost/' + script));
         process.stdout.write(status + ' ');
         await node.shutdown();
       }`,
    );
    const program = await run(process.execPath, ['console.mjs'], user);
    expect(program).toEqual({ code: 0, stdout: '200 200 ', stderr: '' });
  });

  test('bundlers resolve the assets for web pages and Workers', async () => {
    const options = { absWorkingDir: user, bundle: true, write: false, format: 'esm' } as const;
    const page = await build({
      ...options,
      stdin: {
        contents: "export * from 'quorlite'; export { sqljs } from 'quorlite/sqljs';",
        resolveDir: user,
      },
      platform: 'browser',
      target: 'es2022',
    });
    expect(page.outputFiles[0]!.text).toContain('sqlite3-hot.wasm');
    for (const conditions of [['workerd'], ['workerd', 'worker']]) {
      const worker = await build({
        ...options,
        stdin: {
          contents: "export * from 'quorlite/worker'; export { sqljs } from 'quorlite/sqljs';",
          resolveDir: user,
        },
        conditions,
        external: ['cloudflare:*'],
        loader: { '.wasm': 'copy' },
        outdir: 'worker',
      });
      const modules = worker.outputFiles.filter(({ path }) => path.endsWith('.wasm'));
      expect(modules.length).toBe(conditions.includes('worker') ? 5 : 4);
    }
  });

  test("a strict program with only Node's types resolves the package's types", async () => {
    const file = `import { createServer } from 'node:http';
      import { connect, type Client, QuorliteError, startNode } from 'quorlite';
      import { connect as remote } from 'quorlite/client';
      import { consoleFiles } from 'quorlite/console';
      import { sqljs } from 'quorlite/sqljs';
      export const db: Client = connect('http://127.0.0.1:4001');
      export const other: Client = remote('http://127.0.0.1:4001');
      export const rows: Promise<{ n: number }[]> = db.query<{ n: number }>('SELECT 1 AS n');
      // @ts-expect-error: a number is no SQL
      export const wrong = db.query(1);
      export async function main(): Promise<string> {
        await using node = await startNode({ id: 1, engine: sqljs, console: consoleFiles });
        createServer().on('upgrade', (request, socket, head) => {
          if (!node.handleUpgrade(request, socket, head)) socket.destroy();
        });
        return new QuorliteError('TIMEOUT', node.url).code;
      }`;
    writeFileSync(join(user, 'types.ts'), file);
    const guide = fencedBlocks('docs/guides/tutorial.md').find(({ run }) => run)!;
    writeFileSync(join(user, 'guide.ts'), guide.code);
    const options = {
      module: 'nodenext',
      target: 'es2023',
      lib: ['es2023'],
      strict: true,
      noEmit: true,
      types: ['node'],
      typeRoots: [join(ROOT, 'node_modules', '@types')],
    };
    const drivers = ['usage.mts', 'usage.cts'];
    for (const name of drivers)
      cpSync(join(ROOT, 'test/compat/drop-in/drivers/fixtures', name), join(user, name));
    const config = { compilerOptions: options, files: ['types.ts', 'guide.ts', ...drivers] };
    writeFileSync(join(user, 'tsconfig.json'), JSON.stringify(config));
    await must(join(ROOT, 'node_modules', '.bin', 'tsc'), ['-p', '.'], user);
  }, 60_000);

  describe.each(ciOrCampaign([OWN_TYPESCRIPT], ['5.9.3', OWN_TYPESCRIPT]))(
    'TypeScript %s with default settings in an empty project',
    (version) => {
      let project = '';
      let tsc = '';

      beforeAll(async () => {
        const compiler = version === OWN_TYPESCRIPT ? ROOT : await installTypeScript(version);
        tsc = join(compiler, 'node_modules', '.bin', 'tsc');
        project = join(user, `project-${version}`);
        mkdirSync(project);
        writeFileSync(join(project, 'package.json'), '{"private": true, "type": "module"}');
        await must(tsc, ['--init'], project);
      });

      /** Compiles `code` as the project's only file, and checks the package's declarations too. */
      function compile(code: string, flags: readonly string[] = []): Promise<string> {
        writeFileSync(join(project, 'index.ts'), code);
        return must(tsc, ['--noEmit', '--skipLibCheck', 'false', ...flags], project);
      }

      test('compiles an import of every entry point', async () => {
        const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
          exports: { readonly [path: string]: unknown };
        };
        // These need their ORM or framework. test/compat/orms and test/compat/bindings check their types.
        const entries = Object.keys(exports).filter(
          (path) => !/json|drizzle|kysely|react|svelte|vue/.test(path),
        );
        expect(entries).toContain('./client/sql');
        const imports = entries.map(
          (path, i) => `export * as e${i} from 'quorlite${path.slice(1)}';`,
        );
        await compile(imports.join('\n'));
      }, 60_000);

      test('resolves the browser types under the browser condition', async () => {
        await compile(
          `import { type BrowserNode, opfs, startNode } from 'quorlite';
         import { startNode as sameStart } from 'quorlite/browser';
         export const node: BrowserNode = await startNode({ storage: opfs('notes') });
         export const here: boolean = (await sameStart()).runsHere;`,
          ['--module', 'esnext', '--moduleResolution', 'bundler', '--customConditions', 'browser'],
        );
      }, 180_000);
    },
  );
});
