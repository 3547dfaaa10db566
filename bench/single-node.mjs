/**
 * Compares one embedded node with the runtime's own SQLite, soon after a start. Whole processes
 * run in alternating rounds, with default options. Times are in milliseconds.
 *
 *     npm ci --prefix test/runtimes && npm run build && node bench/single-node.mjs [bun] [deno] [node] [--rounds 5]
 */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { reportRounds } from './support/rounds.mjs';

const ROOT = join(import.meta.dirname, '..');
const RUNTIME_FLAGS = { bun: [], deno: ['run', '-A'], node: ['--no-warnings'] };
const SIDES = ['quorlite', 'native'];

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '5' } },
});
const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-bench-'));

function createProject(runtime, side) {
  const project = join(folder, runtime, side);
  mkdirSync(join(project, 'node_modules'), { recursive: true });
  // Deno would treat a linked package as the project's own source, and read all of its files at each start.
  const installed = join(project, 'node_modules/quorlite');
  for (const path of ['package.json', 'dist/node', 'dist/wasm'])
    cpSync(join(ROOT, path), join(installed, path), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(installed, 'node_modules'));
  writeFileSync(join(project, 'package.json'), '{ "dependencies": { "quorlite": "*" } }');
  copyFileSync(join(import.meta.dirname, 'single-node/program.mjs'), join(project, 'program.mjs'));
}

function run(runtime, side, task) {
  const program =
    runtime === 'node' ? process.execPath : join(ROOT, 'test/runtimes/node_modules/.bin', runtime);
  const args = [...RUNTIME_FLAGS[runtime], 'program.mjs', side, task];
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' };
  // Loading these certificates would add the same time to every start.
  delete env.NODE_EXTRA_CA_CERTS;
  return JSON.parse(execFileSync(program, args, { cwd: join(folder, runtime, side), env }));
}

function measure(runtime, side) {
  const calls = run(runtime, side, 'work');
  const began = performance.now();
  const { mib } = run(runtime, side, 'start');
  return { ...calls, start: performance.now() - began, mib };
}

try {
  for (const runtime of positionals.length > 0 ? positionals : Object.keys(RUNTIME_FLAGS)) {
    for (const side of SIDES) createProject(runtime, side);
    const rounds = Array.from({ length: Number(flags.rounds) }, () =>
      Object.fromEntries(SIDES.map((side) => [side, measure(runtime, side)])),
    );
    reportRounds(runtime, rounds);
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
