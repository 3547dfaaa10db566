/** The ways in which a program can load a driver, in a project whose original drivers are stand-ins. */

import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { replaceable } from '../../../support/driver-process.ts';
import { freePorts } from '../../../support/process-cluster.ts';
import { NODE, SERVER_RUNTIMES, type ServerRuntime } from '../../../support/runtimes.ts';
import { ROOT } from '../../../support/source.ts';
import { installPackage } from './install-package.ts';

const timeout = 120_000;
const REGISTER = './node_modules/quorlite/dist/node/register.js';
const ORIGINAL = 'module.exports = class { static isOriginal = true; };';
const REFUSAL = /app\.db is declared, but Quorlite does not replace/;
const WHICH = "require('better-sqlite3').isOriginal ? 'original' : 'ours'";

beforeAll(() => ensureBuilt());

/** Its path has a space. Names that start with `../` are outside the project. */
function project(files: Record<string, string>): string {
  const parent = realpathSync(mkdtempSync(join(tmpdir(), 'quorlite-reach-')));
  onTestFinished(() => rmSync(parent, { recursive: true, force: true }));
  const directory = join(parent, 'my app');
  installPackage(directory);
  const all = {
    'package.json': '{ "dependencies": { "quorlite": "*", "better-sqlite3": "13.2.0" } }',
    'node_modules/better-sqlite3/package.json': '{ "name": "better-sqlite3", "version": "13.2.0" }',
    'node_modules/better-sqlite3/index.js': ORIGINAL,
    'node_modules/better-sqlite3/linux-x64.js': ORIGINAL,
    'which.cjs': `console.log(${WHICH});`,
    ...files,
  };
  for (const [name, text] of Object.entries(all)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return directory;
}

function preload({ name }: ServerRuntime): string[] {
  return [name === 'node' ? '--import' : '--preload', REGISTER];
}

async function run(
  runtime: ServerRuntime,
  cwd: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<{ lines: string[]; stderr: string }> {
  const [command, ...rest] = [...runtime.command, ...args];
  const options = {
    cwd,
    env: { ...process.env, NO_COLOR: '1', ...replaceable('a.db,app.db'), ...env },
    timeout,
  };
  const { stdout, stderr } = await promisify(execFile)(command!, rest, options);
  return { lines: stdout.trim().split('\n'), stderr };
}

describe.each(SERVER_RUNTIMES)('$name $missing', (runtime) => {
  const options = { timeout, skip: runtime.missing !== '' };
  const isNode = runtime.name === 'node';

  test('replaces a driver under its other names', options, async () => {
    const names = ['better-sqlite3/linux-x64'];
    if (isNode) names.push('better-sqlite3-0123456789abcdef', 'linked');
    const imported = runtime.name === 'deno' ? ['npm:better-sqlite3@13'] : names;
    const directory = project({
      'main.mjs': `import { createRequire } from 'node:module';
        const show = (driver) => console.log(driver.isOriginal ? 'original' : 'ours');
        for (const name of ${JSON.stringify(imported)}) show((await import(name)).default);
        for (const name of ${JSON.stringify(names)}) show(createRequire(import.meta.url)(name));`,
    });
    symlinkSync('better-sqlite3', join(directory, 'node_modules/linked'));
    const { lines } = await run(runtime, directory, [...preload(runtime), 'main.mjs']);
    expect(lines).toEqual([...imported, ...names].map(() => 'ours'));
  });

  test('replaces a driver that is only required', options, async () => {
    const directory = project({
      'main.cjs': `require('./which.cjs'); new (require('node:sqlite').DatabaseSync)('a.db').close();
        require('node:fs').rmSync('a.db'); console.log(require('node:fs').existsSync('a.db'));`,
    });
    const { lines } = await run(runtime, directory, [...preload(runtime), 'main.cjs']);
    expect(lines).toEqual(['ours', 'false']);
  });

  test('lets require load an ES package, and replaces its driver', options, async () => {
    const directory = project({
      'node_modules/store/package.json':
        '{ "name": "store", "type": "module", "exports": "./index.js" }',
      'node_modules/store/word.js': "export default 'loaded';",
      'node_modules/store/index.js': `import Database from 'better-sqlite3';
        import word from './word.js';
        export const text = word + (Database.isOriginal ? ' original' : ' ours');`,
      'main.cjs': "console.log(require('store').text);",
    });
    const { lines } = await run(runtime, directory, [...preload(runtime), 'main.cjs']);
    expect(lines).toEqual(['loaded ours']);
  });

  test('reports a driver that is not replaced, once', options, async () => {
    const directory = project({
      'node_modules/node-sqlite3-wasm/index.js': ORIGINAL,
      'node_modules/better-sqlite3-multiple-ciphers/index.js': ORIGINAL,
      'main.mjs': `import { createRequire } from 'node:module';
        if (globalThis.Bun) await new Bun.SQL('sqlite://own.db').unsafe('CREATE TABLE t (a)');
        (await globalThis.Deno?.openKv(':memory:'))?.close();
        await import('./node_modules/node-sqlite3-wasm/index.js');
        for (const name of ['better-sqlite3-multiple-ciphers', 'better-sqlite3-multiple-ciphers'])
          createRequire(import.meta.url)(name);
        (await globalThis.Deno?.openKv('own.db'))?.close();`,
      'deno.json': '{ "unstable": ["kv"] }',
    });
    const { stderr } = await run(runtime, directory, [...preload(runtime), 'main.mjs']);
    const reported = ['node-sqlite3-wasm', 'better-sqlite3-multiple-ciphers'];
    if (runtime.name === 'deno') reported.push('Deno');
    expect(stderr.match(/(?<=^quorlite: )\S+/gm)).toEqual(
      runtime.name === 'bun' ? ["Bun's"] : reported,
    );
  });

  test('a driver that is not replaced cannot write a declared file', options, async () => {
    const directory = project({
      'node_modules/node-sqlite3-wasm/index.js': 'exports.Database = class {};',
      'main.mjs': `import { createRequire } from 'node:module';
        async function write(path) {
          if (globalThis.Bun) await new Bun.SQL('sqlite://' + path).unsafe('CREATE TABLE t (a)');
          else if (globalThis.Deno) (await Deno.openKv(path)).close();
          else new (createRequire(import.meta.url)('node-sqlite3-wasm').Database)(path);
        }
        for (const path of ['app.db', 'own.db'])
          console.log(await write(path).then(() => 'written', ({ message }) => message));`,
      'deno.json': '{ "unstable": ["kv"] }',
    });
    const { lines } = await run(runtime, directory, [...preload(runtime), 'main.mjs']);
    expect(lines).toEqual([expect.stringMatching(REFUSAL), 'written']);
    expect(statSync(join(directory, 'app.db'), { throwIfNoEntry: false })?.size ?? 0).toBe(0);
  });

  if (!isNode)
    test('reaches child processes', options, async () => {
      const directory = project({
        'child.mjs':
          "import { DatabaseSync } from 'node:sqlite'; console.log(String(DatabaseSync) === String((await import('quorlite/node-sqlite')).DatabaseSync) ? 'ours' : 'original');",
        'plain.mjs': "console.log('plain');",
        'main.mjs': `import { execSync, fork, spawnSync } from 'node:child_process';
        import { once } from 'node:events';
        const args = [...(globalThis.Deno ? ['run', '-A'] : []), 'child.mjs'];
        const stdio = 'inherit';
        spawnSync(process.execPath, args, { stdio });
        await once(fork('child.mjs', { execArgv: [] }), 'exit');
        execSync([JSON.stringify(process.execPath), ...args].join(' '), { stdio });
        for (const own of [args, [...args.slice(0, -2), 'plain.mjs']])
          await (globalThis.Bun?.spawn([process.execPath, ...own], { stdout: stdio }).exited ??
            new Deno.Command(Deno.execPath(), { args: own }).spawn().status);`,
      });
      const { lines } = await run(runtime, directory, [...preload(runtime), 'main.mjs']);
      expect(lines).toEqual(['ours', 'ours', 'ours', 'ours', 'plain']);
    });

  if (runtime.name === 'deno') {
    test(
      'reaches web workers, which keep their messages, location and errors',
      options,
      async () => {
        const directory = project({
          'worker.ts': `import { DatabaseSync } from 'node:sqlite';
          const db: DatabaseSync = new DatabaseSync('a.db');
          db.exec('CREATE TABLE t (a INTEGER)');
          self.onmessage = ({ data }) => {
            db.prepare('INSERT INTO t VALUES (?)').run(data);
            if (data === 3) postMessage(location.href === import.meta.url);
          };`,
          'failing.js': "throw new Error('on purpose');",
          'main-only.js': 'if (import.meta.main) postMessage("main");',
          'main.mjs': `import { DatabaseSync } from 'node:sqlite';
          const db = new DatabaseSync('a.db');
          for (const name of ['worker.ts', 'failing.js', 'main-only.js']) {
            const worker = new Worker(new URL(name, import.meta.url), { type: 'module' });
            for (const value of [1, 2, 3]) worker.postMessage(value);
            const event = await new Promise((done) => (worker.onmessage = worker.onerror = (one) => (one.preventDefault(), done(one))));
            console.log(event.data ?? event.message.includes('on purpose'));
            worker.terminate();
          }
          console.log(db.prepare('SELECT group_concat(a) AS a FROM t').get().a);`,
        });
        const { lines, stderr } = await run(runtime, directory, [...preload(runtime), 'main.mjs']);
        expect(lines).toEqual(['true', 'true', 'main', '1,2,3']);
        expect(stderr).toContain('does not reach a worker');
      },
    );
  }

  test('reaches workers of every kind', options, async () => {
    const directory = project({
      'worker.cjs': `require('node:worker_threads').parentPort.postMessage(${WHICH});`,
      'nested.cjs': `const { Worker, parentPort } = require('node:worker_threads');
        new Worker('./worker.cjs', { execArgv: [] }).on('message', (which) => parentPort.postMessage(which));`,
      'main.mjs': `import { once } from 'node:events';
        import { readFileSync } from 'node:fs';
        import { SHARE_ENV, Worker } from 'node:worker_threads';
        for (const args of [
          ['./worker.cjs'],
          [readFileSync('worker.cjs', 'utf8'), { eval: true }],
          ['./worker.cjs', { execArgv: ['--no-warnings'], env: {} }],
          ['./nested.cjs', { env: SHARE_ENV }],
        ]) console.log(...(await once(new Worker(...args), 'message')));`,
    });
    const flags = isNode ? ['--max-old-space-size=500', '--title', 'app'] : [];
    const { lines } = await run(runtime, directory, [...flags, ...preload(runtime), 'main.mjs']);
    expect(lines).toEqual(['ours', 'ours', 'ours', 'ours']);
  });

  if (!isNode) return;

  test('reaches the child processes of the program, and no other program', options, async () => {
    const directory = project({
      '../tool/node_modules/better-sqlite3/index.js': ORIGINAL,
      '../tool/main.cjs': `console.log(${WHICH});
        require('node:child_process').execFileSync(process.execPath, ['which.cjs'], { stdio: 'inherit' });`,
      'main.mjs': `import { execFileSync, execSync, fork, spawn, spawnSync } from 'node:child_process';
        import { once } from 'node:events';
        const [node, stdio] = [process.execPath, 'inherit'];
        await once(spawn(node, ['which.cjs'], { stdio, env: {} }), 'exit');
        await once(fork('which.cjs', { execArgv: [] }), 'exit');
        execSync(JSON.stringify(node) + ' which.cjs', { stdio });
        console.log(String(spawnSync(node, { input: ${JSON.stringify(`console.log(${WHICH})`)} }).stdout).trim());
        execFileSync(node, ['../tool/main.cjs'], { stdio });
        execFileSync(node, ['--no-experimental-require-module', 'which.cjs'], { stdio });`,
    });
    const { lines, stderr } = await run(runtime, directory, [...preload(runtime), 'main.mjs']);
    expect(lines).toEqual(['ours', 'ours', 'ours', 'ours', 'original', 'ours', 'original']);
    expect(stderr.match(/outside the project|without require/g)).toEqual([
      'outside the project',
      'without require',
    ]);
  });

  test(
    'as the first import, replaces a package and keeps node:sqlite from declared files',
    options,
    async () => {
      const hasBuiltin = runtime.name === 'node';
      const directory = project({
        'main.mjs': `import 'quorlite/register';
        import Database from 'better-sqlite3';
        ${hasBuiltin ? "import { DatabaseSync } from 'node:sqlite';" : ''}
        console.log(Database.isOriginal ? 'original' : 'ours');
        if (${hasBuiltin}) try { new DatabaseSync('app.db').exec('CREATE TABLE t (a)'); } catch (error) { console.log(error.message); }`,
      });
      const { lines, stderr } = await run(runtime, directory, ['main.mjs']);
      expect(lines).toEqual(hasBuiltin ? ['ours', expect.stringMatching(REFUSAL)] : ['ours']);
      expect(stderr.includes('loaded before quorlite/register')).toBe(hasBuiltin);
    },
  );
});

/** The child runs in another directory, with the parent's environment and with an empty one. */
const FAMILY = {
  'jobs/job.cjs': `try {
      new (require('better-sqlite3'))('../app.db').exec('INSERT INTO t VALUES (1)');
    } catch (error) {
      console.log(error.code);
    }`,
  'main.cjs': `const db = new (require('better-sqlite3'))('app.db').exec('CREATE TABLE t (a)');
    for (const env of [process.env, {}])
      require('node:child_process').execFileSync(process.execPath, ['job.cjs'], { cwd: 'jobs', env, stdio: 'inherit' });
    console.log(db.prepare('SELECT count(*) FROM t').pluck().get());`,
};

async function memberEnvironment(): Promise<NodeJS.ProcessEnv> {
  const [port] = await freePorts(1);
  return { QUORLITE_NODES: `1=http://127.0.0.1:${port}`, QUORLITE_DATA_DIR: 'data' };
}

test("a member's children become its clients, in any directory", { timeout }, async () => {
  const directory = project(FAMILY);
  const { lines } = await run(
    NODE,
    directory,
    [...preload(NODE), 'main.cjs'],
    await memberEnvironment(),
  );
  expect(lines).toEqual(['2']);
  expect(existsSync(join(directory, 'jobs/data'))).toBe(false);
});

test('a child with its own environment gets no secret, and opens no file', {
  timeout,
}, async () => {
  const env = {
    ...(await memberEnvironment()),
    QUORLITE_SECRET_API: 'a'.repeat(32),
    QUORLITE_SECRET_RAFT: 'b'.repeat(32),
  };
  const { lines } = await run(NODE, project(FAMILY), [...preload(NODE), 'main.cjs'], env);
  expect(lines).toEqual(['SQLITE_CANTOPEN', '1']);
});

test('a child that loads no driver starts no node', { timeout }, async () => {
  const directory = project({
    'check.cjs': "console.log(require('node:fs').existsSync('missing.db'));",
    'main.cjs':
      "require('node:child_process').execFileSync(process.execPath, ['check.cjs'], { stdio: 'inherit' });",
  });
  const { lines } = await run(
    NODE,
    directory,
    [...preload(NODE), 'main.cjs'],
    await memberEnvironment(),
  );
  expect(lines).toEqual(['false']);
  expect(existsSync(join(directory, 'data'))).toBe(false);
});

const QUERY =
  "console.log(new (require('better-sqlite3'))('app.db').prepare('SELECT 7').pluck().get());";

test('NODE_OPTIONS can also have an option of the whole process', { timeout }, async () => {
  const env = {
    ...(await memberEnvironment()),
    NODE_OPTIONS: '--import quorlite/register --use-openssl-ca',
  };
  expect((await run(NODE, project({ 'main.cjs': QUERY }), ['main.cjs'], env)).lines).toEqual(['7']);
});

test('a native driver under an unknown name, or in another program, cannot open a declared file', {
  timeout,
}, async () => {
  const original = join(ROOT, 'test/compat/drop-in/drivers/node_modules/better-sqlite3');
  const opens = `for (const path of ['app.db', 'own.db', ':memory:'])
    try { console.log(new (require('alias'))(path).open); } catch (error) { console.log(error.message); }`;
  const directory = project({
    '../tool.cjs': opens,
    'main.cjs': `${opens}
      require('node:child_process').execFileSync(process.execPath, ['../tool.cjs'], { stdio: 'inherit' });`,
  });
  cpSync(original, join(directory, '../node_modules/alias'), { recursive: true });
  const { lines, stderr } = await run(NODE, directory, [...preload(NODE), 'main.cjs']);
  const outcomes = [expect.stringMatching(REFUSAL), 'true', 'true'];
  expect(lines).toEqual([...outcomes, ...outcomes]);
  expect(stderr).toContain('quorlite: alias is not replaced');
  expect(existsSync(join(directory, 'app.db'))).toBe(false);
});

test('the overrides package works in a sandbox that loads only CommonJS, as Jest does', {
  timeout,
}, async () => {
  const directory = project({
    'test.cjs': `process.env.QUORLITE_DATA_DIR = 'chosen'; ${QUERY}
        new (require('sqlite3').Database)('app.db').get('SELECT ? a', new Date(5), (error, row) => console.log(error ?? row.a));`,
    'main.cjs': `const vm = require('node:vm');
      const parsingContext = vm.createContext({ console, process: { env: { ...process.env } } });
      function load(name) {
        if (name.startsWith('node:')) return require(name);
        const [file, module] = [require.resolve(name), {}];
        const source = require('node:fs').readFileSync(file, 'utf8');
        vm.compileFunction(source, ['module', 'require', '__filename'], { parsingContext })(module, load, file);
        return module.exports;
      }
      load('./test.cjs');`,
  });
  cpSync(join(ROOT, 'overrides'), join(directory, 'node_modules'), {
    recursive: true,
  });
  expect((await run(NODE, directory, ['main.cjs'], await memberEnvironment())).lines).toEqual([
    '7',
    '5',
  ]);
  expect(existsSync(join(directory, 'chosen'))).toBe(true);
});

test('evaluating the driver again reuses the worker thread', { timeout }, async () => {
  const directory = project({
    'hooks.mjs': `export async function resolve(specifier, context, next) {
        const found = await next(specifier, context);
        const query = new URL(context.parentURL).search;
        return found.url.startsWith('file:') ? { ...found, url: found.url + query } : found;
      }`,
    'main.mjs': `import { register } from 'node:module';
      register('./hooks.mjs', import.meta.url);
      const [drivers, connections] = [new Set(), []];
      let workers = 0;
      process.on('worker', () => workers++);
      await new Promise(setImmediate);
      workers = 0;
      for (const generation of [1, 2, 3]) {
        const { default: Database } = await import('./node_modules/quorlite/dist/node/better-sqlite3.js?' + generation);
        drivers.add(Database);
        connections.push(new Database('app.db').exec('CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)'));
      }
      connections.pop().close();
      await new Promise(setImmediate);
      console.log(drivers.size, workers, ...connections.map((db) => db.prepare('SELECT count(*) FROM t').pluck().get()));`,
  });
  expect((await run(NODE, directory, ['main.mjs'], await memberEnvironment())).lines).toEqual([
    '3 1 3 3',
  ]);
});

test('an error names a limit of the address space', {
  timeout,
  skip: process.platform !== 'linux' || process.arch !== 'x64',
}, async () => {
  const limited = {
    ...NODE,
    command: ['sh', '-c', 'ulimit -v 32000000; exec "$@"', 'sh', process.execPath],
  };
  const [directory, env] = [project({ 'main.cjs': QUERY }), await memberEnvironment()];
  const args = [...preload(NODE), 'main.cjs'];
  await expect(run(limited, directory, args, env)).rejects.toThrow('--disable-wasm-trap-handler');
  expect(
    (await run(limited, directory, ['--disable-wasm-trap-handler', ...args], env)).lines,
  ).toEqual(['7']);
});
