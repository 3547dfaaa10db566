/** The recorded results of jobs, and whether they hold for the working tree in the current directory. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';

export const RESULTS = '.campaigns';
const DOCS = /^docs\/|\.md$|^bench\/figures\/results\.json$/;
/** It only orders the tests. */
const DURATIONS = 'test/durations.json';

function sha256(data) {
  return createHash('sha256').update(data).digest('hex');
}

function statOf(path) {
  return statSync(path, { throwIfNoEntry: false });
}

/** Includes uncommitted changes and new files. */
function readTree() {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  const paths = execFileSync('git', args, { encoding: 'utf8', maxBuffer: Infinity }).split('\0');
  return paths
    .filter((path) => path !== DURATIONS && statOf(path)?.isFile())
    .sort()
    .map((path) => ({ path, mtimeMs: statOf(path).mtimeMs, hash: sha256(readFileSync(path)) }));
}

function inputsOf(files) {
  const code = sha256(JSON.stringify(files.map(({ path, hash }) => [path, hash])));
  return { files, code: code.slice(0, 16) };
}

function hasChanged({ path, mtimeMs, hash }) {
  const stat = statOf(path);
  if (stat === undefined) return true;
  return stat.mtimeMs !== mtimeMs && sha256(readFileSync(path)) !== hash;
}

function parametersOf({ args, env = {} }) {
  return { args, env, node: process.version };
}

export class Results {
  #tree = inputsOf(readTree());
  #withoutDocs = inputsOf(this.#tree.files.filter(({ path }) => !DOCS.test(path)));

  /** The hash of the files on which the job depends. */
  codeOf(job) {
    return this.#inputsOf(job).code;
  }

  /** The path of such a file that has been edited or deleted since it was hashed, if there is one. */
  changedFile(job) {
    return this.#inputsOf(job).files.find(hasChanged)?.path;
  }

  logOf(job) {
    return join(RESULTS, `${job.name}.log`);
  }

  read(job) {
    const path = this.#pathOf(job);
    return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : null;
  }

  write(job, result) {
    const path = this.#pathOf(job);
    const code = this.changedFile(job) === undefined ? this.codeOf(job) : null;
    const record = { ...result, code, parameters: parametersOf(job), label: job.label };
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}.new`, `${JSON.stringify(record, null, 2)}\n`, { flush: true });
    renameSync(`${path}.new`, path);
  }

  /** Returns `passed`, `failed`, `skipped`, `stale` or `not run`. */
  stateOf(job) {
    const record = this.read(job);
    if (record === null || record.outcome === 'started') return 'not run';
    const isSameRun = isDeepStrictEqual(record.parameters, parametersOf(job));
    return isSameRun && record.code === this.codeOf(job) ? record.outcome : 'stale';
  }

  /** The jobs that still have to pass. Stale passes come last, because they are the least likely to fail. */
  pending(jobs, { keepsStale = false } = {}) {
    const open = jobs.filter((job) => this.stateOf(job) !== 'passed');
    const stale = open.filter((job) => this.read(job)?.outcome === 'passed');
    const others = open.filter((job) => !stale.includes(job));
    return keepsStale ? others : [...others, ...stale];
  }

  #inputsOf(job) {
    return job.ignoresDocs ? this.#withoutDocs : this.#tree;
  }

  #pathOf(job) {
    return join(RESULTS, `${job.name}.json`);
  }
}
