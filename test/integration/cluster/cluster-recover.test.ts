/** Tests `cluster recover`: interruptions, log truncation and corrupt files. */
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  type ClusterRecovery,
  openClusterRecovery,
} from '../../../src/node/recovery/force-new-cluster.ts';
import { timing } from '../../../src/node/replica/timing.ts';
import { silentLogger } from '../../../src/platform/logger.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { resolveNodeConfig } from '../../../src/runtime/servers/config.ts';
import { openFolderForRecovery } from '../../../src/runtime/servers/open-for-recovery.ts';
import { createNodePlatform } from '../../../src/runtime/servers/platform.ts';
import { openStorage } from '../../../src/runtime/servers/storage.ts';
import {
  RECORD_ALIGN,
  RECORD_HEADER_BYTES,
  readHeader,
} from '../../../src/storage/file-log/record.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';

let dataDir = '';
let clusterId = '';
let lastIndex = 0;

beforeEach(async () => {
  dataDir = mkdtempSync(join(tmpdir(), 'quorlite-survivor-'));
  const node = await startNode({ dataDir, log: 'silent' });
  await node.client.execute('CREATE TABLE t (n INTEGER PRIMARY KEY)');
  await node.client.snapshot();
  for (let n = 1; n <= 5; n++) {
    lastIndex = (await node.client.execute('INSERT INTO t VALUES (?)', [n])).index;
  }
  clusterId = (await node.client.status()).clusterId;
  await node.shutdown();
});
afterEach(() => rmSync(dataDir, { recursive: true }));

const DOWN = 'the machine went down';
let armed = '';

/** The same store; the machine goes down when the armed step is done. */
function fragile<T extends object>(store: T): T {
  return new Proxy(store, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target);
      if (typeof value !== 'function') return value;
      return (...args: unknown[]): unknown => {
        if (name !== armed) return value.apply(target, args);
        const done = args.findLast((arg) => typeof arg === 'function');
        if (typeof done !== 'function') {
          value.apply(target, args);
          throw new Error(DOWN);
        }
        return value.apply(
          target,
          args.with(args.indexOf(done), () => done(new Error(DOWN))),
        );
      };
    },
  });
}

/** The folder, whose storage fails at one step of the recovery as a crash would end it there. */
async function failing(step: string): Promise<ClusterRecovery> {
  const resolved = resolveNodeConfig({ dataDir });
  const platform = createNodePlatform();
  const storage = await openStorage(resolved, platform);
  const survivor = await openClusterRecovery({
    node: 1,
    url: '',
    before: null,
    platform,
    storage: {
      ...storage,
      identity: fragile(storage.identity),
      log: fragile(storage.log),
      snapshots: fragile(storage.snapshots),
    },
    engine: loadSqliteEngine(),
    limits: resolved.limits,
    timing: timing(resolved),
    logger: silentLogger,
  });
  armed = step;
  return {
    ...survivor,
    close: async () => {
      armed = '';
      await survivor.close();
      storage.close();
    },
  };
}

async function recoverAndRead(
  before: number | null = null,
): Promise<{ id: string; rows: unknown }> {
  const survivor = await openFolderForRecovery(resolveNodeConfig({ dataDir }), before);
  const { clusterId: id } = await survivor.restart();
  await survivor.close();
  const node = await startNode({ dataDir, log: 'silent' });
  await node.client.execute('INSERT INTO t VALUES (100)');
  const rows = (await node.client.query<{ n: number }>('SELECT n FROM t')).map(({ n }) => n);
  expect((await node.client.status()).clusterId).toBe(id);
  await node.shutdown();
  return { id, rows };
}

// What fails after one step is what fails before the next.
test.each(['save', 'append', 'write', 'reset'])(
  'recovery succeeds when it is repeated after a crash following %s',
  async (step) => {
    const survivor = await failing(step);
    await expect(survivor.restart()).rejects.toThrow(DOWN);
    await survivor.close();
    const { id, rows } = await recoverAndRead();
    expect(id).not.toBe(clusterId);
    expect(rows).toEqual([1, 2, 3, 4, 5, 100]);
  },
);

