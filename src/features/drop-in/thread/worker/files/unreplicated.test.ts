import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DeclaredFiles } from '../../../declared-files.ts';
import { DatabaseNames } from '../../../names.ts';
import type { Settings } from '../../protocol.ts';
import type { Host } from '../host.ts';
import { UnreplicatedFiles } from './unreplicated.ts';

test('a declared file that appears after the first search is reported', async () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'quorlite-unreplicated-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const env = { QUORLITE_ROOT: root, QUORLITE_REPLICATED_FILES: '*.db' };
  const notices: string[] = [];
  const files = new UnreplicatedFiles({
    settings: {} as Settings,
    names: new DatabaseNames(env),
    declared: new DeclaredFiles(env, root),
    isInUse: () => false,
    noticeOnce: (text) => void notices.push(text),
  });
  const host = { client: { databases: { list: async () => [] } } } as unknown as Host;
  await files.report(host, true);
  expect(notices).toEqual([]);
  writeFileSync(join(root, 'late.db'), new Uint8Array(4096));
  await files.report(host, true);
  expect(notices).toEqual([expect.stringContaining('late.db')]);
});
