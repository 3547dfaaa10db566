/** Classifies paths by `QUORLITE_REPLICATED_FILES`, `QUORLITE_REPLACEABLE_FILES` and `QUORLITE_LOCAL_FILES`. */
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { QuorliteError } from '../../util/error.ts';
import { SIDECAR_SUFFIX } from './mirror/file-names.ts';
import type { Environment } from './program.ts';
import { isWithin, realPath } from './real-path.ts';

/** The first two are replicated. */
export type PathClass = 'protected' | 'replaceable' | 'local' | 'undeclared';

/** It applies to paths that have `/` after every name. */
interface Pattern {
  /** Matches the entry's paths, and everything below them. */
  readonly below: RegExp;
  /** Matches the directories on the way to those. */
  readonly above: RegExp;
  readonly links: readonly string[];
  /** The real path of the part before the first wildcard. */
  readonly start: string;
  /** That part with its symbolic links, as a path of the system. */
  readonly fixed: string;
}

const JOURNAL = /-(?:wal|shm|journal)$/;
const SIDECAR = `${SIDECAR_SUFFIX}/`;

/** Every path is a result of `realPath`. */
export class DeclaredFiles {
  /** The symbolic links below the root through which its entries lead. */
  readonly links: readonly string[];
  readonly #root: string;
  readonly #replicated: readonly Pattern[];
  readonly #replaceable: readonly Pattern[];
  readonly #local: readonly Pattern[];

  /** Relative entries refer to `root`. Throws `CONFIG_INVALID`. */
  constructor(env: Environment, root: string) {
    this.#replicated = readPatterns(env, 'QUORLITE_REPLICATED_FILES', root);
    this.#replaceable = readPatterns(env, 'QUORLITE_REPLACEABLE_FILES', root);
    this.#local = readPatterns(env, 'QUORLITE_LOCAL_FILES', root);
    this.#root = root;
    this.links = this.#replicated.flatMap(({ links }) => links);
  }

  /** Whether no file is replicated. */
  get isEmpty(): boolean {
    return this.#replicated.length === 0;
  }

  /** Every declared file is at or below one of these paths. */
  get starts(): string[] {
    return this.#replicated.map(({ start }) => resolve(start));
  }

  /** The path as its entry spells it, through symbolic links. An entry without links prevails. */
  declaredPathOf(path: string): string {
    const spellings = this.#replicated
      .filter(({ below }) => below.test(terminated(path)))
      .map(({ start, fixed }) => join(fixed, relative(start, path)));
    return spellings.includes(path) ? path : (spellings[0] ?? path);
  }

  /** The reverse. `rest` is the part that no link has changed. Null if no entry matches. */
  targetOf(declaredPath: string): { path: string; rest: string } | null {
    for (const { start, fixed, below } of this.#replicated) {
      if (!isWithin(fixed, declaredPath)) continue;
      const rest = relative(fixed, declaredPath);
      const path = resolve(start, rest);
      if (below.test(terminated(path))) return { path, rest };
    }
    return null;
  }

  /** The other directories that have the `declaredPathOf` files below this one. */
  aliasesOf(directory: string): string[] {
    return this.#replicated.flatMap(({ start, fixed }) => {
      if (terminated(fixed) === start) return [];
      if (isWithin(resolve(start), directory)) return join(fixed, relative(start, directory));
      return isWithin(directory, resolve(start)) ? dirname(fixed) : [];
    });
  }

  classOf(path: string): PathClass {
    if (this.declares(path)) return matches(this.#replaceable, path) ? 'replaceable' : 'protected';
    return matches(this.#local, path) ? 'local' : 'undeclared';
  }

  /** The entry that declares a path. A wildcard replaces the characters that an entry cannot have. */
  entryFor(path: string): string {
    const spelled = isWithin(this.#root, path) ? relative(this.#root, path) || '.' : path;
    return spelled.replaceAll(sep, '/').replace(/(?:^[!~ ]|[?[\]{},'*])+/g, '*');
  }

  /** Whether `QUORLITE_REPLICATED_FILES` matches the path, or a directory above it. */
  declares(path: string): boolean {
    return this.#matches(terminated(path), 'below') && !JOURNAL.test(path);
  }

  /** Whether a replicated file can be at or below the path. */
  mayContain(path: string): boolean {
    const text = terminated(path);
    return this.#matches(text, 'below') || this.#matches(text, 'above');
  }

  #matches(text: string, side: 'below' | 'above'): boolean {
    return this.#replicated.some(
      (pattern) => pattern[side].test(text) && !text.includes(SIDECAR, pattern.start.length),
    );
  }
}

/** The start of the message becomes the code of the application's error. */
export function fileProtected(path: string): QuorliteError {
  return new QuorliteError(
    'FORBIDDEN',
    `EPERM: ${path} is protected by QUORLITE_REPLICATED_FILES`,
    {
      hint: 'to let the application delete, rename or overwrite it, add it to QUORLITE_REPLACEABLE_FILES',
    },
  );
}

function matches(patterns: readonly Pattern[], path: string): boolean {
  return patterns.some(({ below }) => below.test(terminated(path)));
}

function readPatterns(env: Environment, variable: string, root: string): Pattern[] {
  const entries = (env[variable] ?? '').split(',').map((entry) => entry.trim());
  return entries.filter((entry) => entry !== '').map((entry) => compile(variable, entry, root));
}

function compile(variable: string, entry: string, root: string): Pattern {
  const invalid = (reason: string): QuorliteError =>
    new QuorliteError(
      'CONFIG_INVALID',
      `${variable} has the invalid entry ${JSON.stringify(entry)}: ${reason}`,
      { hint: `for example: ${variable}=one.db,directory,other/**/*.db` },
    );
  if (/^[!~]|[?[\]{}]/.test(entry))
    throw invalid('only * and ** are expanded, and * can take the place of ? [ ] { } ! ~');
  const names = entry.replaceAll(sep, '/').split('/');
  const wildcardAt = names.findIndex((name) => name.includes('*'));
  const globs = wildcardAt < 0 ? [] : names.splice(wildcardAt);
  const fixed = resolve(root, names.map((name) => `${name}/`).join(''));
  const start = terminated(realPath(fixed));
  const rest = globs
    .filter((name) => name !== '' && name !== '.')
    .map((name) => {
      if (name === '**') return '(?:[^/]+/)*';
      if (name.includes('**')) throw invalid('** must be a whole name, as in **/*.db');
      if (name === '..') throw invalid('.. cannot follow a wildcard');
      return `${name.split('*').map(literal).join('[^/]*')}/`;
    });
  const parts = [...start.split(/(?<=\/)/).map(literal), ...rest];
  const ancestors = parts.slice(0, -1).reduceRight((inner, part) => `(?:${part}${inner})?`, '');
  const flags = process.platform === 'win32' ? 'i' : '';
  return {
    below: new RegExp(`^${parts.join('')}`, flags),
    above: new RegExp(`^${ancestors}$`, flags),
    links: linksIn(root, fixed),
    start,
    fixed,
  };
}

function linksIn(root: string, path: string): string[] {
  if (path === root || !isWithin(root, path)) return [];
  const entry = join(realPath(dirname(path)), basename(path));
  const above = linksIn(root, dirname(path));
  return realPath(entry) === entry ? above : [...above, entry];
}

function terminated(path: string): string {
  const text = sep === '/' ? path : path.replaceAll(sep, '/');
  return text.endsWith('/') ? text : `${text}/`;
}

function literal(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}
