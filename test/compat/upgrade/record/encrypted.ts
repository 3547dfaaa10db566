/** Records the placeholders with which a release without encryption refuses an encrypted directory, and what it leaves there. */
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createMemoryFolder } from '../../../../src/storage/memory-folder.ts';
import { Later } from '../../../support/checkpoint-runs.ts';
import { contentsOf, encrypted, Stores } from '../../../support/encrypted-folder.ts';
import { RELEASED_LEVELS, releasedPackage } from '../../../support/released.ts';
import { recordArchive } from './archive.ts';

const URLS = [10_101, 10_102, 10_103].map((port) => `http://127.0.0.1:${port}`);

export async function recordEncrypted(release: string): Promise<void> {
  const level = RELEASED_LEVELS[release]!;
  if (level >= 5) return;
  const { startNode } = await releasedPackage(release);
  await recordArchive(`${release}-encrypted`, async (folder) => {
    const later = new Later();
    const raw = createMemoryFolder({ later: later.push });
    const { durable } = new Stores(encrypted(raw), later).round().round();
    const dataDir = join(folder, 'refused');
    const notMember = { code: 'CONFIG_INVALID', message: /belongs to a.* member/ };
    const nodes = Object.fromEntries(URLS.map((url, at) => [at + 1, url]));
    const roles = [
      [{ observe: URLS }, notMember],
      ...(level >= 3 ? [[{ observe: URLS, offline: true }, notMember]] : []),
      // Release 0.1 reports corruption, but has no auto-heal.
      [{ id: 1, nodes }, { code: level === 1 ? 'CORRUPT' : 'NOT_SUPPORTED' }],
    ];
    rmSync(dataDir, { recursive: true, force: true });
    mkdirSync(dataDir);
    for (const name of raw.list()) writeFileSync(join(dataDir, name), raw.contentOf(name));
    for (const [options, error] of roles)
      await assert.rejects(startNode({ ...options, dataDir, log: 'silent' }), error!);
    const { identity, 'log-0.seg': log } = contentsOf(raw);
    return { durable, placeholders: { identity, 'log-0.seg': log } };
  });
}
