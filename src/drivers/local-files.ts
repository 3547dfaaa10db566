/** Matches the files that `QUORLITE_LOCAL_FILES` keeps out of the cluster. */
import { resolve, sep } from 'node:path';
import { QuorliteError } from '../util/error.ts';
import { type Environment, realPath } from './names.ts';

export class LocalFiles {
  /** Each matches the start of a path that has `/` after every name. */
  readonly #patterns: readonly RegExp[];

  /** Relative entries refer to `root`. Throws `CONFIG_INVALID`. */
  constructor(env: Environment, root: string) {
    const entries = (env['QUORLITE_LOCAL_FILES'] ?? '').split(',').map((entry) => entry.trim());
    this.#patterns = entries.filter((entry) => entry !== '').map((entry) => compile(entry, root));
  }

  /** Whether an entry matches the file, or a directory above it. The path is a result of `realPath`. */
  has(realPath: string): boolean {
    return this.#patterns.some((pattern) => pattern.test(terminated(realPath)));
  }
}

function compile(entry: string, root: string): RegExp {
  if (/^[!~]|[?[\]{}]/.test(entry))
    throw invalid(entry, 'only * and ** are expanded, and * can take the place of ? [ ] { } ! ~');
  const names = entry.replaceAll(sep, '/').split('/');
  const wildcardAt = names.findIndex((name) => name.includes('*'));
  const globs = wildcardAt < 0 ? [] : names.splice(wildcardAt);
  const start = realPath(resolve(root, names.map((name) => `${name}/`).join('')));
  const rest = globs
    .filter((name) => name !== '' && name !== '.')
    .map((name) => {
      if (name === '**') return '(?:[^/]+/)*';
      if (name.includes('**')) throw invalid(entry, '** must be a whole name, as in **/*.db');
      if (name === '..') throw invalid(entry, '.. cannot follow a wildcard');
      return `${name.split('*').map(literal).join('[^/]*')}/`;
    });
  const flags = process.platform === 'win32' ? 'i' : '';
  return new RegExp(`^${literal(terminated(start))}${rest.join('')}`, flags);
}

function terminated(path: string): string {
  return path.replaceAll(sep, '/').replace(/\/?$/, '/');
}

function literal(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}

function invalid(entry: string, reason: string): QuorliteError {
  return new QuorliteError(
    'CONFIG_INVALID',
    `QUORLITE_LOCAL_FILES has the invalid entry ${JSON.stringify(entry)}: ${reason}`,
    { hint: 'for example: QUORLITE_LOCAL_FILES=cache.db,backups,/tmp/**' },
  );
}
