/** `quorlite log`: searches a node's log and the backups, and prints the command that undoes a write. */

import { timeOf } from '../../../backup/restore/restore-point.ts';
import { searchBackups, searchedDatabase } from '../../../backup/restore/search-log.ts';
import type {
  BackupLogSearch,
  LoggedStatement,
  LogMatch,
  TableChange,
} from '../../../node/backup-contract.ts';
import type { ClusterStatus } from '../../../node/contract.ts';
import { LogFilter, type NodeLogMatches } from '../../../node/reports/log-search.ts';
import { MAIN_RECORD } from '../../../state-machine/modules/databases.ts';
import { oneLine } from '../../../util/control-characters.ts';
import { asQuorliteError } from '../../../util/error.ts';
import type { Definition, Flags, Invocation } from '../command.ts';
import {
  databaseTargetOf,
  type Target,
  URL_DETAILS,
  withClient,
  withoutDatabase,
} from '../connection.ts';
import type { Output } from '../output.ts';
import { counted } from '../shell/tally.ts';
import { createNodeRequest } from '../survey/node-request.ts';
import { printTable, rightAligned } from '../table.ts';
import { asUsage, shellWord } from '../usage.ts';
import { withClusterProgress } from './progress.ts';
import {
  DATABASE_FLAG,
  databaseOf,
  databaseWords,
  inTemporaryFolder,
  keyOf,
  openSource,
  readsLocally,
  refuseLocalFlags,
  restoreCommandFor,
  SOURCE_FLAGS,
} from './source.ts';

const { at: _at, index: _index, ...LOCATION_FLAGS } = SOURCE_FLAGS;

export const logCommand: Definition = {
  argumentSyntax: '[URL…]',
  flags: {
    grep: {
      type: 'text',
      placeholder: 'TEXT',
      help: 'Show only statements whose SQL contains TEXT, ignoring case, quotes and spacing; not a regular expression',
    },
    since: {
      type: 'text',
      placeholder: 'TIME',
      help: 'Earliest time, such as 2027-01-31T02:55Z or "1h ago"',
    },
    until: { type: 'text', placeholder: 'TIME', help: 'Latest time' },
    'min-index': { type: 'integer', placeholder: 'INDEX', help: 'Lowest log index' },
    'max-index': { type: 'integer', placeholder: 'INDEX', help: 'Highest log index' },
    limit: { type: 'integer', help: 'Show the newest N log entries that match', defaultText: '20' },
    values: {
      type: 'boolean',
      help: 'Show the values of bound parameters, also in the undo command',
    },
    ...LOCATION_FLAGS,
    ...DATABASE_FLAG,
  },
  details: `Searches the log of the node at URL, and continues in the cluster's backups, which reach further back.
Searching the log needs the observe right. Searching the backups needs the admin right, and --key if they are encrypted.
With --from or --config, searches only the backups and needs no cluster.

It searches one database. For a deleted one, pass --from or --cluster, and an --until or --max-index at which it existed.

${URL_DETAILS}`,
  examples: [
    'quorlite log --grep DROP',
    'quorlite log --grep "delete from orders" --since 2027-01-31T02:55Z --values',
    'quorlite log --grep DELETE --from ./backups --key backup.key',
  ],
  run,
};

interface Found {
  /** Oldest first. */
  readonly matches: readonly LogMatch[];
  /** The parts of the log that were not searched, and other limits of the result. */
  readonly warnings: readonly string[];
  /** The arguments of `quorlite restore` that select the backups; null if none can restore an entry. */
  readonly source: readonly string[] | null;
}

