/** What the release scripts share: paths, child processes and the reporting of failures. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export const ROOT = join(import.meta.dirname, '..', '..');

/** An expected failure, which is reported without a stack trace. */
export class ReleaseError extends Error {}

export function read(path) {
  return readFileSync(join(ROOT, path), 'utf8');
}

export function print(line) {
  process.stdout.write(`${line}\n`);
}

/** The npm package that the release command builds and the publish script uploads. */
export function tarballOf(version) {
  return join(ROOT, 'dist', 'release', `quorlite-${version}.tgz`);
}

/** Returns the standard output. Throws with all of the output if the program fails. */
export function run(command, args, options = {}) {
  const result = spawnSync(command, args, { cwd: ROOT, encoding: 'utf8', ...options });
  if (result.status === 0) return result.stdout;
  const output = result.error?.message ?? `${result.stdout ?? ''}${result.stderr ?? ''}`;
  throw new ReleaseError(`${[command, ...args].join(' ')} failed:\n${output}`.trim());
}

export function inTemporaryDirectory(action) {
  const directory = mkdtempSync(join(tmpdir(), 'quorlite-release-'));
  try {
    return action(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Throws one error that lists all `problems`, if there are any. */
export function refuse(problems) {
  if (problems.length === 0) return;
  const list = problems.map((problem) => `- ${problem}\n`).join('');
  throw new ReleaseError(
    `Cannot release:\n${list}Nothing was changed or published. See docs/development/releases.md.`,
  );
}

export function main(action) {
  try {
    action();
  } catch (error) {
    if (!(error instanceof ReleaseError) && !error.code?.startsWith('ERR_PARSE_ARGS')) throw error;
    process.stderr.write(`${error.message}\n`);
    process.exitCode = 1;
  }
}
