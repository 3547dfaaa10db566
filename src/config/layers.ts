/**
 * Reads and merges the sources of configuration. Precedence: flags, environment, TOML file,
 * defaults. Unknown keys and variables are rejected.
 */
import { parse, TomlError } from 'smol-toml';
import { didYouMean } from '../util/did-you-mean.ts';
import { QuorliteError } from '../util/error.ts';
import { lookalikeIn } from '../util/lookalikes.ts';
import { configError, type Origins } from './config-error.ts';
import { environmentName, flagName, KEY_SYNTAX } from './key-syntax.ts';
import { CONFIG_KEY_NAMES, type ConfigKey, isConfigKey, KEY_CHECKS } from './keys.ts';
import type { NodeConfig } from './node-config.ts';
import { isRecord } from './validators.ts';

/** The values of one source. */
export interface ConfigLayer {
  readonly values: { readonly [key: string]: unknown };
  readonly origins: Origins;
  /**
   * Origins of individual table members, such as `limits.maxNesting`, where they are more precise
   * than the table's.
   */
  readonly members?: Origins;
}

/** Environment variables that the CLI and the drop-in drivers read besides the node's keys. */
export const OTHER_VARIABLES: readonly string[] = [
  'QUORLITE_CONFIG',
  'QUORLITE_URL',
  'QUORLITE_TOKEN',
  'QUORLITE_TO_TOKEN',
  'QUORLITE_TO_TLS',
  'QUORLITE_DATABASE',
  'QUORLITE_HISTORY',
  'QUORLITE_ROOT',
  'QUORLITE_DATABASE_PREFIX',
  'QUORLITE_FILES',
  'QUORLITE_REPLICATED_FILES',
  'QUORLITE_REPLACEABLE_FILES',
  'QUORLITE_LOCAL_FILES',
  'QUORLITE_UNDO_MS',
  'QUORLITE_TIMEOUT_MS',
  'QUORLITE_BEGIN',
];