async function run(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const isLocal = readsLocally(invocation);
  const search = { ...searchOf(flags), database: databaseOf(invocation, isLocal) };
  const { matches, warnings, source } = await (isLocal ? inStore : inCluster)(invocation, search);
  const ending = isLocal ? '--data-dir ./restored' : '--yes';
  const entries = matches.map((match) => {
    const backup = match.backup === undefined ? [] : ['--cluster', match.backup];
    const start = source && restoreCommandFor(invocation, [...source, ...backup]);
    const restoreIndex = match.index - 1;
    // Restoring `main` would not undo a change of the catalog.
    const isCatalog = !isLocal && match.statements[0]!.sql.startsWith('databases.');
    const restore =
      start === null || isCatalog ? null : `${start} --index ${restoreIndex} ${ending}`;
    // The last statement is undone first, which restores parent rows before their children.
    const changes = match.statements.flatMap((one) => one.changes ?? []).reverse();
    const undo =
      start === null || isLocal
        ? []
        : changes.map((change) => undoOf(`${start} --index ${restoreIndex}`, change, match.index));
    return { ...match, restoreIndex, restore, undo };
  });
  output.result({ entries, warnings }, () => {
    printMatches(matches, output);
    for (const warning of warnings) output.note(`warning: ${oneLine(warning)}`, 'warn');
    const last = entries.at(-1);
    if (!last?.restore) return;
    output.line();
    for (const { purpose, command } of last.undo) {
      output.line(oneLine(`To ${purpose}:`));
      output.line(`  ${oneLine(command)}`);
    }
    if (last.undo.some(({ command }) => command.includes(' --as '))) {
      const retry = search.values ? '' : 'repeat this search with --values, or ';
      output.line(
        `To put back only the rows, ${retry}replace --as and its name with --where CONDITION.`,
      );
    }
    const loss = isLocal ? '' : ', which undoes all later writes too';
    output.line(`To restore the whole database to the state before entry ${last.index}${loss}:`);
    output.line(`  ${oneLine(last.restore)}`);
    if (!isLocal && last.undo.length === 0)
      output.line('To get a copy of one table, replace --yes with --table NAME --as NEW_NAME.');
  });
}

/** `start` is a restore command that selects the state before the entry `index`. */
function undoOf(
  start: string,
  { action, table, where }: TableChange,
  index: number,
): { purpose: string; command: string } {
  const command = `${start} --table ${shellWord(table)}`;
  if (action === 'drop')
    return { purpose: `restore the table that entry ${index} dropped`, command };
  // Control characters are printed as escapes, which would change the condition.
  if (where === undefined || oneLine(where) !== where) {
    return {
      purpose: `restore ${table} as it was before entry ${index}, beside the current table`,
      command: `${command} --as ${shellWord(`${table}_before_${index}`)}`,
    };
  }
  const rows = `${command} --where ${shellWord(where)}`;
  if (action === 'delete')
    return {
      purpose: `put back the rows that entry ${index} deleted from ${table}`,
      command: rows,
    };
  return {
    purpose: `reset the rows that entry ${index} updated in ${table}, which discards their later changes too`,
    command: `${rows} --replace`,
  };
}

/** Throws `UsageError`. */
function searchOf(flags: Flags): BackupLogSearch {
  function time(name: string): number | undefined {
    const text = flags.text(name);
    return text === undefined ? text : Math.floor(timeOf(text, Date.now()));
  }
  return asUsage(() => {
    const search = {
      contains: flags.text('grep'),
      sinceMs: time('since'),
      untilMs: time('until'),
      minIndex: flags.integer('min-index'),
      maxIndex: flags.integer('max-index'),
      limit: flags.integer('limit'),
      values: flags.on('values'),
    };
    return { ...search, limit: new LogFilter(search).limit, cluster: flags.text('cluster') };
  });
}

async function inStore(invocation: Invocation, search: BackupLogSearch): Promise<Found> {
  const source = ['config', 'backup', 'from', 'engine'].flatMap((name) => {
    const value = invocation.flags.text(name);
    if (value === undefined) return [];
    // The option may contain S3 credentials or the private key.
    return [`--${name}`, name === 'backup' && /Key(Id)?=/.test(value) ? 'BACKUP' : value];
  });
  const opened = await openSource(invocation);
  const name = search.database;
  const database =
    name === undefined
      ? MAIN_RECORD
      : await inTemporaryFolder(opened, (options) => searchedDatabase(options, search, name));
  return { ...(await opened.watch(searchBackups(opened, search, database))), source };
}

