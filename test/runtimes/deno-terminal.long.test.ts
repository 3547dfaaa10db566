/** Deno in a terminal, where a missing permission opens a prompt that blocks the process. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ensureBuilt } from '../support/build.ts';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { freePorts } from '../support/process-cluster.ts';
import { emptyProject } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';

/** Becomes the command, with a pseudo-terminal as its standard streams. A child copies the output and kills it at a prompt. */
const IN_TERMINAL = `import os, sys
master, slave = os.openpty()
command = os.getpid()
if os.fork() == 0:
    os.close(slave)
    try:
        while data := os.read(master, 65536):
            os.write(1, data)
            if b'Allow?' in data: os.kill(command, 9)
    except OSError: pass
    os._exit(0)
for fd in (0, 1, 2): os.dup2(slave, fd)
os.execvp(sys.argv[1], sys.argv[1:])`;
const SECRET = '0hW3kq8ZrT5vB1nYc7LxD2mPs9GfJ4aE6uQi';
const PROMPT = 'Deno requests';
const LONG = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 200000)';

const runtime = serverRuntime('deno');
const hasPython = spawnSync('python3', ['-c', 'import pty']).status === 0;
const missing = runtime.missing || (hasPython ? '' : '(needs python3)');
const blocks = fencedBlocks('docs/guides/deno.md').map(({ code }) => code);
const [app, serve, ...copies] = blocks
  .flatMap((code) => code.split('\n'))
  .filter((line) => line.startsWith('deno run -R')) as [string, string, ...string[]];

interface Terminal {
  readonly output: string;
  readonly exitCode: Promise<number | null>;
  stop(): Promise<unknown>;
}

let folder = '';
let terminals: Terminal[] = [];
/** Free ports in place of those in the guide. */
let ports: Record<string, number> = {};

function withPorts(text: string): string {
  return text
    .replace(/\b([48])000 \+ id/g, (_, n) => `[0, ${[1, 2, 3].map((id) => `${n}00${id}`)}][id]`)
    .replace(/\b[48]00[123]\b/g, (port) => `${ports[port]}`);
}

function write(name: string, code: string): void {
  writeFileSync(join(folder, name), withPorts(code));
}

