/**
 * Rehearses a release: runs the release command in a temporary clone, publishes with the workflow's script, and installs
 * the packages by name. Every command runs in a network namespace that contains only this test's registries.
 * The tests are the steps of one release, and depend on their order.
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lineOf } from '../../support/cli.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { writeFiles } from '../../support/doc-samples.ts';
import { outputMismatch } from '../../support/expected-output.ts';
import { ROOT } from '../../support/source.ts';
import { CAN_ISOLATE, IsolatedNetwork, type Variables } from './network.ts';
import { NPM_VERSIONS, pathWithNpm } from './npm-versions.ts';
import { NPM_PORT, REGISTRY, setUpVerdaccio } from './verdaccio.ts';

const VERSION = '98.7.6';
const JSR_PORT = 4874;
const SETTINGS = {
  repository: 'example/quorlite',
  siteUrl: 'https://example.invalid/manual/',
  jsrPackage: '@example/quorlite',
  image: 'example.invalid/example/quorlite',
  imageUser: 'example',
};
const WORKFLOW = {
  GITHUB_ACTIONS: 'true',
  GITHUB_REF: `refs/tags/v${VERSION}`,
  GITHUB_REPOSITORY: SETTINGS.repository,
};
const PUBLISH = `node scripts/release/publish.mjs --loopback ${NPM_PORT},${JSR_PORT}`;
const COMMIT =
  'git add --all; git -c user.name=Test -c user.email=test@example.invalid commit -qm Test';
const TOOLS = join(import.meta.dirname, 'node_modules', '.bin');

const README = fencedBlocks('README.md');
const PROGRAMS = README.filter(({ run, language }) => run && language === 'js');
const DROP_IN = README.find(({ code }) => code.includes('--import quorlite/register app.js'))!;
const [PACK_OVERRIDES, OVERRIDES] = fencedBlocks('overrides/README.md');

/** Writes with two drivers and counts with the third. Only Quorlite's drivers are installed. */
const THREE_DRIVERS = `
  new (require('better-sqlite3'))('app.db').exec('CREATE TABLE IF NOT EXISTS runs (x)');
  new (require('libsql'))('app.db').exec('INSERT INTO runs VALUES (1)');
  new (require('sqlite3').Database)('app.db').get('SELECT count(*) AS n FROM runs', (error, row) =>
    console.log(String(error ?? row.n)));`;

let scratch: string;
let clone: string;
let publisher: string;
let network: IsolatedNetwork;

function read(directory: string, path: string): string {
  return readFileSync(join(directory, path), 'utf8');
}

function project(name: string, files: { [path: string]: string }): string {
  const directory = join(scratch, name);
  writeFiles(directory, files);
  return directory;
}

/** Includes uncommitted work, and the owner's steps before the first release. */
async function createClone(): Promise<void> {
  const list = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  for (const path of execFileSync('git', list, { cwd: ROOT, encoding: 'utf8' }).split('\0')) {
    if (path !== '' && existsSync(join(ROOT, path))) cpSync(join(ROOT, path), join(clone, path));
  }
  writeFileSync(join(clone, 'scripts/release/settings.json'), JSON.stringify(SETTINGS));
  await network.run('git init -q; echo /node_modules >> .git/info/exclude', clone);
  symlinkSync(join(ROOT, 'node_modules'), join(clone, 'node_modules'));
  await network.run(`npm run release -- --next 98.0.0; ${COMMIT}`, clone);
}

async function expectRefusal(
  script: string,
  cwd: string,
  reason: string,
  env?: Variables,
): Promise<void> {
  const { code, output } = await network.attempt(script, cwd, env);
  expect(output).toContain(reason);
  expect(code).toBe(1);
}

async function expectPrograms(directory: string, runtime: string): Promise<void> {
  expect(PROGRAMS).not.toEqual([]);
  for (const block of PROGRAMS) {
    writeFileSync(join(directory, 'hello.mjs'), block.code);
    const printed = await network.run(`${runtime} hello.mjs`, directory);
    // Deno and Bun print double quotes, and Bun also a trailing comma.
    const asOnNode = printed.replaceAll('"', "'").replace(/,(?=\s*})/g, '');
    expect(outputMismatch(block, asOnNode)).toBeNull();
  }
}

const withEachNpm = describe.skipIf(!CAN_ISOLATE).each(NPM_VERSIONS);

