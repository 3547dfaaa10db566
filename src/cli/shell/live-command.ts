import { UsageError } from '../usage.ts';
import type { DotCommand } from './dot-command.ts';
import { formatRows } from './format.ts';

const USAGE = '.live "SQL" [count=N]';
const COUNT = /^count=([1-9]\d{0,14})$/;

export const liveCommand: DotCommand = {
  usage: USAGE,
  help: 'Run a live query: show its rows whenever they change',
  async run({ client, settings, timeoutMs, output }, [sql, count, ...more], signal) {
    let left = count === undefined ? Infinity : Number(COUNT.exec(count)?.[1]);
    if (sql === undefined || Number.isNaN(left) || more.length > 0) {
      throw new UsageError(USAGE, 'put the query in quotes: .live "SELECT * FROM orders"');
    }
    const { consistency, format } = settings;
    const options = { format: 'arrays', consistency, timeoutMs, signal } as const;
    for await (const rows of client.live(sql, undefined, options)) {
      for (const line of formatRows(format, { columns: rows.columns, rows })) output.line(line);
      if (--left === 0) break;
    }
    return undefined;
  },
};