/** Runs a command line that starts with `deno`. */
function run(line: string): Terminal {
  const argv = [
    ...runtime.command.slice(0, -2),
    ...withPorts(line).replaceAll("'", '').split(' ').slice(1),
  ];
  const child = spawn('python3', ['-c', IN_TERMINAL, ...argv], {
    cwd: folder,
    env: { ...process.env, NO_COLOR: '1' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const terminal = {
    output: '',
    exitCode: once(child, 'close').then(([code]) => code),
    stop() {
      child.kill('SIGKILL');
      return terminal.exitCode;
    },
  };
  child.stdout.setEncoding('utf8').on('data', (text) => (terminal.output += text));
  terminals.push(terminal);
  return terminal;
}

/** Runs `code` with the guide's command for an embedded node, and returns its output. */
async function runApp(code: string, flags: string = ''): Promise<string> {
  write('app.ts', code);
  const terminal = run(app.replace('app.ts', `${flags} app.ts`.trim()));
  expect(await terminal.exitCode, terminal.output).toBe(0);
  return terminal.output;
}

async function get(port: string, path: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${ports[port]}${path}`);
  expect(response.status).toBe(200);
  return response.text();
}

describe.skipIf(missing !== '')(`Deno in a terminal ${missing}`, { timeout: 90_000 }, () => {
  beforeEach(async () => {
    ensureBuilt();
    folder = emptyProject();
    const free = await freePorts(6);
    ports = Object.fromEntries([4001, 4002, 4003, 8001, 8002, 8003].map((p, i) => [p, free[i]!]));
  });

  afterEach(async () => {
    const ended = terminals;
    terminals = [];
    await Promise.all(ended.map((terminal) => terminal.stop()));
    rmSync(folder, { recursive: true });
    for (const { output } of ended) expect(output).not.toContain(PROMPT);
  });

  test('these tests see a prompt', async () => {
    write('app.ts', 'Deno.hostname();');
    const terminal = run(app);
    await terminal.exitCode;
    expect(terminal.output).toContain(PROMPT);
    terminals = [];
  });

  test('an embedded node runs long statements on its threads, and reports on itself', async () => {
    const more = `await db.query('${LONG} SELECT count(*) FROM c', [], { timeoutMs: 60_000 });
      await db.execute('${LONG} INSERT INTO visits (at) SELECT count(*) FROM c', [], { timeoutMs: 60_000 });
      await Promise.all([db.status(), db.metrics(), db.snapshot()]);
      await node.shutdown();`;
    const code = blocks.find((one) => one.includes('startNode'))!;
    const output = await runApp(code.replace('await node.shutdown();', more));
    expect(output).toContain('{ visits: 1 }');
    // A thread that cannot start logs a warning.
    expect(output).not.toContain('thread');
  });

  test('a node that stores data does not start if Deno hides its variables', async () => {
    write(
      'app.ts',
      `import { startNode } from 'quorlite';
      await (await startNode({ storage: 'memory' })).shutdown();
      console.log('started in memory');
      await startNode({ dataDir: './data' });`,
    );
    for (const [line, output] of [
      [app, /started in memory.*no node was started/s],
      [serve, /no node was started/],
    ] as const) {
      const terminal = run(line.replace(/ -E=\S+/, ''));
      expect(await terminal.exitCode).not.toBe(0);
      expect(terminal.output).toMatch(output);
    }
  });

  test('a limit on disk space that cannot be enforced is reported', async () => {
    const code = `import { startNode } from 'quorlite';
      await using node = await startNode({ dataDir: './data', limits: { minFreeBytes: 1e6 } });`;
    expect(await runApp(code)).toContain('-S=statfs');
    expect(await runApp(code, '-S=statfs')).not.toContain('statfs');
  });

  test('a server and the commands that inspect it', async () => {
    run(`${serve} --listen 127.0.0.1:4001`);
    await expect.poll(() => get('4001', '/readyz').then(Boolean, () => false)).toBe(true);
    const cli = serve.slice(0, serve.indexOf(' serve'));
    const url = 'http://127.0.0.1:4001';
    write(
      'long.sql',
      `${LONG} SELECT count(*) FROM c; CREATE TABLE t (a); ${LONG} INSERT INTO t SELECT count(*) FROM c;`,
    );
    for (const command of [
      `sql ${url} --file long.sql --timeout 60000`,
      `cluster status ${url}`,
      `doctor ${url}`,
    ]) {
      const terminal = run(`${cli} ${command}`);
      expect(await terminal.exitCode, terminal.output).toBe(0);
    }
    const doctor = run(`${cli} doctor --data-dir ./data --listen 127.0.0.1:4002`);
    await doctor.exitCode;
    expect(doctor.output).toContain('-S=statfs');
    expect(doctor.output).toContain(withPorts('-N=127.0.0.1:4002'));
    expect(await get('4001', '/metrics')).toContain('quorlite_process_resident_bytes');
  });

  test("the guide's three copies form a cluster, and survive the loss of one", async () => {
    write('cluster.ts', blocks.find((code) => code.includes('Deno.args'))!);
    const all = copies.map(run);
    expect(all).toHaveLength(3);
    for (const copy of all) await expect.poll(() => copy.output).toContain('Listening on');
    expect(await get('8001', '/')).toBe('{"visits":1}');
    expect(await get('8002', '/')).toBe('{"visits":2}');
    await all[0]!.stop();
    expect(await get('8003', '/')).toBe('{"visits":3}');
  });

  test.each(['http', 'https'])(
    'the log and ready() name the flag for a peer over %s',
    async (http) => {
      const tls = http === 'https' ? `tls: 'auto', secretRaft: '${SECRET}',` : '';
      const output = await runApp(
        `import { startNode } from 'quorlite';
        const nodes = { 1: '${http}://127.0.0.1:4001', 2: '${http}://127.0.0.1:4002' };
        await using node = await startNode({ id: 1, nodes, ${tls} dataDir: './data', log: 'warn' });
        await node.client.ready({ timeoutMs: 500 }).catch((error) => console.log('ready:', error.message));`,
        '-N=127.0.0.1:4001',
      );
      expect(output).toMatch(new RegExp(withPorts('connection refused.*-N=127.0.0.1:4002')));
      expect(output).toMatch(new RegExp(withPorts('ready: .*-N=127.0.0.1:4002')));
      expect(output).not.toContain('--bootstrap-with');
    },
  );

  test('clients, replicas and backups name the flag that they lack', async () => {
    const output = await runApp(
      `import { connect, startNode } from 'quorlite';
      const [allowed, url] = ['http://localhost:4001', 'http://127.0.0.1:4002'];
      const report = (name, work) => work.catch((error) => console.log(name + ':', error.code, error.message));
      const tls = { auto: true, secret: '${SECRET}' };
      await report('socket', connect(url).ready());
      await report('http', connect(url, { webSocket: false }).ready());
      await report('tls', connect(url.replace('http', 'https'), { tls }).ready());
      await report('rqlite', connect(url.replace('http', 'rqlite')).query('SELECT 1'));
      for (const offline of [false, true]) {
        await using node = await startNode({ observe: [url], offline, storage: 'memory', log: 'warn' });
        await report(offline ? 'offline' : 'observer', (node.online ?? node.client).ready({ timeoutMs: 500 }));
      }
      await report('backup', startNode({ dataDir: './data', backup: { to: './backups' } }));
      await report('secret', startNode({ dataDir: './data', secretApi: 'env:SECRET' }));
      await using node = await startNode({ dataDir: './data', listen: 'localhost:4001', backup: { to: './data/backups' }, log: 'warn' });
      const db = connect([url, allowed]);
      await db.backups.create();
      console.log('one allowed:', await db.queryOne('SELECT 1 AS one'));
      await db.close();`,
      '-N=localhost:4001',
    );
    const flag = withPorts('.*-N=127.0.0.1:4002');
    for (const name of ['socket', 'http', 'tls', 'rqlite'])
      expect(output).toMatch(new RegExp(`${name}: CONFIG_INVALID${flag}`));
    for (const name of ['observer', 'offline'])
      expect(output).toMatch(new RegExp(`${name}:${flag}`));
    expect(output).toMatch(/backup: CONFIG_INVALID.*-W=.*backups/);
    expect(output).toMatch(/secret: CONFIG_INVALID.*-E=SECRET/);
    expect(output).toContain('one allowed: { one: 1 }');
  });
});
