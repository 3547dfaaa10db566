/** Installs the checked-out commit as docs/installation.md describes. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { writeFiles } from '../../support/doc-samples.ts';
import { ROOT } from '../../support/source.ts';
import { NPM_VERSIONS, pathWithNpm } from './npm-versions.ts';

const run = promisify(execFile);
const PROGRAM = `
  import { startNode } from 'quorlite';
  const node = await startNode({ storage: 'memory', log: 'silent' });
  console.log(await node.client.queryOne('SELECT 40 + 2 AS answer'));
  await node.shutdown();`;
const PACK = 'git clone -q "$URL" ../clone; (cd ../clone; npm ci; npm pack)';

describe.each(NPM_VERSIONS)('npm %s', { timeout: 900_000 }, (version) => {
  let scratch: string;
  let env: NodeJS.ProcessEnv;

  beforeAll(() => {
    scratch = mkdtempSync(join(tmpdir(), 'quorlite-install-'));
    env = {
      ...process.env,
      PATH: pathWithNpm(version, join(scratch, 'npm')),
      URL: pathToFileURL(ROOT).href,
      npm_config_audit: 'false',
      npm_config_prefer_offline: 'true',
    };
  });
  afterAll(() => rmSync(scratch, { recursive: true, force: true }));

  test.each([
    ['tarball', `${PACK}; npm install ../clone/quorlite-*.tgz`],
    ['git', 'echo allow-git=root >> .npmrc; npm install "git+$URL"'],
  ])('a %s install yields a built package that runs a query', async (name, script) => {
    const options = { cwd: join(scratch, name), env };
    writeFiles(options.cwd, { 'package.json': '{}', 'program.mjs': PROGRAM });
    expect((await run('npm', ['--version'], options)).stdout).toBe(`${version}\n`);
    await run('sh', ['-ec', script], options);
    const { stdout, stderr } = await run('node', ['program.mjs'], options);
    expect({ stdout, stderr }).toEqual({ stdout: '{ answer: 42 }\n', stderr: '' });
  });
});
