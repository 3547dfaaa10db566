/** The files that repeat the version in `package.json`, and the changelog's headings. */
import { read } from './command.mjs';

const NUMBER = String.raw`\d+\.\d+\.\d+`;
const IN_MANIFEST = new RegExp(String.raw`(?<="name": "quorlite",\s+"version": ")${NUMBER}`, 'g');
const IMAGE_TAG = new RegExp(`(?<=quorlite:)${NUMBER}`, 'g');

/** Each pattern matches only the version. */
const PLACES = {
  'package.json': IN_MANIFEST,
  'package-lock.json': IN_MANIFEST,
  'src/runtime/version.ts': new RegExp(`(?<=VERSION = ')${NUMBER}`, 'g'),
  'deploy/compose/compose.yaml': IMAGE_TAG,
  'deploy/kubernetes/quorlite.yaml': IMAGE_TAG,
  'docs/guides/containers.md': IMAGE_TAG,
};

export const VERSIONED_FILES = Object.keys(PLACES);

export function currentVersion() {
  return JSON.parse(read('package.json')).version;
}

/** The changelog's sections, newest first. `note` is a date, `unreleased` or undefined. */
export function changelogSections() {
  const headings = read('CHANGELOG.md').matchAll(/^## (\S+)(?: \((.*)\))?$/gm);
  return [...headings].map(([heading, version, note]) => ({ heading, version, note }));
}

/** Reports the files that disagree with `package.json`. */
export function versionProblems() {
  const version = currentVersion();
  const found = Object.entries(PLACES).map(([path, pattern]) => [path, read(path).match(pattern)]);
  return [...found, ['CHANGELOG.md', [changelogSections()[0].version]]]
    .filter(([, versions]) => versions === null || versions.some((one) => one !== version))
    .map(
      ([path, versions]) =>
        `${path} has ${versions?.join(' and ') ?? 'no version'}, but package.json has ${version}`,
    );
}

/** Reports why `version` cannot follow the latest release. */
export function successorProblems(version) {
  if (!/^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)$/.test(version))
    return [`"${version}" is not a version. Write it as MAJOR.MINOR.PATCH`];
  const latest = changelogSections().find(({ note }) => note !== 'unreleased').version;
  if (version.localeCompare(latest, 'en', { numeric: true }) > 0) return [];
  return [`${version} is not later than ${latest}, which is released. Choose a later version`];
}

/** The new text of each file that holds the version, by path. The changelog is not among them. */
export function textsWithVersion(version) {
  return Object.fromEntries(
    Object.entries(PLACES).map(([path, pattern]) => [path, read(path).replace(pattern, version)]),
  );
}
