/**
 * Which source of configuration wins: flags > environment > TOML > defaults. Unknown keys and variables are refused
 * here.
 */
import { QuorliteError } from '../wire/error.ts';
import { didYouMean } from '../wire/nearest.ts';
import { environmentName, flagName, KEY_TEXTS } from './key-texts.ts';
import { CONFIG_KEY_NAMES, type ConfigKey, isConfigKey, KEY_CHECKS } from './keys.ts';
import type { NodeConfig } from './node-config.ts';
import { configError, type Origins } from './problem.ts';
import { keyLines, parseToml } from './toml.ts';
import { isRecord } from './values.ts';

/** The values of one source. */
export interface ConfigLayer {
  readonly values: { readonly [key: string]: unknown };
  readonly origins: Origins;
  /** Where single members of tables came from, such as `limits.maxNesting`, when more exact than the table. */
  readonly members?: Origins;
}

/** Variables beside the node's own keys that commands read. */
export const OTHER_VARIABLES: readonly string[] = [
  'QUORLITE_CONFIG',
  'QUORLITE_URL',
  'QUORLITE_TOKEN',
  'QUORLITE_HISTORY',
];

/** What Kubernetes puts into the environment of its own when a service is called quorlite. */
const SERVICE_LINK =
  /_(SERVICE_(HOST|PORT(_.+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$/;

/** Reads a TOML text. Throws `CONFIG_INVALID` for bad syntax and for unknown keys, naming the nearest known one. */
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
  }
  const members: { [name: string]: string } = {};
  for (const [name, line] of lines) if (name.includes('.')) members[name] = `${file}:${line}`;
  return { values: normalize(values, origins, members), origins, members };
}

/** Reads `QUORLITE_*` variables; empty ones count as unset. Throws `CONFIG_INVALID` for unknown ones. */
export function environmentLayer(env: {
  readonly [name: string]: string | undefined;
}): ConfigLayer {
  const keys = new Map<string, ConfigKey>(CONFIG_KEY_NAMES.map((k) => [environmentName(k), k]));
  keys.set('QUORLITE_ID', 'id');
  const values: { [key: string]: unknown } = {};
  const origins: { [key: string]: string } = {};
  for (const [name, value] of Object.entries(env)) {
    if (!name.startsWith('QUORLITE_') || value === undefined || value === '') continue;
    const key = keys.get(name);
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

/** The flags of a command line, by key; undefined ones were not given. */
export function flagLayer(
  flags: {
    readonly [key in ConfigKey]?: string | boolean | undefined;
  },
): ConfigLayer {
  const given = Object.entries(flags).filter(([, value]) => value !== undefined);
  const origins = Object.fromEntries(given.map(([key]) => [key, `flag --${flagName(key)}`]));
  return { values: normalize(Object.fromEntries(given), origins), origins };
}

/** The first layer goes over the second and so on; tables are merged name by name. */
export function mergeLayers(layers: readonly ConfigLayer[]): {
  readonly config: NodeConfig;
  readonly origins: Origins;
  /** Origins of the named numbers, such as `limits.maxNesting`. */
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

/** Whether a key holds named values, each of which is set on its own. */
export function isTable(key: string): key is 'limits' | 'checkpoint' | 'backup' | 'tls' | 'jwt' {
  return ['limits', 'checkpoint', 'backup', 'tls', 'jwt'].includes(key);
}

/** Texts become values of their kind; every value is checked where it is still known where it came from. */
function normalize(
  values: { readonly [key: string]: unknown },
  origins: { [key: string]: string },
  members: Origins = {},
): { readonly [key: string]: unknown } {
  const normal: { [key: string]: unknown } = {};
  for (const [name, given] of Object.entries(values)) {
    const key = name as ConfigKey;
    if (key === 'log' && typeof given === 'string') {
      // One flag says both: level and format.
      for (const word of given.split(',')) {
        const target = KEY_CHECKS.logFormat(word) === null ? 'logFormat' : 'log';
        normal[target] = word;
        origins[target] ??= origins['log']!;
      }
      continue;
    }
    normal[key] = readDeep(KEY_TEXTS[key].read, given);
  }
  for (const [key, value] of Object.entries(normal)) {
    const problem = KEY_CHECKS[key as ConfigKey](value);
    if (problem !== null) throw configError(key, problem, { origins: { ...members, ...origins } });
  }
  return normal;
}

/** Amounts such as "8MiB" may stand in a TOML table too. */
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
