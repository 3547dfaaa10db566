/** Vectors, codes, distances and searches have the same bits on every runtime. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { INSTRUMENTED_SQLITE } from '../../scripts/instrumented-sqlite.mjs';
import { loadSqliteEngine, trampolinesPath } from '../../wasm/load/node.ts';
import { launchChromium, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { proves } from '../support/proves.ts';
import { SERVER_RUNTIMES } from '../support/runtimes.ts';
import { ROOT } from '../support/source.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';
import { runVectors } from './vectors-program.ts';

const FEATURE = 'Identical results and database';
const PROGRAM = `
  import { SQLITE_HASH } from '../../wasm/load/sqlite-hash.ts';
  import { createSqliteEngine } from '../../wasm/sqlite/engine.ts';
  import { runVectors } from './vectors-program.ts';
  export async function run(read) {
    const compile = async (name) => WebAssembly.compile(await read(name + '.wasm'));
    const modules = { sqlite: await compile('sqlite3'), trampolines: await compile('trampolines') };
    return runVectors(createSqliteEngine({ ...modules, hash: SQLITE_HASH }));
  }`;
const ON_SERVER = `
  import { readFileSync } from 'node:fs';
  import { run } from './program.js';
  console.log(await run(readFileSync));`;
const ON_WORKERD = `
  import { loadModuleEngine } from ${JSON.stringify(join(ROOT, 'wasm/load/worker.ts'))};
  import { runVectors } from ${JSON.stringify(join(ROOT, 'test/runtimes/vectors-program.ts'))};
  export { QuorliteNode } from 'quorlite/worker';
  export default {
    fetch: ({ url }) => new Response(url.endsWith('/run') ? runVectors(loadModuleEngine()) : 'ok'),
  };`;

let folder: string;
let expected: object;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-vectors-'));
  const stdin = { contents: PROGRAM, resolveDir: import.meta.dirname };
  buildSync({ stdin, bundle: true, format: 'esm', outfile: join(folder, 'program.js') });
  copyFileSync(INSTRUMENTED_SQLITE, join(folder, 'sqlite3.wasm'));
  copyFileSync(trampolinesPath(), join(folder, 'trampolines.wasm'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(folder, 'server.mjs'), ON_SERVER);
  writeFileSync(join(folder, 'worker.mjs'), ON_WORKERD);
  writeFileSync(join(folder, 'index.html'), '<!doctype html><title>vectors</title>');
  expected = { ...JSON.parse(runVectors(loadSqliteEngine())), hasSimd: true };
});

afterAll(() => rmSync(folder, { recursive: true }));

function runOn([command, ...flags]: readonly string[], script = 'server.mjs'): unknown {
  return JSON.parse(execFileSync(command!, [...flags, script], { cwd: folder, encoding: 'utf8' }));
}

for (const { column, missing, command } of SERVER_RUNTIMES) {
  test.skipIf(missing !== '')(`on ${column} ${missing}`, proves(FEATURE, column), () => {
    expect(runOn(command)).toEqual(expected);
  });
}

test('on a runtime that cannot compile the kernels', () => {
  const refusal = `WebAssembly.Module = new Proxy(WebAssembly.Module, {
    construct() { throw new WebAssembly.CompileError('no SIMD'); },
  });`;
  writeFileSync(join(folder, 'scalar.mjs'), refusal + ON_SERVER);
  expect(runOn([process.execPath], 'scalar.mjs')).toEqual({ ...expected, hasSimd: false });
});

test.skipIf(MISSING_WORKERD !== '')(
  `on workerd, without another module ${MISSING_WORKERD}`,
  proves(FEATURE, 'workerd'),
  async () => {
    const worker = await WorkerdProcess.create({
      entry: join(folder, 'worker.mjs'),
      strict: false,
    });
    onTestFinished(() => worker.destroy());
    await worker.start();
    expect(await (await worker.get('/run')).json()).toEqual(expected);
  },
);

test.skipIf(NO_CHROMIUM !== null)(
  `in Chromium ${NO_CHROMIUM ?? ''}`,
  proves(FEATURE, 'Chromium'),
  async () => {
    const server = await serveFiles(folder);
    onTestFinished(() => server.close());
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const page = await (await browser.newContext()).newPage();
    await page.goto(`${server.url}/index.html`);
    const read = 'async (name) => (await fetch(name)).arrayBuffer()';
    const result = await page.evaluate(`import('/program.js').then(({ run }) => run(${read}))`);
    expect(JSON.parse(result as string)).toEqual(expected);
  },
);