/** Matches the variables that Kubernetes injects for a service named quorlite. */
const SERVICE_LINK =
  /_(SERVICE_(HOST|PORT(_.+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$/;

/** Throws `CONFIG_INVALID` for a syntax error or an unknown key. */
export function tomlLayer(text: string, file: string): ConfigLayer {
  const values = parseToml(text, file);
  const lines = keyLines(text);
  const origins: { [key: string]: string } = {};
  for (const key of Object.keys(values)) {
    const line = lines.get(key);
    const origin = line === undefined ? file : `${file}:${line}`;
    if (!isConfigKey(key)) {
      throw new QuorliteError(
        'CONFIG_INVALID',
        `unknown key "${key}" in ${origin}${didYouMean(key, CONFIG_KEY_NAMES)}`,
        { hint: 'quorlite config init --stdout lists all keys' },
      );
    }
    origins[key] = origin;
    checkPlacement(key, values[key], lines, file);
  }
  const members: { [name: string]: string } = {};
  for (const [name, line] of lines) if (name.includes('.')) members[name] = `${file}:${line}`;
  return { values: normalize(values, origins, members), origins, members };
}

/** In TOML, a key that is appended to the file belongs to the last table. No table has such a member. */
function checkPlacement(
  table: string,
  value: unknown,
  lines: ReadonlyMap<string, number>,
  file: string,
): void {
  const key = isRecord(value) ? Object.keys(value).find(isConfigKey) : undefined;
  const line = lines.get(`${table}.${key}`);
  if (line === undefined) return;
  throw new QuorliteError(
    'CONFIG_INVALID',
    `${key} in ${file}:${line} is inside the table [${table}]`,
    {
      hint: 'move that line above the first [table] of the file',
    },
  );
}

/**
 * Reads `QUORLITE_*` variables. Empty ones count as unset, except that an empty encryption key is
 * invalid. Throws `CONFIG_INVALID` for unknown ones.
 */
export function environmentLayer(env: {
  readonly [name: string]: string | undefined;
}): ConfigLayer {
  const keys = new Map<string, ConfigKey>(CONFIG_KEY_NAMES.map((k) => [environmentName(k), k]));
  keys.set('QUORLITE_ID', 'id');
  const values: { [key: string]: unknown } = {};
  const origins: { [key: string]: string } = {};
  for (const [name, value] of Object.entries(env)) {
    if (!name.startsWith('QUORLITE_') || value === undefined) continue;
    const key = keys.get(name);
    if (value === '' && key !== 'encryptionKey') continue;
    if (key !== undefined) {
      values[key] = value;
      origins[key] = `environment ${name}`;
    } else if (!OTHER_VARIABLES.includes(name) && !SERVICE_LINK.test(name)) {
      throw new QuorliteError(
        'CONFIG_INVALID',
        `unknown environment variable ${name}${didYouMean(name, [...keys.keys(), ...OTHER_VARIABLES])}`,
      );
    }
  }
  return { values: normalize(values, origins), origins };
}

/** Undefined flags are ignored. */
export function flagLayer(
  flags: {
    readonly [key in ConfigKey]?: string | boolean | undefined;
  },
): ConfigLayer {
  const given = Object.entries(flags).filter(([, value]) => value !== undefined);
  const origins = Object.fromEntries(given.map(([key]) => [key, `flag --${flagName(key)}`]));
  return { values: normalize(Object.fromEntries(given), origins), origins };
}

/** Earlier layers take precedence. Tables are merged member by member. */
export function mergeLayers(layers: readonly ConfigLayer[]): {
  readonly config: NodeConfig;
  readonly origins: Origins;
  /** Origins of table members, such as `limits.maxNesting`. */
  readonly members: Origins;
} {
  const values: { [key: string]: unknown } = {};
  const origins: { [key: string]: string } = {};
  const members: { [name: string]: string } = {};
  for (const layer of layers) {
    for (const [key, value] of Object.entries(layer.values)) {
      if (isTable(key) && isRecord(value)) {
        for (const name of Object.keys(value)) {
          members[`${key}.${name}`] ??= layer.members?.[`${key}.${name}`] ?? layer.origins[key]!;
        }
      }
      const over = values[key];
      if (over === undefined) {
        values[key] = value;
        origins[key] = layer.origins[key]!;
      } else if (isTable(key) && isRecord(over) && isRecord(value)) {
        values[key] = { ...value, ...over };
        if (origins[key] !== layer.origins[key]) origins[key] += `, ${layer.origins[key]}`;
      }
    }
  }
  return { config: values as NodeConfig, origins, members };
}

/** Whether a key is a table whose members can be set individually. */
export function isTable(key: string): key is 'limits' | 'checkpoint' | 'backup' | 'tls' | 'jwt' {
  return ['limits', 'checkpoint', 'backup', 'tls', 'jwt'].includes(key);
}

/** Parses strings and validates the values, while their origins are still known. */
function normalize(
  values: { readonly [key: string]: unknown },
  origins: { [key: string]: string },
  members: Origins = {},
): { readonly [key: string]: unknown } {
  const normal: { [key: string]: unknown } = {};
  for (const [name, given] of Object.entries(values)) {
    const key = name as ConfigKey;
    if (key === 'log' && typeof given === 'string') {
      // `--log` sets both level and format.
      for (const word of given.split(',')) {
        const target = KEY_CHECKS.logFormat(word) === null ? 'logFormat' : 'log';
        normal[target] = word;
        origins[target] ??= origins['log']!;
      }
      continue;
    }
    normal[key] = readDeep(KEY_SYNTAX[key].read, given);
  }
  for (const [key, value] of Object.entries(normal)) {
    const problem = KEY_CHECKS[key as ConfigKey](value);
    if (problem !== null) throw configError(key, problem, { origins: { ...members, ...origins } });
  }
  return normal;
}

/** Also parses strings such as "8MiB" inside TOML tables. */
function readDeep(read: (text: string) => unknown, given: unknown): unknown {
  if (typeof given === 'string') return read(given);
  if (!isRecord(given)) return given;
  const entries = Object.entries(given).map(([name, value]) => {
    if (typeof value !== 'string' || value.includes(',')) return [name, value] as const;
    const parsed = read(`${name}=${value}`);
    return [name, isRecord(parsed) ? parsed[name] : value] as const;
  });
  return Object.fromEntries(entries);
}

/** Throws `CONFIG_INVALID` with the line number. */
function parseToml(text: string, file: string): { readonly [key: string]: unknown } {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const reason = error.message.split('\n')[0]!.replace(/^Invalid TOML document: /, '');
    // Strings and comments may legitimately contain lookalike characters.
    const code = text.split('\n')[error.line - 1]?.replace(/"[^"]*"|'[^']*'|#.*/g, '') ?? '';
    throw new QuorliteError('CONFIG_INVALID', `${file}:${error.line}: ${reason}`, {
      hint: lookalikeIn(code),
      cause: error,
    });
  }
}

/**
 * The first line that mentions each key and table member (`limits.maxNesting`). It is approximate,
 * and only used in messages.
 */
function keyLines(text: string): ReadonlyMap<string, number> {
  const lines = new Map<string, number>();
  let table = '';
  function mention(name: string, line: number): void {
    if (!lines.has(name)) lines.set(name, line);
  }
  for (const [i, line] of text.split('\n').entries()) {
    const opened = /^\s*\[+\s*"?([\w-]+)/.exec(line)?.[1];
    if (opened !== undefined) {
      table = opened;
      mention(opened, i + 1);
      continue;
    }
    const [, first, second] = /^\s*"?([\w-]+)"?\s*(?:\.\s*"?([\w-]+)"?\s*)?[.=]/.exec(line) ?? [];
    if (first === undefined) continue;
    if (table !== '') mention(`${table}.${first}`, i + 1);
    else mention(first, i + 1);
    if (table === '' && second !== undefined) mention(`${first}.${second}`, i + 1);
  }
  return lines;
}
