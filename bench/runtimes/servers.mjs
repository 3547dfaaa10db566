/** The Node.js, Deno and Bun benchmark: one process per node. Node 1 measures. */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { freePort } from '../support/free-port.mjs';
import { figuresOf, openRows, openWrites } from './loops.mjs';

const FILE = fileURLToPath(import.meta.url);
const BIN = join(FILE, '..', '..', '..', 'test', 'runtimes', 'node_modules', '.bin');
const RUNTIMES = [
  { name: `Node ${process.versions.node.split('.')[0]}`, bin: process.execPath, entry: 'index' },
  { name: 'Deno', bin: join(BIN, 'deno'), args: ['run', '-A'], entry: 'deno' },
  { name: 'Bun', bin: join(BIN, 'bun'), entry: 'bun' },
];

/** The installed runtimes, by name. */
export const servers = Object.fromEntries(
  RUNTIMES.filter(({ bin }) => existsSync(bin)).map((runtime) => [
    runtime.name,
    (smoke) => measure(runtime, smoke),
  ]),
);

async function measure({ bin, args = [], entry }, smoke) {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-runtimes-'));
  const ports = [await freePort(), await freePort(), await freePort()];
  const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
  const children = [2, 3, 1].map((id) => {
    const given = JSON.stringify({ id, nodes, entry, directory, smoke });
    const stdio = ['ignore', id === 1 ? 'pipe' : 'ignore', 'inherit'];
    return spawn(bin, [...args, FILE, '--member', given], { stdio });
  });
  const first = children[2];
  let text = '';
  first.stdout.setEncoding('utf8').on('data', (chunk) => {
    text += chunk;
  });
  const code = await new Promise((resolve) => first.once('close', resolve));
  for (const child of children.slice(0, 2)) child.kill('SIGKILL');
  rmSync(directory, { recursive: true, force: true });
  if (code !== 0) throw new Error(`${bin} exited with ${code}`);
  return JSON.parse(text.trim().split('\n').at(-1));
}

/** Runs in a child process, on the measured runtime. */
async function member({ id, nodes, entry, directory, smoke }) {
  const { startNode } = await import(`../../dist/node/${entry}.js`);
  const start = (config) => startNode({ log: 'warn', ...config });
  const config = { id, nodes, dataDir: join(directory, `n${id}`) };
  if (id !== 1) {
    await start(config);
    return;
  }
  const { loadSqliteEngine } = await import('../../dist/wasm/load/node.js');
  const target = {
    rows: openRows(loadSqliteEngine()),
    cluster: async (size) => {
      const node = await start(size === 1 ? { dataDir: join(directory, 'one') } : config);
      return await openWrites(node.client);
    },
  };
  process.stdout.write(`${JSON.stringify(await figuresOf(target, smoke))}\n`);
  process.exit(0);
}

const at = process.argv.indexOf('--member');
if (at > 0) await member(JSON.parse(process.argv[at + 1]));
