/** Tests `npm install git+…` of the checked-out commit. */

import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ciOrCampaign } from '../../support/campaign.ts';
import { ROOT } from '../../support/source.ts';

const run = promisify(execFile);

let scratch = '';
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'quorlite-git-'));
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

if (ciOrCampaign(false, true))
  test('a git install yields a built package that runs a query', async () => {
    const user = join(scratch, 'user');
    mkdirSync(user);
    writeFileSync(join(user, 'package.json'), '{"private": true, "type": "module"}');
    const flags = ['--prefer-offline', '--no-audit', '--no-fund'];
    await run('npm', ['install', `git+${pathToFileURL(ROOT)}`, ...flags], { cwd: user });
    writeFileSync(
      join(user, 'program.mjs'),
      `import { startNode } from 'quorlite';
     const node = await startNode({ storage: 'memory', log: 'silent' });
     console.log(await node.client.queryOne('SELECT 40 + 2 AS answer'));
     await node.shutdown();`,
    );
    const { stdout, stderr } = await run(process.execPath, ['program.mjs'], { cwd: user });
    expect({ stdout, stderr }).toEqual({ stdout: '{ answer: 42 }\n', stderr: '' });
  }, 600_000);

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