test('inspecting the data directory changes nothing', async () => {
  const survivor = await openFolderForRecovery(resolveNodeConfig({ dataDir }), null);
  expect(survivor.report).toMatchObject({
    node: 1,
    clusterId,
    keptIndex: survivor.report.lastIndex,
  });
  await survivor.close();
  const node = await startNode({ dataDir, log: 'silent' });
  expect(await node.client.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: 5 });
  expect((await node.client.status()).clusterId).toBe(clusterId);
  await node.shutdown();
});

test('--before truncates the log, but not below the checkpoint', async () => {
  const config = resolveNodeConfig({ dataDir });
  await expect(openFolderForRecovery(config, 2)).rejects.toThrow(
    'the checkpoint already includes index',
  );
  await expect(
    openFolderForRecovery(resolveNodeConfig({ dataDir, id: 2, nodes: { 2: 'http://a:1' } }), null),
  ).rejects.toThrow('belongs to node 1');
  const { rows } = await recoverAndRead(lastIndex);
  expect(rows).toEqual([1, 2, 3, 4, 100]);
});

test('a corrupt log is recovered up to the damage, with the lost range reported and nothing deleted', async () => {
  const file = join(dataDir, 'log-1.seg');
  const log = readFileSync(file);
  // Corrupt the third of the five rows after the checkpoint, so that its entry's checksum fails.
  const at = entryOffsets(log).at(-3)! + 40;
  log[at]! ^= 0xff;
  writeFileSync(file, log);
  await expect(startNode({ dataDir, log: 'silent' })).rejects.toMatchObject({
    code: 'CORRUPT',
    message: expect.stringContaining(`${file} at offset`),
    hint: expect.stringContaining(`quorlite cluster recover --data-dir ${dataDir}`),
  });
  const survivor = await openFolderForRecovery(resolveNodeConfig({ dataDir }), null);
  expect(survivor.report).toMatchObject({
    clusterId,
    damage: expect.stringContaining(file),
    keptIndex: lastIndex - 3,
    lost: { from: lastIndex - 2, to: lastIndex },
  });
  const { clusterId: id, kept } = await survivor.restart();
  await survivor.close();
  expect(readFileSync(join(kept!, 'log-1.seg')).equals(log)).toBe(true);
  const node = await startNode({ dataDir, log: 'silent' });
  const rows = (await node.client.query<{ n: number }>('SELECT n FROM t')).map(({ n }) => n);
  expect(rows).toEqual([1, 2]);
  expect((await node.client.status()).clusterId).toBe(id);
  await node.shutdown();
});

test('a truncated log file is reported with an unknown amount of loss', async () => {
  const file = join(dataDir, 'log-1.seg');
  truncateSync(file, entryOffsets(readFileSync(file)).at(-2)!);
  const survivor = await openFolderForRecovery(resolveNodeConfig({ dataDir }), null);
  expect(survivor.report).toMatchObject({
    damage: expect.stringContaining('truncated'),
    lost: { from: lastIndex - 1, to: null },
  });
  await survivor.close();
});

/** Where records that hold entries start. */
function entryOffsets(log: Uint8Array): number[] {
  const found: number[] = [];
  for (let at = 0; at < log.length; at += RECORD_ALIGN) {
    const header = readHeader(log, at);
    if (header !== null && header.count > 0) found.push(at + RECORD_HEADER_BYTES);
  }
  return found;
}

test.each(['identity', 'log'])('a data directory without its %s can be recovered', async (lost) => {
  for (const name of readdirSync(dataDir)) if (name.startsWith(lost)) rmSync(join(dataDir, name));
  const survivor = await openFolderForRecovery(resolveNodeConfig({ dataDir }), null);
  const whole = lost === 'identity';
  expect(survivor.report.lost).toEqual(whole ? null : { from: expect.any(Number), to: null });
  await survivor.restart();
  await survivor.close();
  const node = await startNode({ dataDir, log: 'silent' });
  expect(await node.client.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: whole ? 5 : 0 });
  await node.shutdown();
});
