/** The shell command `.cache`. */

import type { CacheResult } from '../../client/modules/cache/client.ts';
import { exactJson, JsonSource } from '../../wire/modules/content.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { DotCommand } from '../shell/dot-command.ts';
import { formatRows } from '../shell/format.ts';
import type { Shell } from '../shell/runner.ts';
import { UsageError } from '../usage.ts';
import { readListWords } from './list-arguments.ts';

const USAGE =
  '.cache NAME [volatile] get KEY|set KEY JSON [ttlMs=N]|take KEY|delete KEY|clear|keys [PREFIX] [after=KEY]';
/** Minimum and maximum number of arguments of each verb. */
const WORDS: { readonly [verb: string]: readonly [number, number] } = {
  get: [1, 1],
  set: [2, 3],
  take: [1, 1],
  delete: [1, 1],
  clear: [0, 0],
  keys: [0, 2],
};

export const cacheCommand: DotCommand = {
  usage: USAGE,
  help: 'Read, write or list cache entries',
  async run(shell, [name, ...given], signal) {
    const volatile = given[0] === 'volatile';
    const [verb = '', ...words] = given.slice(Number(volatile));
    const [min, max] = (Object.hasOwn(WORDS, verb) && WORDS[verb]) || [Infinity, 0];
    if (name === undefined || words.length < min || words.length > max) throw usage();
    const { timeoutMs, client, settings } = shell;
    const { consistency } = settings;
    const call = { signal, timeoutMs };
    const cache = client.cache(name, { volatile });
    const [key = '', json = '', ttl] = words;
    if (verb === 'get') {
      const entry = await cache.getEntry(key, { ...call, consistency });
      show(shell, ['value', 'version'], entry && [shown(entry.value), entry.version]);
    } else if (verb === 'keys') {
      const found = await cache.keys({ ...readListWords(words, USAGE), ...call, consistency });
      show(shell, ['key'], ...found.map((one) => [one]));
    } else if (verb === 'take') {
      const value = await cache.take(key, call);
      show(shell, ['value'], value === undefined ? undefined : [shown(value)]);
    } else if (verb === 'set') {
      showChange(shell, await cache.set(key, parsed(json), { ...call, ttlMs: ttlIn(ttl) }));
    } else
      showChange(shell, await (verb === 'clear' ? cache.clear(call) : cache.delete(key, call)));
    return undefined;
  },
};

function usage(
  hint: string = 'quote arguments that contain spaces: .cache "two words" get key',
): UsageError {
  return new UsageError(USAGE, hint);
}

function parsed(json: string): JsonSource {
  try {
    JSON.parse(json);
    return new JsonSource(json);
  } catch {
    throw usage(`the value must be JSON; put it in single quotes: '{"a": 1}', '"text"'`);
  }
}

function ttlIn(word: string | undefined): number | undefined {
  if (word === undefined) return undefined;
  const digits = /^ttlMs=(\d{1,15})$/.exec(word)?.[1];
  if (digits === undefined) throw usage();
  return Number(digits);
}

function shown(value: unknown): SqlValue {
  return value instanceof Uint8Array ? value : exactJson(value);
}

function showChange(shell: Shell, { version, changed }: CacheResult): void {
  show(shell, ['version', 'changed'], [version, Number(changed)]);
}

function show(
  { output, settings }: Shell,
  names: string[],
  ...found: (SqlValue[] | undefined)[]
): void {
  const columns = names.map((name) => ({ name, decltype: null }));
  const rows = found.filter((row) => row !== undefined);
  for (const line of formatRows(settings.format, { columns, rows })) output.line(line);
}