withEachNpm('a release with npm %s', { timeout: 900_000 }, (npm) => {
  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'quorlite-rehearsal-'));
    clone = join(scratch, 'clone');
    publisher = join(scratch, 'publisher');
    const home = project('home', { '.npmrc': `registry=${REGISTRY}\n` });
    mkdirSync(join(scratch, 'tmp'));
    network = await IsolatedNetwork.create({
      PATH: [TOOLS, pathWithNpm(npm, join(scratch, 'npm-cli'))].join(':'),
      HOME: home,
      TMPDIR: join(scratch, 'tmp'),
      NO_COLOR: '1',
      NPM_CONFIG_REGISTRY: REGISTRY,
      NPM_CONFIG_AUDIT: 'false',
      NPM_CONFIG_UPDATE_NOTIFIER: 'false',
      JSR_URL: `http://127.0.0.1:${JSR_PORT}/`,
      DENO_NO_UPDATE_CHECK: '1',
      DO_NOT_TRACK: '1',
    });
    const config = setUpVerdaccio(join(scratch, 'verdaccio'));
    const mock = `exec node jsr-mock.mjs ${JSR_PORT} '${join(scratch, 'jsr')}'`;
    await Promise.all([
      lineOf(network.start(`exec verdaccio --config '${config}'`, scratch), /http address/),
      lineOf(network.start(mock, import.meta.dirname), /^listening/),
      createClone(),
    ]);
  });

  afterAll(async () => {
    await network?.close();
    rmSync(scratch, { recursive: true, force: true });
  });

  test('is rehearsed in a network that has only loopback', async () => {
    const addresses = await network.run('ip -brief link show up', scratch);
    expect(addresses.match(/^\S+/gm)).toEqual(['lo']);
  });

  test('is refused with uncommitted changes, and undone if the build fails', async () => {
    writeFileSync(join(clone, 'scripts/build.mjs'), "throw new Error('broken build');");
    await expectRefusal(`npm run release -- ${VERSION}`, clone, 'uncommitted changes');
    await network.run(COMMIT, clone);
    await expectRefusal(`npm run release -- ${VERSION}`, clone, 'broken build');
    expect(await network.run('git status --porcelain', clone)).toBe('');
    await network.run('git reset -q --hard HEAD~', clone);
  });

  test('is not published before the release command has run', async () => {
    await expectRefusal(PUBLISH, clone, 'CHANGELOG.md has no date');
  });

  test('is prepared by one command', async () => {
    const output = await network.run(`npm run release -- ${VERSION}`, clone);
    for (const name of ['overrides/better-sqlite3', 'overrides/libsql', 'overrides/sqlite3', 'JSR'])
      expect(output).toContain(`ok     ${name}`);
    expect(read(clone, 'CHANGELOG.md')).toMatch(/^## 98\.7\.6 \(\d{4}-\d\d-\d\d\)$/m);
    expect(read(clone, 'docs/installation.md')).toContain('npm install quorlite\n');
    expect(await network.run('git tag', clone)).toBe('');
    await network.run(COMMIT, clone);
  });

  test('is built again by the workflow, to the same bytes', async () => {
    const tarball = join(clone, 'dist', 'release', `quorlite-${VERSION}.tgz`);
    const first = readFileSync(tarball);
    const GITHUB_OUTPUT = join(scratch, 'outputs');
    await network.run('npm run release -- --check', clone, { ...WORKFLOW, GITHUB_OUTPUT });
    expect(readFileSync(tarball).equals(first)).toBe(true);
    const outputs = read(scratch, 'outputs');
    expect(outputs).toContain(`version=${VERSION}\n`);
    expect(outputs).toContain('siteBase=/manual/\n');
    const workflow = read(clone, '.github/workflows/release.yml');
    for (const [, name] of workflow.matchAll(/steps\.release\.outputs\.(\w+)/g))
      expect(outputs).toMatch(new RegExp(`^${name}=.`, 'm'));
  });

  test('is not published from another tag or repository, or outside the workflow', async () => {
    const otherTag = { ...WORKFLOW, GITHUB_REF: 'refs/tags/v98.7.7' };
    await expectRefusal(PUBLISH, clone, `needs the tag v${VERSION}`, otherTag);
    const fork = { ...WORKFLOW, GITHUB_REPOSITORY: 'fork/quorlite' };
    await expectRefusal(PUBLISH, clone, 'runs in fork/quorlite', fork);
    await expectRefusal('node scripts/release/publish.mjs', clone, 'Only the release workflow');
    await expectRefusal('npm view quorlite', scratch, 'E404');
  });

  test('is published from a checkout without dependencies, as in the workflow', async () => {
    await network.run('git clone -q clone publisher', scratch);
    cpSync(join(clone, 'dist/release'), join(publisher, 'dist/release'), { recursive: true });
    await network.run(PUBLISH, publisher, WORKFLOW);
    // npm 12 prints an array.
    const [listed] = [JSON.parse(await network.run('npm view quorlite --json', scratch))].flat();
    expect(listed).toMatchObject({
      version: VERSION,
      homepage: SETTINGS.siteUrl,
      repository: { url: `git+https://github.com/${SETTINGS.repository}.git` },
    });
    const module = read(scratch, `jsr/${SETTINGS.jsrPackage}/${VERSION}/client.ts`);
    expect(module).toMatch(/from .npm:\/?quorlite@98\.7\.6\/client.;/);
  });

  test('can be published again, but not with other contents', async () => {
    expect(await network.run(PUBLISH, publisher, WORKFLOW)).toContain('with the same contents');
    appendFileSync(join(publisher, `dist/release/quorlite-${VERSION}.tgz`), '\0');
    await expectRefusal(PUBLISH, publisher, 'with other contents', WORKFLOW);
  });

  test.each([
    ['npm', 'npm install quorlite', 'npx --no --', 'node'],
    ['pnpm', 'pnpm add quorlite', 'pnpm exec', 'node'],
    ['bun', 'bun add quorlite', 'bun run --bun', 'bun'],
    ['deno', 'deno add --minimum-dependency-age=0 npm:quorlite', 'deno run -A', 'deno run -A'],
  ])("installs with %s, and runs the README's programs", async (name, install, exec, runtime) => {
    const directory = project(name, { [name === 'deno' ? 'deno.json' : 'package.json']: '{}' });
    await network.run(install, directory);
    expect(await network.run(`${exec} quorlite --version`, directory)).toBe(`${VERSION}\n`);
    await expectPrograms(directory, runtime);
  });

  test("installs from JSR, and runs the README's programs", async () => {
    const imports = { quorlite: `jsr:${SETTINGS.jsrPackage}` };
    const config = JSON.stringify({ imports, minimumDependencyAge: 0 });
    await expectPrograms(project('deno-jsr', { 'deno.json': config }), 'deno run -A');
  });

  test("runs the README's application on a cluster", async () => {
    const directory = project('npm', { 'app.js': THREE_DRIVERS });
    await lineOf(network.start('exec npx --no quorlite dev', directory), /127\.0\.0\.1:4003/);
    const urls = 'QUORLITE_URL=http://127.0.0.1:4001,http://127.0.0.1:4002';
    const command = DROP_IN.code.replace(/QUORLITE_URL=\S+/, urls);
    expect(await network.run(`${command}\n${command}`, directory)).toBe('1\n2\n');
    expect(await network.run('npx --no quorlite databases list', directory)).toContain('app');
  });

  test.each([
    ['npm', 'node'],
    ['pnpm', 'node'],
    ['bun', 'bun'],
  ])('replaces the drivers of a dependency, with overrides in %s', async (manager, runtime) => {
    const wanted = { 'better-sqlite3': '^11.0.0', libsql: '^0.4.4', sqlite3: '5.1.7' };
    const library = project('library', {
      'package.json': JSON.stringify({ name: 'library', version: '1.0.0', dependencies: wanted }),
      'index.js': THREE_DRIVERS,
    });
    const directory = project(`overrides-${manager}`, {
      'package.json': '{}',
      'app.js': "require('library');",
    });
    await network.run(
      `${manager} add quorlite; npm pack '${library}'; ${PACK_OVERRIDES!.code}`,
      directory,
    );
    const documented = JSON.parse(OVERRIDES!.code);
    const dependencies = {
      ...JSON.parse(read(directory, 'package.json')).dependencies,
      ...documented.dependencies,
      library: 'file:library-1.0.0.tgz',
    };
    writeFiles(directory, { 'package.json': JSON.stringify({ ...documented, dependencies }) });
    if (manager === 'pnpm') {
      const block = fencedBlocks('overrides/README.md').find(({ language }) => language === 'yaml');
      appendFileSync(join(directory, 'pnpm-workspace.yaml'), `\n${block!.code}\n`);
    }
    await network.run(`${manager} install`, directory);
    const twice = `${runtime} app.js; ${runtime} app.js`;
    const env = { QUORLITE_REPLICATED_FILES: 'app.db' };
    expect(await network.run(twice, directory, env)).toBe('1\n2\n');
  });
});
