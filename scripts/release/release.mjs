/** Prepares a release in this checkout. It never commits, tags or publishes. */
import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { main, print, ReleaseError, ROOT, read, refuse, run, tarballOf } from './command.mjs';
import { installProblems, textsInstallingFromNpm } from './install-lines.mjs';
import { DENO } from './jsr.mjs';
import { buildPackages } from './packages.mjs';
import { releasedCommitProblems, uncommittedProblems } from './readiness.mjs';
import { manifestLinks, readSettings, settingProblems } from './settings.mjs';
import {
  changelogSections,
  currentVersion,
  successorProblems,
  textsWithVersion,
  versionProblems,
} from './version.mjs';

const USAGE = `Usage:
  npm run release -- VERSION          Set the version, date the changelog, build and check the packages
  npm run release -- --check          Build and check the packages of a release's commit
  npm run release -- --next VERSION   After a release, start work on the next version`;

function release(version) {
  const settings = readSettings();
  const { heading, note } = changelogSections()[0];
  const problems = [...settingProblems(settings), ...successorProblems(version)];
  if (note !== 'unreleased')
    problems.push(`CHANGELOG.md has no unreleased section. Add one with --next VERSION`);
  refuse([...problems, ...versionProblems()]);
  refuse([...uncommittedProblems(), ...denoProblems()]);

  const texts = textsWithVersion(version);
  const manifest = { ...JSON.parse(texts['package.json']), ...manifestLinks(settings) };
  texts['package.json'] = `${JSON.stringify(manifest, null, 2)}\n`;
  const today = new Date().toISOString().slice(0, 10);
  texts['CHANGELOG.md'] = read('CHANGELOG.md').replace(heading, `## ${version} (${today})`);
  Object.assign(texts, textsInstallingFromNpm(texts));
  refuse(installProblems(texts));
  const before = Object.fromEntries(Object.keys(texts).map((path) => [path, read(path)]));
  write(texts);
  try {
    buildPackages(version, settings);
  } catch (error) {
    write(before);
    rmSync(tarballOf(version), { force: true });
    process.stderr.write('The files were restored, because a step failed.\n');
    throw error;
  }
  print(`
${relative(ROOT, tarballOf(version))} is ready. Review the diff. To publish the release, run:

  git commit --all --message "Release ${version}"
  git tag --annotate v${version} --message "Quorlite ${version}"
  git push --atomic origin HEAD v${version}`);
}

function check() {
  const settings = readSettings();
  refuse([...releasedCommitProblems(settings), ...denoProblems()]);
  const version = currentVersion();
  buildPackages(version, settings);
  if (process.env.GITHUB_OUTPUT === undefined) return;
  // The workflow's other steps take the settings from here.
  const { image, imageUser, siteUrl } = settings;
  const outputs = { version, image, imageUser, siteUrl, siteBase: new URL(siteUrl).pathname };
  for (const [name, value] of Object.entries(outputs))
    appendFileSync(process.env.GITHUB_OUTPUT, `${name}=${value}\n`);
}

function next(version) {
  const { heading, note } = changelogSections()[0];
  refuse([...successorProblems(version), ...versionProblems()]);
  const headings = `## ${version} (unreleased)${note === 'unreleased' ? '' : `\n\n${heading}`}`;
  const changelog = read('CHANGELOG.md').replace(heading, headings);
  write({ ...textsWithVersion(version), 'CHANGELOG.md': changelog });
  print(`The version is now ${version}, unreleased.`);
}

function denoProblems() {
  try {
    run(DENO, ['--version']);
    return [];
  } catch {
    return ['Deno is needed to check the JSR package. Run: npm ci --prefix test/runtimes'];
  }
}

function write(texts) {
  for (const [path, text] of Object.entries(texts)) writeFileSync(join(ROOT, path), text);
}

main(() => {
  const { values, positionals } = parseArgs({
    options: { check: { type: 'boolean' }, next: { type: 'string' } },
    allowPositionals: true,
  });
  if (Object.keys(values).length + positionals.length !== 1) throw new ReleaseError(USAGE);
  if (values.check) check();
  else if (values.next !== undefined) next(values.next);
  else release(positionals[0]);
});
