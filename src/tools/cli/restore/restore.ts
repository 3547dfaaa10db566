/** `quorlite restore`: restores a backup into a data directory or a running cluster. */

import { replayCluster, validTokens } from '../../../backup/restore/new-cluster.ts';
import type { TableRestoreRequest } from '../../../node/restore-contract.ts';
import { silentLogger } from '../../../platform/logger.ts';
import {
  type FolderRestore,
  isEmptyFolder,
  type RestoredFolder,
  type RestoredTokens,
  restoreFolder,
  tokensOf,
  whyNotRestore,
} from '../../../runtime/servers/restore-folder.ts';
import { openStorageForTool } from '../../../runtime/servers/storage.ts';
import { createWebDialer } from '../../../runtime/servers/web-dialer.ts';
import type { Transport } from '../../../transport/contract.ts';
import { transportLimits } from '../../../transport/limits.ts';
import { createLinkTransport } from '../../../transport/link-transport.ts';
import { oneLine } from '../../../util/control-characters.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import { MAIN } from '../../../wire/databases.ts';
import type { Command, Invocation } from '../command.ts';
import { targetOf } from '../connection.ts';
import { checkLimits } from '../exceeded-limits.ts';
import { NODE_FLAGS, refuseUnreadFile } from '../node-flags.ts';
import type { Output } from '../output.ts';
import { counted } from '../shell/tally.ts';
import { refuseFlags, shellWord, UsageError } from '../usage.ts';
import {
  askCluster,
  DATABASE_FLAG,
  databaseOf,
  databaseWords,
  inTemporaryFolder,
  openSource,
  pointOf,
  restoreCommandFor,
  SOURCE_FLAGS,
  type Source,
} from './source.ts';
import { printVerification } from './verify.ts';

const UNCHANGED = 'dry run   nothing was changed';
const WEBHOOK_FLAGS = ['with-webhooks', 'without-webhooks'];
const FOLDER_FLAGS = ['if-empty', 'required', 'move-aside', 'with-tokens', ...WEBHOOK_FLAGS];

/** Also available as `quorlite backup restore`. */
export const restoreCommand: Command = {
  name: 'restore',
  summary: 'Restore a backup to a point in time, into a data directory or a running cluster',
  argumentSyntax: '[URL…]',
  flags: {
    ...SOURCE_FLAGS,
    'encryption-key': {
      ...NODE_FLAGS['encryption-key']!,
      help: 'Without a URL: key that encrypts the restored data directory',
    },
    ...DATABASE_FLAG,
    'dry-run': { type: 'boolean', help: 'Replay and verify the backup without changing anything' },
    'if-empty': {
      type: 'boolean',
      help: 'Restore only if no node has data and a backup exists; otherwise do nothing',
    },
    required: {
      type: 'boolean',
      help: 'With --if-empty: fail if no node has data and there is no backup',
      defaultText: 'backup.restoreRequired, or else warn',
    },
    'move-aside': {
      type: 'boolean',
      help: 'Move the existing contents of the data directory to a subdirectory, then restore',
    },
    'with-tokens': {
      type: 'boolean',
      help: 'Without a URL: keep the API tokens, including those revoked since the restore point',
      defaultText: 'backup.restoreTokens, or else drop them',
    },
    'with-webhooks': {
      type: 'boolean',
      help: 'Without a URL: keep the webhooks, for a cluster that replaces the original',
    },
    'without-webhooks': {
      type: 'boolean',
      help: 'Without a URL: drop the webhooks, so that a clone does not call their receivers',
    },
    yes: { type: 'boolean', help: 'Confirm replacing ALL data of the database at URL' },
    table: {
      type: 'text',
      placeholder: 'NAME,…',
      help: 'Restore only these tables, with their indexes and triggers, into the running cluster at URL',
    },
    as: {
      type: 'text',
      placeholder: 'NAME,…',
      help: 'With --table: restore the tables under these names, without their triggers',
    },
    where: {
      type: 'text',
      placeholder: 'CONDITION',
      help: 'With --table: put only the rows that match this SQL condition back into the existing table',
    },
    triggers: {
      type: 'text',
      placeholder: 'fire|skip',
      help: 'With --where: whether triggers fire for the rows; those of search indexes always do',
    },
    replace: {
      type: 'boolean',
      help: 'With --table: replace tables that exist. With --where: overwrite matching rows that have other values',
    },
    'allow-dangling': {
      type: 'boolean',
      help: 'With --table: accept rows whose foreign keys refer to no parent row afterwards',
    },
  },
  details: `Without a URL, restores all databases into the data directory of a stopped node, with the flags of quorlite serve.
The node becomes the only voter of a NEW cluster. The other nodes join it with empty data directories.
API tokens are dropped unless you pass --with-tokens. If the backup has webhooks, pass --with-webhooks or
--without-webhooks; --if-empty keeps them by default.

With a URL, replaces all data of one database in one log entry. Its writes are rejected while the restore is
prepared. The current data is backed up first, and the output includes an undo point: the log index to restore to get
that data back. The private key is sent to the node, which does not store it, and only over HTTPS or loopback. Other
databases are unchanged. To recover a deleted database, use quorlite databases fork with --at.

With a URL and --table, restores only those tables. Other tables are unchanged, and writes continue. With --where,
puts the matching rows of one table back in one transaction, with the rows that ON DELETE CASCADE removed with them.`,
  examples: [
    'quorlite restore --from ./backups --data-dir ./restored',
    'quorlite restore --config quorlite.toml --key backup.key --if-empty',
    'quorlite restore http://127.0.0.1:4001 --at 2027-01-31T02:55Z --yes',
    'quorlite restore http://127.0.0.1:4001 --at 2027-01-31T02:55Z --table orders --as orders_before',
    'quorlite restore http://127.0.0.1:4001 --index 48210 --table orders --where "customer = 7"',
  ],
  run(invocation) {
    const { positionals, flags } = invocation;
    const tables = flags.text('table');
    const stray = ['as', 'where', 'triggers', 'replace', 'allow-dangling'].find(
      (name) => flags.text(name) !== undefined,
    );
    if (stray !== undefined && tables === undefined)
      throw new UsageError(`nothing was changed: --${stray} applies only with --table`);
    if (positionals.some((word) => /^(s3:|[^:]*$)/.test(word))) {
      throw new UsageError(
        'nothing was changed: the argument is not the URL of a running cluster',
        'pass the backup location with --from, and several tables as --table a,b',
      );
    }
    if (positionals.length > 0)
      return tables === undefined ? intoCluster(invocation) : tablesIntoCluster(invocation, tables);
    if (flags.on('yes') || tables !== undefined) {
      const flag = tables === undefined ? '--yes' : '--table';
      throw new UsageError(`${flag} applies only to a running cluster: pass its URL`);
    }
    if (flags.text('database') !== undefined || databaseOf(invocation, true) !== undefined) {
      throw new UsageError(
        'nothing was changed: a restore into a data directory restores all databases',
        'omit --database and QUORLITE_DATABASE, or pass the URL of a running cluster to restore one database',
      );
    }
    if (!flags.on('if-empty')) refuseFlags(flags, ['required'], 'without --if-empty');
    return flags.on('dry-run') ? dryRunLocally(invocation) : intoFolder(invocation);
  },
};

