/** `quorlite import`: imports a file, or discards an unfinished import. */

import { MAIN } from '../../../wire/databases.ts';
import type { Definition, Invocation } from '../command.ts';
import {
  DATABASE_FLAGS,
  databaseTargetOf,
  type Target,
  URL_DETAILS,
  whenReady,
  withClient,
  withoutDatabase,
} from '../connection.ts';
import { reasonOf } from '../errors.ts';
import { checkLimits } from '../exceeded-limits.ts';
import type { Output } from '../output.ts';
import { createNodeRequest } from '../survey/node-request.ts';
import { survey } from '../survey/survey.ts';
import { UsageError } from '../usage.ts';
import { IMPORT_FLAGS, optionsOfFlags } from './flags.ts';
import { importPath } from './run.ts';

export const importCommand: Definition = {
  argumentSyntax: 'FILE [URL…]',
  flags: {
    ...IMPORT_FLAGS,
    discard: {
      type: 'boolean',
      help: 'Discard an unfinished import instead of importing; takes no FILE',
    },
    ...DATABASE_FLAGS,
    timeout: { ...DATABASE_FLAGS['timeout']!, defaultText: '60000' },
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

async function run(invocation: Invocation): Promise<void> {
  const { flags, positionals, output } = invocation;
  const timeoutMs = flags.integer('timeout');
  const options = optionsOfFlags(flags);
  if (flags.on('discard')) {
    if (Object.keys(options).length > 0)
      throw new UsageError('--discard cannot be combined with import options');
    const discarded = await withClient(databaseTargetOf(invocation, positionals), (client) =>
      client.discardImport({ timeoutMs }),
    );
    output.result({ discarded }, () =>
      output.line(discarded ? 'discarded the unfinished import' : 'there is no unfinished import'),
    );
    return;
  }
  const [path, ...urls] = positionals;
  if (path === undefined || /^(https?|wss?):\/\//.test(path))
    throw new UsageError(
      'the first argument must be the file to import',
      'quorlite import FILE [URL…]',
    );
  const target = databaseTargetOf(invocation, urls);
  await whenReady(target, (client) =>
    importPath({ client, output }, path, { ...options, timeoutMs }),
  );
  if (options.dryRun) return;
  await checkLimits(output, target);
  if (options.pages) await checkIndexes(output, target);
}

/** Warns if an import of pages has left a wrong index. It follows an import that has succeeded, so it never rejects. */
async function checkIndexes(output: Output, target: Target): Promise<void> {
  const { database: prefix = MAIN, timeoutMs } = target;
  const cluster = withoutDatabase(target);
  try {
    // A query waits until the leader has checked the indexes.
    await withClient(target, (db) => db.query('SELECT 1', [], { timeoutMs }));
    const { best } = await survey(await createNodeRequest(cluster), cluster.urls);
    const stale = best.status.engines?.staleIndexes;
    if (stale === undefined) return;
    const [imported] = await withClient(cluster, ({ databases }) =>
      databases.list({ prefix, limit: 1, timeoutMs }),
    );
    if (imported === undefined || !stale.includes(imported.id)) return;
    output.note(
      "warning: an index of the file is wrong on this SQLite and was not rebuilt, so the statements that use it fail: the leader's log names it, and quorlite doctor shows the remedy",
      'warn',
    );
  } catch (error) {
    output.note(
      `the result of the index check is not known (${reasonOf(error)}): run quorlite doctor`,
      'warn',
    );
  }
}
