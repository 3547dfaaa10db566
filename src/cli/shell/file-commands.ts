/** `.dump`, `.backup` and `.import` in the SQL shell, with the words that `sqlite3` has for them. */
import type { ExportOptions } from '../../client/contract.ts';
import { printExport, saveExport } from '../export-files.ts';
import { parseFlags } from '../parse-flags.ts';
import { UsageError } from '../usage.ts';
import type { DotCommand } from './dot-command.ts';
import type { Shell } from './runner.ts';

/** By their names. */
export const FILE_COMMANDS: { readonly [name: string]: DotCommand } = {
  '.dump': { usage: '.dump [TABLE…]', help: 'schema and rows as SQL', run: dump },
  '.backup': { usage: '.backup [--force] FILE', help: 'save as a SQLite file', run: backup },
};

async function dump(
  shell: Shell,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<undefined> {
  const { words } = parseFlags(args, {});
  const tables = words.length > 0 ? words : undefined;
  await printExport(exported(shell, { format: 'sql', tables, signal }), shell.output);
}

async function backup(
  shell: Shell,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<undefined> {
  const { words, flags } = parseFlags(args, { force: { type: 'boolean', help: 'replace it' } });
  // `sqlite3` takes the name of the database first.
  const [path, surplus] = words.length === 2 && words[0] === 'main' ? words.slice(1) : words;
  if (!path || surplus !== undefined) {
    throw new UsageError('.backup takes one file', 'names with spaces need quotes');
  }
  await saveExport(exported(shell, { signal }), { path, replace: flags.on('force') }, shell.output);
}

function exported(
  { client, settings, timeoutMs }: Shell,
  options: ExportOptions,
): AsyncIterable<Uint8Array> {
  return client.export({ ...options, consistency: settings.consistency, timeoutMs });
}
