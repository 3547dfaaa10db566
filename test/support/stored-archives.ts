/** Unpacks the archives of `test/compat/upgrade/stored`, which released code wrote. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { ROOT } from './source.ts';

export function unpack(name: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-stored-'));
  const archive = join(ROOT, 'test/compat/upgrade/stored', `${name}.tar.gz`);
  execFileSync('tar', ['-xzf', archive, '-C', folder]);
  return folder;
}

/** Unpacks an archive for the current test, and reads its `expected.json`. */
export function unpackForTest<Expected>(name: string): [folder: string, expected: Expected] {
  const folder = unpack(name);
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return [folder, JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8'))];
}
