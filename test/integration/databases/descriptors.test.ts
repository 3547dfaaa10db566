/** Databases share the node's files. */
import { existsSync, mkdtempSync, readdirSync, readlinkSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';

const DESCRIPTORS = '/proc/self/fd';

/** The names of this process's open files in `folder`. */
function openIn(folder: string): string[] {
  return readdirSync(DESCRIPTORS).flatMap((descriptor) => {
    try {
      const path = readlinkSync(join(DESCRIPTORS, descriptor));
      return path.startsWith(folder) ? [basename(path)] : [];
    } catch {
      // It was closed after the listing.
      return [];
    }
  });
}

test.skipIf(!existsSync(DESCRIPTORS))('databases need no file descriptors', async () => {
  const dataDir = realpathSync(mkdtempSync(join(tmpdir(), 'quorlite-descriptors-')));
  const node = await startNode({ dataDir, sync: 'os', log: 'error' });
  onTestFinished(async () => {
    await node.shutdown();
    rmSync(dataDir, { recursive: true });
  });
  const db = node.client;
  await db.execute('CREATE TABLE t (v)');
  for (let i = 0; i < 15; i++) {
    await db.databases.create(`d${i}`);
    await db.database(`d${i}`).execute('CREATE TABLE t (v)');
    await db.database(`d${i}`).query('SELECT * FROM t');
  }
  await db.snapshot();
  const open = openIn(dataDir);
  expect(open).toContain('LOCK');
  // The lock, the page file, log segments and checkpoint files.
  expect(open.length, open.join()).toBeLessThan(10);
});
