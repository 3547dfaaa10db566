/** Releases before 0.5 refuse an encrypted data directory instead of healing or overwriting it. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createMemoryFolder } from '../../../src/storage/memory-folder.ts';
import { Later } from '../../support/checkpoint-runs.ts';
import { contentsOf, encrypted, KEY_A, put, Stores } from '../../support/encrypted-folder.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { RELEASED_LEVELS, RELEASES, releasedPackage } from '../../support/released.ts';

const WITHOUT_ENCRYPTION = RELEASES.filter((commit) => RELEASED_LEVELS[commit]! < 5);
const CASES = WITHOUT_ENCRYPTION.flatMap((commit) =>
  ['member', 'observer', ...(RELEASED_LEVELS[commit]! >= 3 ? ['device'] : [])].map((role) => ({
    commit,
    role,
  })),
);

test.each(CASES)('a $role of release $commit', { timeout: 600_000 }, async ({ commit, role }) => {
  const later = new Later();
  const raw = createMemoryFolder({ later: later.push });
  const { durable } = new Stores(encrypted(raw), later).round().round();
  const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-encrypted-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  for (const name of raw.list()) writeFileSync(join(dataDir, name), raw.contentOf(name));

  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const options =
    role === 'member'
      ? { id: 1, nodes: Object.fromEntries(urls.map((url, at) => [at + 1, url])) }
      : { observe: urls, ...(role === 'device' && { offline: true }) };
  // Release 0.1 reports corruption, but has no auto-heal.
  const { startNode } = await releasedPackage(commit);
  await expect(startNode({ ...options, dataDir, log: 'silent' })).rejects.toMatchObject(
    role === 'member'
      ? { code: commit === RELEASES[0] ? 'CORRUPT' : 'NOT_SUPPORTED' }
      : { code: 'CONFIG_INVALID', message: expect.stringMatching(/belongs to a.* member/) },
  );

  const after = createMemoryFolder({ later: later.push });
  for (const name of readdirSync(dataDir))
    if (!/lock/i.test(name)) put(after, name, readFileSync(join(dataDir, name)));
  // A member counts its start in the placeholder.
  expect({ ...contentsOf(after), identity: '' }).toEqual({ ...contentsOf(raw), identity: '' });
  new Stores(encrypted(after, 'none', KEY_A), later, durable);
});
