/** `multiProcess` in the workers of `node:cluster` and of PM2, with two databases that have the same encryption key. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { emptyProject } from '../../support/program-kit.ts';
import { NODE, serverRuntime } from '../../support/runtimes.ts';

const PM2 = join(import.meta.dirname, 'node_modules/pm2/bin/pm2');
const TENANTS = ['acme', 'zenith'];

beforeAll(() => void ensureBuilt());

function newProject(): string {
  const cwd = emptyProject();
  onTestFinished(() => rmSync(cwd, { recursive: true, maxRetries: 5 }));
  for (const name of ['primary.mjs', 'worker.mjs'])
    cpSync(join(import.meta.dirname, name), join(cwd, name));
  return cwd;
}

async function run(cwd: string, [program, ...args]: readonly string[], variables: object) {
  const env = { ...process.env, QUORLITE_ENCRYPTION_KEY: 'ab'.repeat(32), ...variables };
  return (await promisify(execFile)(program!, args, { cwd, env, timeout: 80_000 })).stdout;
}

/** Variables that send every connection to a proxy, which records and closes it. */
async function startProxy() {
  const requests: string[] = [];
  const server = createServer((socket) => {
    socket.on('error', () => {});
    socket.once('data', (data) => {
      requests.push(String(data).split('\r\n')[0]!);
      socket.destroy();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const lower = { http_proxy: url, https_proxy: url, no_proxy: '' };
  const upper = { HTTP_PROXY: url, HTTPS_PROXY: url, NO_PROXY: '', NODE_USE_ENV_PROXY: '1' };
  return { requests, variables: { ...lower, ...upper } };
}

for (const { name, missing, command } of [NODE, serverRuntime('bun')]) {
  test.skipIf(missing)(
    `node:cluster on ${name} keeps tenants apart, and retires an owner`,
    async () => {
      const proxy = await startProxy();
      const output = await run(newProject(), [...command, 'primary.mjs'], proxy.variables);
      expect(output).toBe('acme,acme,acme,acme\nzenith,zenith,zenith,zenith\n');
      expect(proxy.requests).toEqual([]);
    },
  );
}

test.skipIf(!existsSync(PM2))('PM2 reloads its workers while they write', async () => {
  const cwd = newProject();
  const home = join(cwd, 'pm2');
  mkdirSync(home);
  // Without this file, the first command reports the installation to PM2's makers.
  writeFileSync(join(home, 'touch'), '');
  const variables = {
    PM2_HOME: home,
    PM2_DISABLE_VERSION_CHECK: 'true',
    PM2_NO_INTERACTION: 'true',
  };
  const pm2 = (...args: string[]) => run(cwd, [process.execPath, PM2, ...args], variables);
  const [port] = await freePorts(1);
  const app = {
    name: 'app',
    script: 'worker.mjs',
    exec_mode: 'cluster',
    instances: 2,
    pmx: false,
    vizion: false,
    listen_timeout: 30_000,
    kill_timeout: 30_000,
    env: { PORT: port },
  };
  writeFileSync(join(cwd, 'apps.json'), JSON.stringify({ apps: [app] }));

  const pids = new Set<number>();
  async function execute(tenant: string, body: string): Promise<unknown> {
    const response = await fetch(`http://127.0.0.1:${port}/${tenant}`, { method: 'POST', body });
    const { pid, rows, error } = (await response.json()) as {
      pid: number;
      rows: unknown;
      error?: string;
    };
    expect(error).toBeUndefined();
    pids.add(pid);
    return rows;
  }
  let count = 0;
  /** PM2 gives connections to its workers in turn, so each worker gets both tenants. */
  async function insert(): Promise<void> {
    for (const tenant of TENANTS)
      for (const _ of [1, 2]) await execute(tenant, `INSERT INTO t VALUES ('${tenant}')`);
    count += 2;
  }

  try {
    await pm2('start', 'apps.json');
    await expect.poll(() => execute('', '').then(() => pids.size), { timeout: 60_000 }).toBe(2);
    for (const tenant of TENANTS) await execute(tenant, 'CREATE TABLE t (tenant)');
    await insert();
    let isReloading = true;
    const reloaded = pm2('reload', 'app').finally(() => {
      isReloading = false;
    });
    while (isReloading) await insert();
    await reloaded;
    await insert();
    expect(pids.size).toBe(4);
    for (const tenant of TENANTS) {
      const counts = 'SELECT tenant, count(*) AS count FROM t GROUP BY tenant';
      expect(await execute(tenant, counts)).toEqual([{ tenant, count }]);
    }
  } finally {
    await pm2('kill');
  }
});
