/** Reads the configuration from a TOML file. */
import { parse, TomlError } from 'smol-toml';
import { didYouMean } from '../util/did-you-mean.ts';
import { QuorliteError } from '../util/error.ts';
import { lookalikeIn } from '../util/lookalikes.ts';
import { CONFIG_KEY_NAMES, isConfigKey } from './keys.ts';
import { type ConfigLayer, normalize } from './layers.ts';
import { isRecord } from './validators.ts';

/** Throws `CONFIG_INVALID` for a syntax error, an unknown key, or no key at all. */
export function tomlLayer(text: string, file: string): ConfigLayer {
  const values = parseToml(text, file);
  // After an interrupted copy, a node would start without its secrets and its data directory.
  if (Object.keys(values).length === 0) {
    throw new QuorliteError('CONFIG_INVALID', `${file} contains no configuration keys`, {
      hint: 'restore its content, or remove it from --config or QUORLITE_CONFIG',
    });
  }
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
