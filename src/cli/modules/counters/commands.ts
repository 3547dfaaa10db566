/** The shell commands `.counter` and `.counters`. */

import type { CounterResult } from '../../../client/modules/counters.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { DotCommand } from '../../shell/dot-command.ts';
import { formatRows } from '../../shell/format.ts';
import type { Shell } from '../../shell/runner.ts';
import { readListWords } from '../list-arguments.ts';
import { COUNTER_USAGE, readCounterWords } from './shell-arguments.ts';

const COUNTERS_USAGE = '.counters [PREFIX] [after=NAME]';

export const counterCommand: DotCommand = {
  usage: COUNTER_USAGE,
  help: 'Read or change a counter',
  async run(shell, words, signal) {
    const { counter: name, add, set, delete: remove, ...options } = readCounterWords(words);
    const { timeoutMs, client, settings } = shell;
    const call = { ...options, signal, timeoutMs };
    const counter = client.counter(name);
    if (add !== undefined) show(shell, await counter.add(add, call));
    else if (set !== undefined) show(shell, await counter.set(set, call));
    else if (remove) show(shell, await counter.delete(call));
    else {
      const { consistency } = settings;
      show(shell, { value: await counter.get({ ...call, consistency }) });
    }
    return undefined;
  },
};

export const countersCommand: DotCommand = {
  usage: COUNTERS_USAGE,
  help: 'List up to 1,000 counters by name',
  async run({ timeoutMs, client, settings, output }, words, signal) {
    const { consistency, format } = settings;
    const options = readListWords(words, COUNTERS_USAGE);
    const found = await client.counters({ ...options, consistency, signal, timeoutMs });
    const columns = ['name', 'value'].map((name) => ({ name, decltype: null }));
    const rows = found.map(({ name, value }) => [name, value]);
    for (const line of formatRows(format, { columns, rows })) output.line(line);
    return undefined;
  },
};

function show(
  { output, settings }: Shell,
  { value, changed }: Pick<CounterResult, 'value'> & Partial<CounterResult>,
): void {
  const row: SqlValue[] = changed === undefined ? [value] : [value, Number(changed)];
  const columns = ['value', 'changed'].slice(0, row.length);
  const result = { columns: columns.map((name) => ({ name, decltype: null })), rows: [row] };
  for (const line of formatRows(settings.format, result)) output.line(line);
}
