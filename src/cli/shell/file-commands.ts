/** The shell's `.dump`, `.backup` and `.import` commands, with the syntax of `sqlite3`. */

import type { ExportOptions } from '../../client/contract.ts';
import { printExport, saveExport } from '../export-files.ts';
import { IMPORT_FLAGS, optionsOfFlags } from '../import/flags.ts';
import { importPath } from '../import/run.ts';
import { parseFlags } from '../parse-flags.ts';
import { UsageError } from '../usage.ts';
import type { DotCommand } from './dot-command.ts';
import { readRows, type Shell } from './runner.ts';

export const FILE_COMMANDS: { readonly [name: string]: DotCommand } = {
  '.dump': { usage: '.dump [TABLE…]', help: 'Print the schema and rows as SQL', run: dump },
  '.backup': {
    usage: '.backup [--force] FILE',
    help: 'Save the database as a SQLite file',
    run: backup,
  },
  '.import': {
    usage: '.import FILE [TABLE]',
    help: 'Import CSV, JSON, Excel, SQL or a SQLite file; accepts the flags of quorlite import',
    run: runImport,
  },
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
  const { words, flags } = parseFlags(args, {
    force: { type: 'boolean', help: 'Overwrite an existing file' },
  });
  // `sqlite3` accepts a database name first.
  const [path, surplus] = words.length === 2 && words[0] === 'main' ? words.slice(1) : words;
  if (!path || surplus !== undefined) {
    throw new UsageError('.backup takes one file', 'names with spaces need quotes');
  }
  await saveExport(exported(shell, { signal }), { path, replace: flags.on('force') }, shell.output);
}

async function runImport(
  shell: Shell,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<undefined> {
  const { words, flags } = parseFlags(args, {
    ...IMPORT_FLAGS,
    csv: { type: 'boolean', help: 'Read the file as CSV' },
  });
  let options = optionsOfFlags(flags);
  const [path, table = options.table, surplus] = words;
  if (!path || path === '-' || surplus !== undefined) {
    throw new UsageError(
      '.import takes a file and, for CSV, a table name',
      'names with spaces need quotes',
    );
  }
  if (flags.on('csv')) options = { format: 'csv', ...options };
  if (table !== undefined && /^\d+$/.test(flags.text('skip') ?? '')) {
    // In `sqlite3`, --skip counts lines, and an existing table means that there is no header.
    const { rows } = await readRows(shell, 'SELECT 1 FROM pragma_table_info(?)', [table], signal);
    options = {
      header: rows.length === 0,
      ...options,
      skip: undefined,
      skipLines: Number(flags.text('skip')),
    };
  }
  await importPath(shell, path, { ...options, table, signal });
}

function exported(
  { client, settings, timeoutMs }: Shell,
  options: ExportOptions,
): AsyncIterable<Uint8Array> {
  return client.export({ ...options, consistency: settings.consistency, timeoutMs });
}
