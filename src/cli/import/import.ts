/** `quorlite import`: its words and flags. */
import type { Command, Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS, withClient } from '../connection.ts';
import { UsageError } from '../usage.ts';
import { IMPORT_FLAGS, optionsOfFlags } from './flags.ts';
import { importPath } from './run.ts';

/** `quorlite import`. */
export const importCommand: Command = {
  name: 'import',
  summary: 'bring in a SQLite file, a dump, SQL, CSV or TSV',
  words: 'FILE [URL…]',
  maxWords: 101,
  flags: {
    ...IMPORT_FLAGS,
    discard: { type: 'boolean', help: 'discard an unfinished import and end; takes no FILE' },
    ...CONNECTION_FLAGS,
    timeout: { ...CONNECTION_FLAGS['timeout']!, fallback: '60000' },
  },
  details: `All of it is imported, or nothing. When it breaks off, the same command goes on from there.
FILE may be compressed with gzip; - is standard input.
${URL_DETAILS}`,
  examples: [
    'quorlite import app.db',
    'quorlite import dump.sql --dry-run',
    'quorlite import app.db --only users,orders --existing replace',
    'quorlite import people.csv --table users',
  ],
  run,
};

async function run(invocation: Invocation): Promise<undefined> {
  const { flags, words, output } = invocation;
  const timeoutMs = flags.integer('timeout');
  const options = optionsOfFlags(flags);
  if (flags.on('discard')) {
    if (Object.keys(options).length > 0)
      throw new UsageError('--discard takes no flags of an import');
    const discarded = await withClient(targetOf(invocation, words), (client) =>
      client.discardImport({ timeoutMs }),
    );
    output.result({ discarded }, () =>
      output.line(discarded ? 'the unfinished import is discarded' : 'no import is unfinished'),
    );
    return;
  }
  const [path, ...urls] = words;
  if (path === undefined || /^(https?|wss?):\/\//.test(path))
    throw new UsageError('the file comes first', 'quorlite import FILE [URL…]');
  const target = targetOf(invocation, urls);
  await withClient(target, async (client) => {
    // An import is patient with a cluster that goes away, not with one that is not there.
    await client.ready({ timeoutMs: target.timeoutMs });
    await importPath({ client, output }, path, { ...options, timeoutMs });
  });
}
