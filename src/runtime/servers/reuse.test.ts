import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DamagedStorage } from '../../node/recovery/damaged-storage.ts';
import { QuorliteError } from '../../util/error.ts';
import { startNode } from '../node/start-node.ts';
import { resolveNodeConfig } from './config.ts';
import { reuseNode } from './reuse.ts';
import type { RunningNode, StartOptions } from './running-node.ts';

let folder = '';
let dataDir = '';
const started: RunningNode[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-reuse-'));
  dataDir = join(folder, 'data');
});
afterEach(async () => {
  await Promise.all(started.splice(0).map((node) => node.shutdown()));
  rmSync(folder, { recursive: true });
});

async function start(options: StartOptions = {}): Promise<RunningNode> {
  const node = await startNode({ dataDir, log: 'silent', reuse: true, ...options });
  started.push(node);
  return node;
}

const INVALID = { code: 'CONFIG_INVALID' };

test('concurrent starts share one node, which stops with the last reference', async () => {
  const nodes = await Promise.all(Array.from({ length: 30 }, () => start()));
  expect(new Set(nodes.map(({ service }) => service)).size).toBe(1);
  const last = nodes.pop()!;
  await nodes[0]!.client.execute('CREATE TABLE t (a)');
  // A second shutdown of one reference does not release another.
  await Promise.all([...nodes, ...nodes].map((node) => node.shutdown()));
  expect(await nodes[0]!.stopped).toBeNull();
  await expect(nodes[0]!.client.query('SELECT 1')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
  await last.client.execute('INSERT INTO t VALUES (1)');
  await expect(start({ reuse: false })).rejects.toMatchObject(INVALID);
  await last.shutdown();
  expect(await (await start({ reuse: false })).client.queryValue('SELECT a FROM t')).toBe(1);
});

test("a reference's locks, listeners and live queries end with it", async () => {
  const [old, current] = await Promise.all([start(), start()]);
  await old.client.execute('CREATE TABLE t (a)');
  await old.client.lock('job', { ttlMs: 60_000 });
  const live = old.client.live('SELECT a FROM t');
  await live.next();
  const ended = live.next().catch((error) => error);
  const listener = vi.fn();
  old.onApplied(listener);
  await old.shutdown();
  expect(await ended).toMatchObject({ code: 'SHUTTING_DOWN' });
  listener.mockClear();
  const applied = new Promise((resolve) => current.onApplied(resolve, ['t']));
  await current.client.lock('job', { waitMs: 0 });
  await current.client.execute('INSERT INTO t VALUES (1)');
  await applied;
  expect(listener).not.toHaveBeenCalled();
});

test('all paths of a directory share its node, and other directories do not', async () => {
  symlinkSync(folder, join(folder, 'link'), 'junction');
  const [linked, direct, other] = await Promise.all([
    start({ dataDir: join(folder, 'link', 'data') }),
    start({ dataDir: `${dataDir}/` }),
    start({ dataDir: join(folder, 'other') }),
  ]);
  expect(linked.service).toBe(direct.service);
  expect(other.service).not.toBe(direct.service);
});

test('nodes in memory are shared by the name in dataDir', async () => {
  const first = await start({ storage: 'memory' });
  expect((await start({ storage: 'memory' })).service).toBe(first.service);
  expect((await start({ storage: 'memory', dataDir: 'other' })).service).not.toBe(first.service);
});

test('different options are refused by name, without their values', async () => {
  const logger = () => ({ debug() {}, info() {}, warn() {}, error() {} });
  const secretApi = 'the first secret of this test';
  const first = await start({ secretApi, log: logger(), checkpoint: { bytes: 1e6, ms: 5000 } });
  const same = { checkpoint: { ms: 5000, bytes: 1e6 }, log: logger(), secretApi, jwt: undefined };
  expect((await start(same)).service).toBe(first.service);
  const error = await start({ ...same, secretApi: `${secretApi}!`, sync: 'os' }).catch((e) => e);
  expect(error).toMatchObject({ ...INVALID, message: expect.stringContaining('secretApi, sync') });
  expect(JSON.stringify(error)).not.toContain(secretApi);
  await expect(start({ log: logger() })).rejects.toMatchObject(INVALID);
  await expect(start({ reuse: 'yes' as never })).rejects.toMatchObject(INVALID);

  // A reload accepts the same object, and later calls are still compared with the first.
  const { applied } = await first.reload({
    ...same,
    dataDir,
    reuse: true,
    slowQueryMs: 5,
  } as StartOptions);
  expect(applied).toContain('slowQueryMs');
  expect((await start(same)).service).toBe(first.service);
});

test('a failed start is not remembered', async () => {
  writeFileSync(dataDir, 'a file');
  const failures = await Promise.allSettled([start(), start()]);
  expect(failures).toMatchObject(Array(2).fill({ reason: { code: 'STORAGE_FAILED' } }));
  rmSync(dataDir);
  expect(await (await start()).client.queryValue('SELECT 1')).toBe(1);
});

test('a start that waits for a failing one uses its own options', async () => {
  const [failed, waited] = await Promise.allSettled([start({ engine: {} as never }), start()]);
  expect([failed.status, waited.status]).toEqual(['rejected', 'fulfilled']);
});

test('a start during the shutdown waits for it, and may have other options', async () => {
  const first = await start();
  await first.client.execute('CREATE TABLE t AS SELECT 7 AS a');
  const shutDown = first.service.shutdown.bind(first.service);
  let next!: Promise<RunningNode[]>;
  first.service.shutdown = (done) => {
    next = Promise.all([start({ sync: 'os' }), start({ sync: 'os' })]);
    setTimeout(() => shutDown(done), 50);
  };
  await first.shutdown();
  const [second, third] = await next;
  expect(second!.service).not.toBe(first.service);
  expect(third!.service).toBe(second!.service);
  expect(await second!.client.queryValue('SELECT a FROM t')).toBe(7);
});

test.each(['shutdown', 'start'])(
  'a failed node stops at the next %s, despite other references',
  async (step) => {
    const options = { dataDir, log: 'silent', reuse: true } as const;
    const node = await start({ reuse: false });
    let fail = (_: QuorliteError): void => {};
    const service = { whenFailed: (run: typeof fail) => (fail = run) } as never;
    const openClients = async () => ({ client: { close: async () => {} } as never });
    const first = await reuseNode(options, resolveNodeConfig(options), async () => ({
      node: { ...node, service },
      openClients,
    }));
    const abandoned = await start();
    fail(new QuorliteError('STORAGE_FAILED', 'the disk failed'));
    if (step === 'shutdown') await first.shutdown();
    const next = await start({ reuse: step === 'start' });
    await abandoned.shutdown();
    expect(await next.client.queryValue('SELECT 1')).toBe(1);
  },
);

test.each([
  [false, false],
  [false, true],
  [true, false],
])(
  'with reuse %s and then %s, the error names this process and the option',
  async (first, second) => {
    await start({ reuse: first });
    await expect(start({ reuse: second })).rejects.toMatchObject({
      ...INVALID,
      message: expect.stringMatching(new RegExp(`${process.pid}.*this process.*reuse: true`)),
    });
  },
);

test('instanceof still distinguishes subclasses and other errors', () => {
  const error = new QuorliteError('CORRUPT', 'corrupt');
  expect(error instanceof DamagedStorage).toBe(false);
  for (const other of [null, 'text', { ...error }, Object.assign(new Error(), error)])
    expect(other instanceof QuorliteError).toBe(false);
});
