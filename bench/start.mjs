/**
 * What it takes to start a node on Node.js: clock and processor time of a fresh process until its first write was accepted,
 * embedded in a program and as `quorlite serve`. Medians; the kinds take turns. `--against FOLDER`: the same for another
 * checkout that is built. Linux, which counts by thread.
 *
 *     npm run build && node bench/start.mjs [--rounds 9] [--against ../other]
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { freePort } from './free-port.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const rounds = Number(argument('--rounds') ?? 9);
const NANOS_PER_MS = 1e6;
const SECRETS = {
  QUORLITE_SECRET_API: 'a secret for the test',
  QUORLITE_SECRET_RAFT: 'another secret for the test',
};

/** What stands behind a flag. */
function argument(flag) {
  const at = process.argv.indexOf(flag);
  return at < 0 ? undefined : process.argv[at + 1];
}

/** What the package of a checkout leads to: its library and its command. */
function entriesOf(folder) {
  const { bin, exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  return {
    library: join(folder, exports['.'].node ?? exports['.'].default.default),
    command: join(folder, bin.quorlite),
  };
}

/** A program with a node in it; it says a line when the write was accepted. */
function embedded({ library }, data) {
  const program = `const { startNode } = await import(${JSON.stringify(pathToFileURL(library).href)});
    const node = await startNode({ dataDir: ${JSON.stringify(data)}, log: 'error' });
    await node.client.execute('CREATE TABLE t (a)');
    console.log('written');`;
  return [['--input-type=module', '--eval', program], async () => {}];
}

/** A server with secrets; it says a line when it is ready, and is then written to. */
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

/** Starts one process and gives its times until the write was accepted. */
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
      child.once('exit', (code) => reject(new Error(`the process ended with code ${code}`)));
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

/** Processor time of all threads of a process, milliseconds. */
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
  const what = `${kind.name}, ${folder === root ? 'here' : folder}`;
  process.stdout.write(
    `${what.padEnd(40)} written after ${median(clock).toFixed(0)} ms, processor time ${median(cpu).toFixed(0)} ms\n`,
  );
}
