/** Finds what Wrangler's configuration file says about a directory of migrations. */
import { parse as parseToml } from 'smol-toml';
import { badRequest } from '../../util/error.ts';
import { isFile, localPaths, readText } from '../local-files.ts';
import type { WranglerOptions } from './wrangler.ts';

/** In Wrangler's order of preference. */
const FILE_NAMES = ['wrangler.json', 'wrangler.jsonc', 'wrangler.toml'];
const STRING_OR_COMMENT = /("(?:[^"\\]|\\.)*")|\/\/.*|\/\*[\s\S]*?\*\//g;
const STRING_OR_LAST_COMMA = /("(?:[^"\\]|\\.)*")|,(?=\s*[\]}])/g;

interface Database {
  readonly migrations_dir?: string;
  readonly migrations_pattern?: string;
  readonly migrations_table?: string;
}

interface Environment {
  readonly d1_databases?: readonly Database[];
  readonly env?: { readonly [name: string]: Environment };
}

/**
 * The settings of the D1 databases that migrate from `folder`, in any environment; null if there is none. It looks in and above
 * `folder`, and then in and above the working directory. Throws `BAD_REQUEST` if they disagree on a setting that is not `given`.
 */
export function wranglerSettingsOf(folder: string, given: WranglerOptions): WranglerOptions | null {
  const { resolve, dirname } = localPaths(folder);
  const target = resolve(folder);
  for (const path of configFilesAbove([target, resolve('.')])) {
    const found = databasesIn(path)
      .filter(({ migrations_dir: dir = 'migrations' }) => resolve(dirname(path), dir) === target)
      .map((database) => settingsOf(database, path));
    if (found.length === 0) continue;
    function agreed(name: keyof WranglerOptions, flag: string): string | undefined {
      const values = new Set(found.map((one) => given[name] ?? one[name]));
      if (values.size === 1) return [...values][0];
      throw badRequest(
        `the D1 databases in ${path} have different settings for ${folder}`,
        `nothing was applied; choose one with ${name}, or with ${flag}`,
      );
    }
    return {
      migrationsTable: agreed('migrationsTable', '--table'),
      migrationsPattern: agreed('migrationsPattern', '--pattern'),
    };
  }
  return null;
}

function* configFilesAbove(folders: readonly string[]): Generator<string, void> {
  const { resolve, dirname } = localPaths(folders[0]!);
  const seen = new Set<string>();
  for (let folder of folders) {
    for (; !seen.has(folder); folder = dirname(folder)) {
      seen.add(folder);
      const path = FILE_NAMES.map((name) => resolve(folder, name)).find(isFile);
      if (path !== undefined) yield path;
    }
  }
}

function databasesIn(path: string): Database[] {
  const text = readText(path).replace(/^\ufeff/, '');
  // A file without D1 databases must not stop other migrations, even if it is invalid.
  if (!text.includes('d1_databases')) return [];
  try {
    const config: Environment = path.endsWith('.toml')
      ? parseToml(text)
      : JSON.parse(text.replace(STRING_OR_COMMENT, '$1').replace(STRING_OR_LAST_COMMA, '$1'));
    return [config, ...Object.values(config.env ?? {})].flatMap((one) => one.d1_databases ?? []);
  } catch (error) {
    throw badRequest(
      `${path} is invalid, and may name the migration files: ${(error as Error).message}`,
      'nothing was applied; correct that file',
    );
  }
}

/** Wrangler's pattern is relative to the configuration file, and starts with the directory. */
function settingsOf(database: Database, path: string): WranglerOptions {
  const { migrations_dir: dir = 'migrations', migrations_pattern: pattern } = database;
  const migrationsTable = database.migrations_table;
  if (pattern === undefined) return { migrationsTable };
  const { normalize } = localPaths(path).posix;
  const prefix = normalize(`${dir.replaceAll('\\', '/')}/`).replace(/^\.\/$/, '');
  const glob = normalize(pattern.replaceAll('\\', '/'));
  if (glob.startsWith(prefix))
    return { migrationsTable, migrationsPattern: glob.slice(prefix.length) };
  throw badRequest(`migrations_pattern in ${path} must start with ${prefix}`);
}
