/** `quorlite backup delete`: deletes one backup, or everything before a point in time. */

import { deleteBackups } from '../../../backup/delete.ts';
import { formatBytes } from '../../../config/units.ts';
import type { DeleteBackupsRequest, DeletedBackups } from '../../../node/backup-contract.ts';
import { openServerStore } from '../../../runtime/servers/backup-store.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import type { Command, Invocation } from '../command.ts';
import { CONNECTION_FLAGS, targetOf, URL_DETAILS, whenReady } from '../connection.ts';
import type { Output } from '../output.ts';
import { counted } from '../shell/tally.ts';
import { refuseFlags, UsageError } from '../usage.ts';

const KEPT_BECAUSE = {
  force: 'only its newest full backup and the log after it, which restore the latest state',
  discardUndo: 'the undo point of the most recent restore needs it; --discard-undo deletes it',
};

export const deleteCommand: Command = {
  name: 'delete',
  summary: 'Delete one backup, or everything that only earlier points in time need',
  argumentSyntax: '[NAME] [URL…]',
  flags: {
    before: {
      type: 'text',
      placeholder: 'TIME',
      help: 'Delete what only points before TIME need, such as 2027-01-31T02:55Z or "7d ago"',
    },
    'before-index': {
      type: 'integer',
      placeholder: 'INDEX',
      help: 'Like --before, for a log index',
    },
    cluster: {
      type: 'text',
      placeholder: 'ID',
      help: 'With --before: delete only the backups of this cluster',
      defaultText: 'this cluster and those that it was restored from',
    },
    'dry-run': { type: 'boolean', help: 'Show what would be deleted without deleting it' },
    force: { type: 'boolean', help: 'Allow deleting the last restorable backup' },
    'discard-undo': {
      type: 'boolean',
      help: 'Allow deleting the undo point of the most recent restore',
    },
    from: {
      type: 'text',
      placeholder: 'DIR|s3://…',
      help: 'Delete from this backup location directly instead of asking a cluster',
    },
    ...CONNECTION_FLAGS,
    timeout: { ...CONNECTION_FLAGS['timeout']!, defaultText: '1 hour for a running cluster' },
  },
  details: `NAME is a backup as shown by quorlite backup list. With --before, every backed-up point from TIME on stays restorable.
Deleted backups cannot be recovered, so preview the command with --dry-run.

${URL_DETAILS}`,
  examples: [
    'quorlite backup delete --before 2027-01-31T02:55Z --dry-run',
    'quorlite backup delete --before-index 48211 --from ./backups',
  ],
  run,
};

async function run(invocation: Invocation): Promise<void> {
  const { flags, positionals, output } = invocation;
  const name = positionals[0]?.includes(':') ? undefined : positionals[0];
  const request = {
    name,
    before: flags.text('before'),
    beforeIndex: flags.integer('before-index'),
    cluster: flags.text('cluster'),
    force: flags.on('force'),
    discardUndo: flags.on('discard-undo'),
    dryRun: flags.on('dry-run'),
  };
  if ([name, request.before, request.beforeIndex].filter((one) => one !== undefined).length !== 1)
    throw new UsageError(
      'nothing was deleted: pass exactly one of NAME, --before and --before-index',
    );
  const urls = positionals.slice(name === undefined ? 0 : 1);
  const result = await send(invocation, urls, request).catch((error: unknown) => {
    if (!(error instanceof QuorliteError)) throw error;
    const hint = error.hint
      ?.replace('`discardUndo`', '--discard-undo')
      .replace(/`(force|before)`/g, '--$1');
    throw amendError(error, { hint });
  });
  output.result({ ...result, dryRun: request.dryRun }, () => print(result, request.dryRun, output));
}

async function send(
  invocation: Invocation,
  urls: readonly string[],
  request: DeleteBackupsRequest,
): Promise<DeletedBackups> {
  const from = invocation.flags.text('from');
  const timeoutMs = invocation.flags.integer('timeout');
  if (from !== undefined) {
    if (urls.length > 0) throw new UsageError('pass either --from or a cluster URL, not both');
    refuseFlags(invocation.flags, ['token', 'tls'], 'with --from');
    return deleteBackups(openServerStore(from, { patienceMs: timeoutMs }), request, Date.now());
  }
  return whenReady(targetOf(invocation, urls), ({ backups }) =>
    backups.delete({ ...request, timeoutMs }),
  );
}

function print({ deleted, kept }: DeletedBackups, dryRun: boolean, output: Output): void {
  for (const { name, fullBackups, bytes, from } of deleted) {
    const what = `${counted(fullBackups, 'full backup')} (${formatBytes(bytes)}) and their log`;
    const rest = from === null ? 'nothing remains' : `restores from ${from.time} #${from.index}`;
    output.line(`${dryRun ? 'to delete' : 'deleted  '} ${name}: ${what}; ${rest}`);
  }
  for (const { name, needs } of kept) output.line(`kept      ${name}: ${KEPT_BECAUSE[needs]}`);
  if (dryRun) output.line('dry run   nothing was deleted');
  else if (deleted.length === 0) output.line('nothing was deleted');
}