async function inCluster(invocation: Invocation, search: BackupLogSearch): Promise<Found> {
  const { flags, positionals } = invocation;
  refuseLocalFlags(flags);
  const selected = databaseTargetOf(invocation, positionals);
  const target = withoutDatabase(selected);
  const key = keyOf(flags);
  const { backup, matches, next } = await inNodeLog(
    search.cluster === undefined ? selected : target,
    search,
  );
  const warnings: string[] = [];
  let older: readonly LogMatch[] = [];
  if (next !== null && backup === undefined && search.cluster === undefined) {
    warnings.push(
      `the entries up to index ${next} are no longer in the log, and were not searched`,
    );
  } else if (next !== null) {
    const rest = { ...search, maxIndex: next, limit: search.limit! - matches.length };
    try {
      const found = await withClient(target, (client) => {
        const work = client.backups.searchLog({
          ...rest,
          key,
          timeoutMs: flags.integer('timeout'),
        });
        return withClusterProgress(invocation.output, client, 'search', work);
      });
      older = found.matches;
      warnings.push(...found.warnings);
    } catch (thrown) {
      if (search.cluster !== undefined) throw thrown;
      const { message, hint } = asQuorliteError(thrown);
      const why = hint === undefined ? message : `${message}; ${hint}`;
      warnings.push(`the backups of the entries up to index ${next} were not searched: ${why}`);
    }
  }
  if (backup?.continuous !== true)
    warnings.push('this cluster has no continuous backup, so it cannot be restored to a log entry');
  const source = backup?.continuous
    ? [...target.urls, ...databaseWords(invocation, search.database)]
    : null;
  return { matches: [...older, ...matches], warnings, source };
}

/** Searches the first node that responds. `next` is where the backups must continue. */
async function inNodeLog(
  target: Target,
  { cluster, database, ...search }: BackupLogSearch,
): Promise<Pick<NodeLogMatches, 'matches' | 'next'> & Pick<ClusterStatus, 'backup'>> {
  const request = await createNodeRequest(target);
  const { url, backup } = await Promise.any(
    target.urls.map(async (url) => {
      const status = JSON.parse(await request(url, '/v1/cluster')) as ClusterStatus;
      return { url, backup: status.backup };
    }),
  ).catch(({ errors }: AggregateError) => Promise.reject(errors[0]));
  let next: number | null = search.maxIndex ?? Number.MAX_SAFE_INTEGER;
  const matches: LogMatch[] = [];
  // A node's log belongs to its own cluster only.
  for (let first = cluster === undefined ? 0 : Infinity; next !== null && next >= first;) {
    const fields = { ...search, maxIndex: next, limit: search.limit! - matches.length };
    const query = new URLSearchParams();
    for (const [name, value] of Object.entries(fields))
      if (value !== undefined) query.set(name, String(value));
    const step: NodeLogMatches = JSON.parse(await request(url, `/v1/log/search?${query}`));
    // A node may return the entries of other databases too.
    matches.unshift(...step.matches.filter((match) => match.database === database));
    ({ next, first } = step);
  }
  return { matches, next, backup };
}

function printMatches(matches: readonly LogMatch[], output: Output): void {
  const rows = matches.flatMap(({ index, wallMs, statements, statementCount }) => {
    const time = new Date(wallMs).toISOString();
    const lines = statements.map(formatStatement);
    const others = statementCount - statements.length;
    if (others > 0) lines.push(`(and ${counted(others, 'other statement')} in this entry)`);
    return lines.map((line, i) => (i === 0 ? [String(index), time, line] : ['', '', line]));
  });
  printTable(output, [...rightAligned('index'), 'time', 'statement'], rows, 'no log entry matches');
}

function formatStatement({ sql, values, long, failed }: LoggedStatement): string {
  if (failed !== undefined)
    return oneLine(`(a long write failed with ${failed} and had no effect)`);
  const bound = values ? `  [${values}]` : '';
  return oneLine(`${long ? '(long write) ' : ''}${sql.trim().replace(/\s+/g, ' ')}${bound}`);
}
