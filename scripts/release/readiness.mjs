/** Conditions for building and publishing a release. Each function returns a list of problems. */
import { isDeepStrictEqual } from 'node:util';
import { read, run } from './command.mjs';
import { installProblems } from './install-lines.mjs';
import { manifestLinks, settingProblems } from './settings.mjs';
import { changelogSections, currentVersion, versionProblems } from './version.mjs';

export function uncommittedProblems() {
  const changes = run('git', ['status', '--porcelain']).trimEnd();
  return changes === '' ? [] : [`There are uncommitted changes. Commit them first:\n${changes}`];
}

/** Whether this checkout is what the release command produced. In a workflow, also whether the tag names it. */
export function releasedCommitProblems(settings) {
  const setup = settingProblems(settings);
  if (setup.length > 0) return setup;
  const version = currentVersion();
  const problems = [...versionProblems(), ...uncommittedProblems(), ...installProblems()];
  if (!/^\d{4}-\d\d-\d\d$/.test(changelogSections()[0].note))
    problems.push(`CHANGELOG.md has no date for ${version}. Run: npm run release -- ${version}`);
  const manifest = JSON.parse(read('package.json'));
  for (const [field, value] of Object.entries(manifestLinks(settings))) {
    if (!isDeepStrictEqual(manifest[field], value))
      problems.push(`"${field}" in package.json must be ${JSON.stringify(value)}`);
  }
  const { GITHUB_ACTIONS, GITHUB_REF, GITHUB_REPOSITORY } = process.env;
  if (GITHUB_ACTIONS === undefined) return problems;
  if (GITHUB_REF !== `refs/tags/v${version}`)
    problems.push(`The workflow runs on ${GITHUB_REF}, but this commit needs the tag v${version}`);
  if (GITHUB_REPOSITORY !== settings.repository)
    problems.push(`The workflow runs in ${GITHUB_REPOSITORY}, not in ${settings.repository}`);
  return problems;
}