async function intoCluster(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const dryRun = flags.on('dry-run');
  const database = databaseOf(invocation, false);
  if (!dryRun && !flags.on('yes')) {
    throw new UsageError(
      `nothing was changed: this replaces all data of the running cluster's database "${database ?? MAIN}"`,
      'preview it with --dry-run, then add --yes',
    );
  }
  const result = await askCluster(
    invocation,
    'restore',
    (backups, request) => backups.restore({ ...request, database, dryRun }),
    FOLDER_FLAGS,
  );
  if (!dryRun) await checkLimits(output, targetOf(invocation, invocation.positionals), database);
  output.result(result, () => {
    printVerification(result, output);
    output.line(dryRun ? UNCHANGED : `restored  at log index ${result.appliedIndex}`);
    if (result.undo)
      output.line(
        `to undo   restore ${[...databaseWords(invocation, database), '--index', result.undo.index].join(' ')}`,
      );
  });
}

async function tablesIntoCluster(invocation: Invocation, tables: string): Promise<void> {
  const { flags, output, positionals } = invocation;
  const options = {
    database: databaseOf(invocation, false),
    tables: namesIn(tables),
    as: flags.text('as') === undefined ? undefined : namesIn(flags.text('as')!),
    where: flags.text('where'),
    triggers: flags.text('triggers') as TableRestoreRequest['triggers'],
    replace: flags.on('replace'),
    allowDangling: flags.on('allow-dangling'),
    dryRun: flags.on('dry-run'),
  };
  const result = await askCluster(
    invocation,
    'restore',
    (backups, request) => backups.restoreTables({ ...request, ...options }),
    FOLDER_FLAGS,
  ).catch((error: unknown) => {
    if (!(error instanceof QuorliteError)) throw error;
    // The message may quote names and values from the backup.
    const hint = error.hint && withFlags(error.hint);
    throw amendError(error, { message: oneLine(withFlags(error.message)), hint });
  });
  if (!options.dryRun)
    await checkLimits(output, targetOf(invocation, positionals), options.database);
  output.result(result, () => {
    printVerification(result, output);
    for (const { name, action, rows } of result.tables)
      output.line(`${action.padEnd(9)} table ${oneLine(name)}, ${counted(rows, 'row')}`);
    if (options.dryRun) output.line(UNCHANGED);
    else if (result.appliedIndex === null) output.line('restored  no rows');
    else output.line(`restored  at log index ${result.appliedIndex}`);
    if (result.undo === null) return;
    const replaced = result.tables.filter(({ action }) => action === 'replace');
    const names = shellWord(replaced.map(({ name }) => name).join());
    const source = [...positionals, ...databaseWords(invocation, options.database)];
    const command = `${restoreCommandFor(invocation, source)} --index ${result.undo.index}`;
    if (options.where === undefined) {
      output.line(oneLine(`to undo   ${command} --table ${names} --replace`));
      return;
    }
    // At the undo point, the overwritten rows need not match the condition.
    const [table, copy] = [shellWord(tables), shellWord(`${tables}_at_${result.undo.index}`)];
    output.line(
      oneLine(`to read the overwritten values: ${command} --table ${table} --as ${copy}`),
    );
  });
}

