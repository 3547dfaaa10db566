/** Builds the npm package, and checks it together with the packages for `overrides` and JSR. It needs no registry. */
import { copyFileSync, mkdirSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  inTemporaryDirectory,
  print,
  ReleaseError,
  ROOT,
  read,
  run,
  tarballOf,
} from './command.mjs';
import { denoPublish } from './jsr.mjs';

/** Runs a query through the driver that the first argument names. */
const QUERY = `
  const name = process.argv[1];
  const sql = 'SELECT 6 * 7 AS answer';
  const show = (row) => console.log(String(row.answer));
  if (name === 'sqlite3') new (require(name).Database)(':memory:').get(sql, (_, row) => show(row));
  else show(new (require(name))(':memory:').prepare(sql).get());`;

export function buildPackages(version, settings) {
  const tarball = tarballOf(version);
  step('build', () => run(process.execPath, ['scripts/build.mjs']));
  step('contents, exports and types of the npm package', () => pack(tarball));
  inTemporaryDirectory((project) => {
    const installed = unpack(tarball, project, 'quorlite');
    linkDependencies(project);
    step('version of the command', () => {
      const command = join(installed, 'dist', 'node', 'quorlite.js');
      expectWord(version, run(process.execPath, [command, '--version'], { cwd: project }));
    });
    const entries = readdirSync(join(ROOT, 'overrides'), { withFileTypes: true });
    for (const { name } of entries.filter((entry) => entry.isDirectory()))
      step(`overrides/${name}`, () => checkOverride(project, installed, name));
    step('JSR package', () =>
      denoPublish(project, { name: settings.jsrPackage, version }, ['--dry-run']),
    );
  });
}

/** Unpacks a tarball as the package `name` of a project, and returns its directory. */
export function unpack(tarball, project, name) {
  const directory = join(project, 'node_modules', name);
  mkdirSync(directory, { recursive: true });
  run('tar', ['-xzf', tarball, '--strip-components=1', '-C', directory]);
  return directory;
}

function step(name, action) {
  action();
  print(`ok     ${name}`);
}

function pack(tarball) {
  const checked = run(process.execPath, ['scripts/pack-check.mjs', '--keep']).trim().split('\n');
  mkdirSync(dirname(tarball), { recursive: true });
  copyFileSync(checked.at(-1), tarball);
  rmSync(dirname(checked.at(-1)), { recursive: true });
}

/** Development dependencies stay out of reach, as for a user. */
function linkDependencies(project) {
  for (const name of Object.keys(JSON.parse(read('package.json')).dependencies)) {
    const link = join(project, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules', name), link);
  }
}

/** Packs it from the installed package, as `overrides/README.md` tells users to. */
function checkOverride(project, installed, name) {
  const options = { cwd: project };
  const file = run('npm', ['pack', '--silent', join(installed, 'overrides', name)], options).trim();
  if (!read('overrides/README.md').includes(`"file:${file}"`))
    throw new ReleaseError(`overrides/README.md must name ${file}`);
  unpack(join(project, file), project, name);
  expectWord('42', run(process.execPath, ['--eval', QUERY, name], options));
}

function expectWord(word, output) {
  if (!output.split(/\s+/).includes(word))
    throw new ReleaseError(`The package printed "${output.trim()}" instead of ${word}`);
}
