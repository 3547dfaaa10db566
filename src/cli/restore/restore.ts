/** `quorlite restore`: restores a backup into a data directory or a running cluster. */
import { replay } from '../../backup/restore/replay.ts';
import {
  type FolderRestore,
  isEmptyFolder,
  type RestoredFolder,
  restoreFolder,
  whyNotRestore,
} from '../../runtime/servers/restore-folder.ts';
import { openStorage } from '../../runtime/servers/storage.ts';
import { createWebDialer } from '../../runtime/servers/web-dialer.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import type { Transport } from '../../transport/contract.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import type { Command, Invocation } from '../command.ts';
import type { Output } from '../output.ts';
import { UsageError } from '../usage.ts';
import { askCluster, inTemporaryFolder, openSource, pointOf, SOURCE_FLAGS } from './source.ts';
import { printVerification } from './verify.ts';

const UNCHANGED = 'dry run   nothing was changed';

/** Also available as `quorlite backup restore`. */
export const restoreCommand: Command = {
  name: 'restore',
  summary: 'Restore a backup to a point in time, into a data directory or a running cluster',
  words: '[URL…]',
  maxWords: 100,
  flags: {
    ...SOURCE_FLAGS,
    'dry-run': { type: 'boolean', help: 'Replay and verify the backup without changing anything' },
    'if-empty': {
      type: 'boolean',
      help: 'Restore only if no node has data and a backup exists; otherwise do nothing',
    },
    'move-aside': {
      type: 'boolean',
      help: 'Move the existing contents of the data directory to a subdirectory, then restore',
    },
    'with-tokens': {
      type: 'boolean',
      help: 'Without a URL: restore the tokens too, including those revoked since the restore point',
    },
    'without-webhooks': {
      type: 'boolean',
      help: 'Without a URL: drop the webhooks, so that a clone does not call their receivers',
    },
    yes: { type: 'boolean', help: 'Confirm replacing ALL data of the running cluster at URL' },
  },
  details: `Without a URL, restores into the data directory of a stopped node and takes the same flags as quorlite serve.
The node becomes the only voter of a NEW cluster. The other nodes join it with empty data directories.

With a URL, replaces all data of that running cluster in one log entry. Writes are rejected while the restore is
prepared. The current data is backed up first, and the output includes an undo point: the log index to restore to get
that data back. The private key is sent to the node, which does not store it.`,
  examples: [
    'quorlite restore --from ./backups --data-dir ./restored',
    'quorlite restore --config quorlite.toml --key backup.key --if-empty',
    'quorlite restore http://127.0.0.1:4001 --at 2027-01-31T02:55Z --yes',
  ],
  run(invocation) {
    if (invocation.words.length > 0) return intoCluster(invocation);
    if (invocation.flags.on('yes'))
      throw new UsageError('--yes applies only to a running cluster: pass its URL');
    return invocation.flags.on('dry-run') ? dryRunLocally(invocation) : intoFolder(invocation);
  },
};

async function intoCluster(invocation: Invocation): Promise<undefined> {
  const { flags, output, words } = invocation;
  if (words.some((word) => /^(s3:|[^:]*$)/.test(word))) {
    throw new UsageError(
      'nothing was changed: the argument is not the URL of a running cluster',
      'pass the backup location with --from',
    );
  }
  const dryRun = flags.on('dry-run');
  if (!dryRun && !flags.on('yes')) {
    throw new UsageError(
      'nothing was changed: this replaces all data of the running cluster',
      'preview it with --dry-run, then add --yes',
    );
  }
  const result = await askCluster(
    invocation,
    (backups, request) => backups.restore({ ...request, dryRun }),
    ['if-empty', 'move-aside', 'with-tokens', 'without-webhooks'],
  );
  output.result(result, () => {
    printVerification(result, output);
    output.line(dryRun ? UNCHANGED : `restored  at log index ${result.appliedIndex}`);
    if (result.undo) output.line(`to undo   restore --index ${result.undo.index}`);
  });
}

async function dryRunLocally(invocation: Invocation): Promise<undefined> {
  const { flags, output } = invocation;
  const point = pointOf(flags);
  await inTemporaryFolder(await openSource(invocation), async (options) => {
    const { machine, report } = await replay(options, point);
    machine.close();
    output.result({ restored: false, ...report }, () => {
      printVerification(report, output);
      output.line(UNCHANGED);
    });
  });
}

async function intoFolder(invocation: Invocation): Promise<undefined> {
  const { flags, output } = invocation;
  const point = pointOf(flags);
  if (flags.on('if-empty') && flags.on('move-aside'))
    throw new UsageError('pass either --if-empty or --move-aside, not both');
  const source = await openSource(invocation);
  const { resolved, platform } = source;
  const storage = await openStorage(resolved, platform);
  try {
    if (storage.disk === undefined)
      throw new UsageError('storage "memory" has no data directory to restore into');
    const target = {
      ...source,
      folder: storage.disk.folder,
      url: resolved.advertise,
      withTokens: flags.on('with-tokens'),
      withoutWebhooks: flags.on('without-webhooks'),
    };
    const reason = flags.on('if-empty')
      ? await whyNotRestore(target, () => openTransport(target))
      : null;
    if (reason !== null) {
      output.result({ restored: false, reason }, () => output.line(`not restored: ${reason}`));
      return;
    }
    if (!flags.on('move-aside') && !isEmptyFolder(target.folder)) {
      throw new UsageError(
        `nothing was changed: ${resolved.dataDir} is not empty`,
        'add --move-aside to move its files to a subdirectory, or choose another --data-dir',
      );
    }
    const result = await restoreFolder(target, point);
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
        : (await import('../../runtime/node/links.ts')).createWebSocketDialer(),
    platform,
    secret: secretRaft,
    logger: silentLogger,
    limits: transportLimits(limits),
  });
}

function printFolder(result: RestoredFolder, { resolved }: FolderRestore, output: Output): void {
  printVerification(result, output);
  output.line(`restored  into ${resolved.dataDir}, as the new cluster ${result.newCluster}`);
  if (result.movedTo !== null) output.line(`kept      the previous files are in ${result.movedTo}`);
  output.line();
  output.line(`Start node ${resolved.id} with this data directory.`);
  if (resolved.nodes.length > 1)
    output.line('Start the other nodes with empty data directories: they join the new cluster.');
}
