/** Reads a directory of migrations by Wrangler's rules. */
import { badRequest, type QuorliteError } from '../../util/error.ts';
import { foldersWith, isFile, listFolder, readText } from '../local-files.ts';
import type { Ledger } from './ledger.ts';
import { type WranglerOptions, wranglerLedger } from './wrangler.ts';
import { wranglerSettingsOf } from './wrangler-config.ts';

/** Files that undo a migration, in the conventions of golang-migrate, sqlx, yoyo and others. */
export const DOWN_FILE: RegExp = /\.(?:down|rollback|undo)\.sql$/i;
/** The parts of a glob's segment: a class, a set of alternatives, or one character. */
const GLOB_PART = /\[[!^]?[^\]]+\]|\{[^{}]*,[^{}]*\}|./gs;
/** Extended globs, ranges, named classes and nested or multi-segment alternatives. */
const UNSUPPORTED_GLOB = /^!|[?*+@!]\(|\[\[:|\{[^}]*(?:\.\.|[{/])/;

/** Throws `BAD_REQUEST` if the directory has no migration, or if it is uncertain which files are migrations. */
export function readWranglerFolder(folder: string, given: WranglerOptions): Ledger {
  const { migrationsTable, migrationsPattern } = wranglerSettingsOf(folder, given) ?? given;
  const pattern = migrationsPattern ?? usualPattern(folder);
  const names = matching(folder, pattern).sort(comparePaths);
  if (names.length === 0) throw badRequest(`${folder} contains no file that matches ${pattern}`);
  const files = names.map((name) => {
    const path = `${folder}/${name}`;
    return { name, sql: readText(path), path };
  });
  return wranglerLedger(files, migrationsTable);
}

/** The pattern may have been in a configuration that is gone, so a directory that suggests one is refused. */
function usualPattern(folder: string): string {
  const direct = matching(folder, '*.sql');
  const [nested] = foldersWith(folder, 'migration.sql');
  const down = direct.find((name) => DOWN_FILE.test(name));
  if (down !== undefined) throw ambiguous(folder, `${down} seems to undo a migration`, '*.up.sql');
  if (nested === undefined) return '*.sql';
  if (direct.length === 0) return '*/migration.sql';
  const reason = `it has both ${direct[0]} and ${nested}/migration.sql`;
  throw ambiguous(folder, reason, '*/migration.sql');
}

function ambiguous(folder: string, reason: string, example: string): QuorliteError {
  return badRequest(
    `the migrations in ${folder} are ambiguous: ${reason}`,
    `nothing was applied; select the files with migrations_pattern in Wrangler's configuration, with migrationsPattern, or with --pattern, such as '${example}'`,
  );
}

/** The paths of the files that match a glob, with `/` as the separator. */
function matching(folder: string, pattern: string): string[] {
  if (UNSUPPORTED_GLOB.test(pattern))
    throw badRequest(
      `the pattern ${pattern} is not supported`,
      'nothing was applied; write it with *, **, ?, [a-z] and {a,b}',
    );
  return [...new Set(walk(folder, pattern.split('/')))];
}

function walk(folder: string, segments: readonly string[]): string[] {
  const [segment = '', ...rest] = segments;
  const isDeep = segment === '**';
  const glob = new RegExp(`^${segment.startsWith('.') ? '' : '(?!\\.)'}${regexOf(segment)}$`, 's');
  const here = isDeep && rest.length > 0 ? walk(folder, rest) : [];
  const below = listFolder(folder).flatMap((name) => {
    if (!glob.test(name)) return [];
    if (isFile(`${folder}/${name}`)) return rest.length === 0 ? [name] : [];
    if (rest.length === 0 && !isDeep) return [];
    return walk(`${folder}/${name}`, isDeep ? segments : rest).map((path) => `${name}/${path}`);
  });
  return [...here, ...below];
}

function regexOf(segment: string): string {
  return segment.replace(GLOB_PART, (part) => {
    if (part === '*') return '.*';
    if (part === '?') return '.';
    if (part.length === 1) return part.replace(/[^\w]/, '\\$&');
    if (part.startsWith('[')) return part.replace(/^\[!/, '[^');
    return `(?:${part.slice(1, -1).split(',').map(regexOf).join('|')})`;
  });
}

/** Segment by segment: by the leading number, then unnumbered names, then by code units. */
function comparePaths(a: string, b: string): number {
  const [left, right] = [a.split('/'), b.split('/')];
  for (const [at, one] of left.entries()) {
    const other = right[at];
    if (other === undefined) return 1;
    if (one !== other) return rankOf(one) - rankOf(other) || (one < other ? -1 : 1);
  }
  return left.length - right.length;
}

function rankOf(segment: string): number {
  const number = Number.parseInt(segment, 10);
  return Number.isNaN(number) ? Number.MAX_VALUE : number;
}
