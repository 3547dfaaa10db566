/** Tests `npm install git+…` of the checked-out commit. */
import { execFile, execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ROOT } from '../tidy/source.ts';

const run = promisify(execFile);

let scratch = '';
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'quorlite-git-'));
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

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

describe('the prepare script', () => {
  /** Runs the script in a directory that contains only `scripts`. */
  function prepare(name: string, env: NodeJS.ProcessEnv): { readonly folder: string } {
    const folder = join(scratch, name);
    cpSync(join(ROOT, 'scripts'), join(folder, 'scripts'), { recursive: true });
    const { npm_package_resolved: _, ...outside } = process.env;
    const script = join('scripts', 'prepare.mjs');
    const options = { cwd: folder, env: { ...outside, ...env }, stdio: 'pipe' } as const;
    execFileSync(process.execPath, [script], options);
    return { folder };
  }

  test('builds nothing after npm ci', () => {
    expect(existsSync(join(prepare('clone', {}).folder, 'dist'))).toBe(false);
  });

  test('explains the fix when linked sources cannot be built', () => {
    const env = { npm_package_resolved: 'file:../quorlite' };
    expect(() => prepare('linked', env)).toThrow(/run "npm ci" in .*linked/);
  });
});
