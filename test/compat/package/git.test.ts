/** The build hook of `npm install git+…`. `test/campaigns/release` runs a whole install. */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../support/source.ts';

let scratch = '';
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'quorlite-git-'));
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

test('its script builds for a git install, but not after npm ci in a clone', () => {
  const clone = join(scratch, 'clone');
  cpSync(join(ROOT, 'scripts', 'git-install.mjs'), join(clone, 'git-install.mjs'));
  writeFileSync(join(clone, 'build.mjs'), "process.stdout.write('built')");
  expect(execFileSync(process.execPath, ['git-install.mjs'], { cwd: clone })).toHaveLength(0);
  const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  expect(scripts.postprepare).toBe('node scripts/git-install.mjs');
  const env = { ...process.env, _PACOTE_NO_PREPARE_: 'git+file:///quorlite' };
  expect(String(execFileSync(process.execPath, ['git-install.mjs'], { cwd: clone, env }))).toBe(
    'built',
  );
});
