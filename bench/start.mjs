/**
 * Measures startup on Node.js: wall and CPU time from process start to the first acknowledged
 * write, embedded and as `quorlite serve`. Prints medians of alternating rounds. `--against` adds
 * another built checkout. Requires Linux (per-thread CPU time).
 *
 *     npm run build && node bench/start.mjs [--rounds 9] [--against ../other]
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { freePort } from './support/free-port.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const rounds = Number(argument('--rounds') ?? 9);
const NANOS_PER_MS = 1e6;
const SECRETS = {
  QUORLITE_SECRET_API: 'a secret for the test',
  QUORLITE_SECRET_RAFT: 'another secret for the test',
};

function argument(flag) {
  const at = process.argv.indexOf(flag);
  return at < 0 ? undefined : process.argv[at + 1];
}

function entriesOf(folder) {
  const { bin, exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  return {
    library: join(folder, exports['.'].node ?? exports['.'].default.default),
    command: join(folder, bin.quorlite),
  };
}

/** A program with an embedded node. It prints a line when the write is acknowledged. */
function embedded({ library }, data) {
  const program = `const { startNode } = await import(${JSON.stringify(pathToFileURL(library).href)});
    const node = await startNode({ dataDir: ${JSON.stringify(data)}, log: 'error' });
    await node.client.execute('CREATE TABLE t (a)');
    console.log('written');`;
  return [['--input-type=module', '--eval', program], async () => {}];
}

/** A server with secrets. It prints a line when it is ready, and then receives the write. */
async function served({ command }, data) {
  const listen = `127.0.0.1:${await freePort()}`;
  const write = async () => {
    const response = await fetch(`http://${listen}/v1/execute`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        authorization: `Bearer ${SECRETS.QUORLITE_SECRET_API}`,
      },
      body: JSON.stringify({ sql: 'CREATE TABLE t (a)' }),
    });
    if (!response.ok) throw new Error(await response.text());
  };
  return [[command, 'serve', '--data-dir', data, '--listen', listen, '--log', 'error'], write];
}

/** Returns the wall and CPU time until the write is acknowledged. */
async function start(kind, entries) {
  const data = mkdtempSync(join(tmpdir(), 'quorlite-start-'));
  const [args, write] = await kind(entries, data);
  const began = performance.now();
  const child = spawn(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, ...SECRETS },
  });
  try {
    await new Promise((resolve, reject) => {
      child.stdout.once('data', resolve);
      child.once('exit', (code) => reject(new Error(`the process exited with code ${code}`)));
    });
    await write();
    return { clock: performance.now() - began, cpu: cpuMs(child.pid) };
  } finally {
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await ended;
    rmSync(data, { recursive: true, force: true });
  }
}

/** CPU time of all threads of a process. */
function cpuMs(pid) {
  let nanos = 0;
  for (const task of readdirSync(`/proc/${pid}/task`)) {
    nanos += Number(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8').split(' ')[0]);
  }
  return nanos / NANOS_PER_MS;
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

const checkouts = [root, argument('--against')].filter((folder) => folder && existsSync(folder));
const runs = checkouts.flatMap((folder) =>
  [embedded, served].map((kind) => ({ folder, kind, clock: [], cpu: [] })),
);
for (let round = 0; round < rounds; round++) {
  for (const { folder, kind, clock, cpu } of runs) {
    const seen = await start(kind, entriesOf(folder));
    clock.push(seen.clock);
    cpu.push(seen.cpu);
  }
}
for (const { folder, kind, clock, cpu } of runs) {
  const what = `${kind.name}, ${folder === root ? 'this checkout' : folder}`;
  process.stdout.write(
    `${what.padEnd(40)} first write after ${median(clock).toFixed(0)} ms, CPU time ${median(cpu).toFixed(0)} ms\n`,
  );
}
