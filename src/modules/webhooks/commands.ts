/**
 * The shell commands `.webhook` and `.webhooks`. The secret is read from a file, so that it stays
 * out of the shell history.
 */

import type { DotCommand } from '../../cli/shell/dot-command.ts';
import { formatRows } from '../../cli/shell/format.ts';
import { UsageError } from '../../cli/usage.ts';
import { readTextFile } from '../../runtime/servers/text-file.ts';
import { tablesAndOptions } from '../changes/commands.ts';

const USAGE = '.webhook NAME URL SECRET_FILE [TABLE…] [after=ID]';
const FIELDS = ['name', 'origin', 'tables', 'after', 'failures', 'error'] as const;

export const webhookCommand: DotCommand = {
  usage: USAGE,
  help: 'Create or update a webhook; .webhook NAME delete removes it',
  async run({ client, timeoutMs, output }, [name = '', url = '', file, ...words], signal) {
    const limits = { signal, timeoutMs };
    if (file !== undefined) {
      const target = { ...tablesAndOptions(words, ['after'], USAGE), url, secret: secretIn(file) };
      output.line(String((await client.webhooks.set(name, target, limits)).index));
    } else if (url === 'delete') output.line(String(await client.webhooks.delete(name, limits)));
    else throw new UsageError(USAGE, 'to delete a webhook, use .webhook NAME delete');
    return undefined;
  },
};

export const webhooksCommand: DotCommand = {
  usage: '.webhooks',
  help: 'List webhooks and their delivery status',
  async run({ client, settings, timeoutMs, output }, _words, signal) {
    const rows = (await client.webhooks.list({ signal, timeoutMs })).map((entry) =>
      FIELDS.map((name) => (name === 'tables' ? (entry.tables?.join() ?? null) : entry[name])),
    );
    const columns = FIELDS.map((name) => ({ name, decltype: null }));
    for (const line of formatRows(settings.format, { columns, rows })) output.line(line);
    return undefined;
  },
};

function secretIn(file: string): string {
  try {
    return readTextFile(file, 'BAD_REQUEST').trim();
  } catch {
    // The error omits the path, which may be the secret passed by mistake.
    throw new UsageError(
      'SECRET_FILE cannot be read',
      'pass the path of a file that contains the secret',
    );
  }
}