function withFlags(text: string): string {
  return text
    .replaceAll('`allowDangling`', '--allow-dangling')
    .replace(/`(as|replace|where|triggers)`/g, '--$1');
}

function namesIn(list: string): string[] {
  return list.split(',').map((name) => name.trim());
}

function keepsTokens({ flags }: Invocation, { resolved }: Source): boolean {
  return flags.text('with-tokens') === undefined
    ? resolved.backup?.restoreTokens === true
    : flags.on('with-tokens');
}

async function dryRunLocally(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const point = pointOf(flags);
  refuseUnreadFile(invocation.flags, invocation.env);
  const source = await openSource(invocation);
  await inTemporaryFolder(source, async (options) => {
    const { machine, report } = await replayCluster(options, point);
    const { size } = validTokens(machine, Date.now());
    machine.close();
    const tokens = tokensOf(
      size,
      keepsTokens(invocation, source),
      'add --with-tokens to keep them',
    );
    output.result({ restored: false, ...report, tokens }, () => {
      printVerification(report, output);
      printTokens(tokens, 'would be ', output);
      output.line(UNCHANGED);
    });
  });
}

async function intoFolder(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const point = pointOf(flags);
  if (flags.on('if-empty') && flags.on('move-aside'))
    throw new UsageError('pass either --if-empty or --move-aside, not both');
  if (WEBHOOK_FLAGS.every((name) => flags.on(name)))
    throw new UsageError('pass either --with-webhooks or --without-webhooks, not both');
  refuseUnreadFile(invocation.flags, invocation.env);
  const source = await openSource(invocation);
  const { resolved, platform } = source;
  const storage = await openStorageForTool(resolved, platform);
  try {
    if (storage.disk === undefined)
      throw new UsageError('storage "memory" has no data directory to restore into');
    const target = {
      ...source,
      folder: storage.disk.folder,
      url: resolved.advertise,
      withTokens: keepsTokens(invocation, source),
      howToKeepTokens: 'restore again with --with-tokens --move-aside before you start the node',
      withoutWebhooks: flags.on('without-webhooks'),
      refusesWebhooks: ![...WEBHOOK_FLAGS, 'if-empty'].some((name) => flags.on(name)),
    };
    const isRequired =
      flags.text('required') === undefined
        ? resolved.backup?.restoreRequired === true
        : flags.on('required');
    const skipped = flags.on('if-empty')
      ? await whyNotRestore(target, () => openTransport(target), isRequired)
      : null;
    if (skipped !== null) {
      const { reason, warning } = skipped;
      if (warning !== undefined) output.note(`warning: ${reason}, so ${warning}`, 'warn');
      output.result({ restored: false, reason }, () => output.line(`not restored: ${reason}`));
      return;
    }
    if (!flags.on('move-aside') && !isEmptyFolder(target.folder)) {
      throw new UsageError(
        `nothing was changed: ${resolved.dataDir} is not empty`,
        'add --move-aside to move its files to a subdirectory, or choose another --data-dir',
      );
    }
    const result = await source.watch(restoreFolder(target, point));
    output.result({ restored: true, ...result }, () => printFolder(result, target, output));
  } finally {
    storage.close();
  }
}

async function openTransport({
  resolved: { limits, secretRaft },
  platform,
}: FolderRestore): Promise<Transport> {
  return createLinkTransport({
    dialer:
      'WebSocket' in globalThis
        ? createWebDialer()
        : (await import('../../../runtime/node/links.ts')).createWebSocketDialer(),
    platform,
    secret: secretRaft,
    logger: silentLogger,
    limits: transportLimits(limits),
  });
}

function printTokens(
  { kept, dropped, advice }: RestoredTokens,
  mood: string,
  output: Output,
): void {
  if (advice === null) {
    output.line('tokens    the backup has no API tokens');
    return;
  }
  const fate = `${counted(kept + dropped, 'API token')} ${mood}${kept > 0 ? 'kept' : 'dropped'}`;
  output.line(`tokens    ${output.paint('warn', fate)}`);
  output.line(`          ${advice}`);
}

function printFolder(result: RestoredFolder, { resolved }: FolderRestore, output: Output): void {
  printVerification(result, output);
  output.line(`restored  into ${resolved.dataDir}, as the new cluster ${result.newCluster}`);
  if (result.movedTo !== null) output.line(`kept      the previous files are in ${result.movedTo}`);
  printTokens(result.tokens, '', output);
  output.line();
  output.line(
    `Start node ${resolved.id} with this data directory. If it replaces a cluster, stop all nodes of that one first.`,
  );
  if (resolved.nodes.length > 1)
    output.line(
      'Start the other nodes with empty data directories and --expect-existing: they join the new cluster.',
    );
}
