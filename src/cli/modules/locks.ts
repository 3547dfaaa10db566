/** The shell commands `.lock`, `.unlock` and `.locks`. */

import type { SqlValue } from '../../wire/value.ts';
import type { DotCommand } from '../shell/dot-command.ts';
import { formatRows } from '../shell/format.ts';
import type { Shell } from '../shell/runner.ts';
import { UsageError } from '../usage.ts';
import { readListWords } from './list-arguments.ts';

const LOCK_USAGE = '.lock KEY [waitMs=N] [ttlMs=N] [permits=N] [owner=NAME]';
const UNLOCK_USAGE = '.unlock KEY TOKEN';
const LOCKS_USAGE = '.locks [PREFIX] [after=KEY]';
const OPTION = /^(waitMs|ttlMs|permits|owner)=(.*)$/s;

export const lockCommand: DotCommand = {
  usage: LOCK_USAGE,
  help: 'Acquire a lock and hold it until .unlock or until the shell exits',
  async run(shell, [key, ...words], signal) {
    const given = words.map((word) => OPTION.exec(word)?.slice(1) ?? []);
    const isWrong = ([name, value = '']: string[]): boolean =>
      name === undefined || (name !== 'owner' && !/^\d{1,15}$/.test(value));
    if (key === undefined || given.some(isWrong)) throw usage(LOCK_USAGE);
    const {
      waitMs,
      ttlMs,
      permits = 1,
      owner = 'shell',
    } = Object.fromEntries(given) as {
      [name: string]: string | undefined;
    };
    const { token } = await shell.client.lock(key, {
      waitMs: waitMs === undefined ? undefined : Number(waitMs),
      ttlMs: ttlMs === undefined ? undefined : Number(ttlMs),
      permits: Number(permits),
      owner,
      signal,
      timeoutMs: shell.timeoutMs,
    });
    show(shell, ['token'], [[token]]);
    return undefined;
  },
};

export const unlockCommand: DotCommand = {
  usage: UNLOCK_USAGE,
  help: 'Release a lock by its fencing token, even if another client holds it',
  async run({ client, timeoutMs }, [key, token = '', ...more], signal) {
    if (key === undefined || !/^\d{1,16}$/.test(token) || more.length > 0) {
      throw usage(UNLOCK_USAGE);
    }
    const call = { signal, timeoutMs };
    const lock = await client.lock(key, { ...call, token: Number(token), waitMs: 0 });
    await lock.release(call);
    return undefined;
  },
};

export const locksCommand: DotCommand = {
  usage: LOCKS_USAGE,
  help: 'List held locks with their holders and waiters',
  async run(shell, words, signal) {
    const { timeoutMs, client, settings } = shell;
    const { consistency } = settings;
    const options = readListWords(words, LOCKS_USAGE);
    const found = await client.locks({ ...options, consistency, signal, timeoutMs });
    const names = ['key', 'token', 'owner', 'heldMs', 'leftMs', 'waiting', 'waiters'];
    const rows = found.map(({ key, token, owner, heldMs, leftMs, waiting, waiters }) => [
      ...[key, token, owner, heldMs, leftMs, waiting],
      waiters.join(', '),
    ]);
    show(shell, names, rows);
    return undefined;
  },
};

function usage(line: string): UsageError {
  return new UsageError(line, 'quote arguments that contain spaces: .lock "two words"');
}

function show({ output, settings }: Shell, names: string[], rows: SqlValue[][]): void {
  const columns = names.map((name) => ({ name, decltype: null }));
  for (const line of formatRows(settings.format, { columns, rows })) output.line(line);
}
