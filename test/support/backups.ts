/**
 * Shared helpers for the backup tests: an in-process node, and a replay that checks every recorded
 * hash.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type Base, openBase } from '../../src/backup/format/base.ts';
import { listChains } from '../../src/backup/format/catalog.ts';
import { readLog } from '../../src/backup/format/log.ts';
import type { BackupStore } from '../../src/backup/stores/contract.ts';
import { type BackupConfig, type RunningNode, startNode } from '../../src/exports/index.ts';
import { FEATURES } from '../../src/features/apply.ts';
import { createServerCodec } from '../../src/runtime/servers/backup-store.ts';
import { openStateMachine } from '../../src/state-machine/state-machine.ts';
import { createSnapshotStore } from '../../src/storage/checkpoint/snapshot-store.ts';
import { createMemoryFolder } from '../../src/storage/memory-folder.ts';
import { engineUnderTest } from './engine.ts';
import { CURRENT_TEST, type TestHooks } from './test-hooks.ts';

/** The test table. Its rows depend on the clock and on random numbers. */
export const CREATE =
  "CREATE TABLE IF NOT EXISTS t (a, at DEFAULT (unixepoch('subsec')), luck DEFAULT (random()))";
export const INSERT = 'INSERT INTO t (a) VALUES (?)';

/** Creates a temporary directory that is removed after the test. */
export function scratch(hooks: TestHooks = CURRENT_TEST): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-backup-'));
  hooks.onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

/** Starts a single node with the test table. */
export async function nodeWith(
  backup: BackupConfig | undefined,
  dataDir: string = scratch(),
  hooks: TestHooks = CURRENT_TEST,
): Promise<RunningNode> {
  const node = await startNode({ backup, dataDir, log: 'silent' });
  hooks.onTestFinished(() => node.shutdown());
  await node.client.execute(CREATE);
  return node;
}

/** The values in the table after a replay from `base`, by default the oldest of the newest chain. */
export async function replayed(
  store: BackupStore,
  {
    base,
    identities,
    until = Infinity,
  }: { base?: Base | undefined; identities?: string[]; until?: number } = {},
): Promise<unknown[]> {
  base ??= (await listChains(store)).at(-1)!.bases[0]!;
  const codec = await createServerCodec({ identities });
  let { manifest, parts, hash } = await openBase(store, codec, base);
  const snapshots = createSnapshotStore({ folder: createMemoryFolder() });
  snapshots.open();
  const receiver = snapshots.receive(manifest)!;
  for await (const { file, offset, bytes } of parts()) receiver.write(file, offset, bytes);
  expect(await new Promise((resolve) => receiver.finish(resolve))).toBe(null);
  const machine = openStateMachine({
    features: FEATURES,
    engine: engineUnderTest(),
    checkpoint: snapshots.open()!.content,
    readHost: { wallMs: Date.now, monotonicMs: Date.now, random: () => {} },
    maxPageBytes: 2 ** 28,
  }).main;
  try {
    expect(machine.databases.hash()).toBe(hash);
    for await (const { records } of readLog(store, codec, base)) {
      for (const record of records) {
        if (record.entry.index > until) break;
        expect(await new Promise((resolve) => machine.apply(record.entry, null, resolve))).toBe(
          null,
        );
        expect(machine.wall).toBe(record.wall);
        hash = record.hash;
        if (hash !== '') expect(machine.databases.hash()).toBe(hash);
      }
    }
    expect(hash).not.toBe('');
    const rows: never[][] = [];
    const cursor = machine.openRead({
      sql: 'SELECT a FROM t',
      deadlineMs: Infinity,
      maxRows: Infinity,
      maxBytes: Infinity,
    });
    while (!cursor.next(rows, 1000, 1000));
    cursor.close();
    return rows.flat();
  } finally {
    machine.close();
  }
}
