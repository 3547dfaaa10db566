/** `quorlite import`: imports a file, or discards an unfinished import. */
import type { Command, Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS, withClient } from '../connection.ts';
import { UsageError } from '../usage.ts';
import { IMPORT_FLAGS, optionsOfFlags } from './flags.ts';
import { importPath } from './run.ts';

export const importCommand: Command = {
  name: 'import',
  summary: 'Import a SQLite file, a SQL dump or script, CSV, TSV, JSON or an Excel workbook',
  words: 'FILE [URL…]',
  maxWords: 101,
  flags: {
    ...IMPORT_FLAGS,
    discard: {
      type: 'boolean',
      help: 'Discard an unfinished import instead of importing; takes no FILE',
    },
    ...CONNECTION_FLAGS,
    timeout: { ...CONNECTION_FLAGS['timeout']!, fallback: '60000' },
  },
  details: `The import is atomic. If it is interrupted, run the same command again to resume it.
FILE may be compressed with gzip. Use - for standard input.

${URL_DETAILS}`,
  examples: [
    'quorlite import app.db',
    'quorlite import dump.sql --dry-run',
    'quorlite import app.db --only users,orders --existing replace',
    'quorlite import people.csv --table users',
    'quorlite import sales.xlsx --sheet March --table march',
  ],
  run,
};

async function run(invocation: Invocation): Promise<undefined> {
  const { flags, words, output } = invocation;
  const timeoutMs = flags.integer('timeout');
  const options = optionsOfFlags(flags);
  if (flags.on('discard')) {
    if (Object.keys(options).length > 0)
      throw new UsageError('--discard cannot be combined with import options');
    const discarded = await withClient(targetOf(invocation, words), (client) =>
      client.discardImport({ timeoutMs }),
    );
    output.result({ discarded }, () =>
      output.line(discarded ? 'discarded the unfinished import' : 'there is no unfinished import'),
    );
    return;
  }
  const [path, ...urls] = words;
  if (path === undefined || /^(https?|wss?):\/\//.test(path))
    throw new UsageError(
      'the first argument must be the file to import',
      'quorlite import FILE [URL…]',
    );
  const target = targetOf(invocation, urls);
  await withClient(target, async (client) => {
    // Fail early if the cluster is unreachable. Once started, an import waits longer for it to
    // recover.
    await client.ready({ timeoutMs: target.timeoutMs });
    await importPath({ client, output }, path, { ...options, timeoutMs });
  });
}
