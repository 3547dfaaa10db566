/** `quorlite restore`: into a data folder, or into a running cluster; what has to be confirmed. */
import { replay } from '../../backup/restore/replay.ts';
import {
  type FolderRestore,
  isEmptyFolder,
  type RestoredFolder,
  restoreFolder,
  whyNotRestore,
} from '../../runtime/servers/restore-folder.ts';
import { openStorage } from '../../runtime/servers/storage.ts';
import { createWebDialer } from '../../runtime/servers/web-links.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import type { Transport } from '../../transport/contract.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import type { Command, Invocation } from '../command.ts';
import type { Output } from '../output.ts';
import { UsageError } from '../usage.ts';
import { askCluster, inScratch, openSource, pointOf, SOURCE_FLAGS } from './source.ts';
import { printVerification } from './verify.ts';

const UNCHANGED = 'dry run   nothing was changed';

/** `quorlite restore`, also `quorlite backup restore`. */
export const restoreCommand: Command = {
  name: 'restore',
  summary: 'bring back any moment from backups, into a folder or a running cluster',
  words: '[URL…]',
  maxWords: 100,
  flags: {
    ...SOURCE_FLAGS,
    'dry-run': { type: 'boolean', help: 'replay and check the backup, and change nothing' },
    'if-empty': {
      type: 'boolean',
      help: 'do nothing if this node or another one has data, or there is no backup',
    },
    'move-aside': {
      type: 'boolean',
      help: 'keep what the data folder holds in a folder inside it',
    },
    'with-tokens': {
      type: 'boolean',
      help: 'keep the tokens of that moment, also those revoked since',
    },
    'without-webhooks': { type: 'boolean', help: 'for a copy, which must not call the receivers' },
    yes: { type: 'boolean', help: 'replace the data of the running cluster at URL' },
  },
  details: `Without URL it fills the data folder of a stopped node, and takes the flags with which quorlite serve starts that node.
The node becomes the only voter of a NEW cluster; the others join it with empty folders.

With URL one log entry replaces the data of that cluster. Writes are refused while it is prepared. What was there is backed
up first, and the answer names the index that brings it back. The private key is sent to the node, which does not keep it.`,
  examples: [
    'quorlite restore --from ./backups --data-dir ./restored',
    'quorlite restore --config quorlite.toml --key backup.key --if-empty',
    'quorlite restore http://127.0.0.1:4001 --at 2027-01-31T02:55Z --yes',
  ],
  run(invocation) {
    if (invocation.words.length > 0) return intoCluster(invocation);
    if (invocation.flags.on('yes'))
      throw new UsageError('--yes is for a running cluster: name its URL');
    return invocation.flags.on('dry-run') ? rehearse(invocation) : intoFolder(invocation);
  },
};

async function intoCluster(invocation: Invocation): Promise<undefined> {
  const { flags, output, words } = invocation;
  if (words.some((word) => /^(s3:|[^:]*$)/.test(word))) {
    throw new UsageError(
      'nothing was changed: that is no URL of a running cluster',
      'the place of the backups goes behind --from',
    );
  }
  const dryRun = flags.on('dry-run');
  if (!dryRun && !flags.on('yes')) {
    throw new UsageError(
      'nothing was changed: this replaces all data of the running cluster',
      'look with --dry-run, then add --yes',
    );
  }
  const result = await askCluster(
    invocation,
    (backups, request) => backups.restore({ ...request, dryRun }),
    ['if-empty', 'move-aside', 'with-tokens', 'without-webhooks'],
  );
  output.result(result, () => {
    printVerification(result, output);
    output.line(dryRun ? UNCHANGED : `restored  by entry ${result.appliedIndex}`);
    if (result.undo) output.line(`way back  restore --index ${result.undo.index}`);
  });
}

async function rehearse(invocation: Invocation): Promise<undefined> {
  const { flags, output } = invocation;
  const point = pointOf(flags);
  await inScratch(await openSource(invocation), async (place) => {
    const { machine, report } = await replay(place, point);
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
    throw new UsageError('name --if-empty or --move-aside, not both');
  const source = await openSource(invocation);
  const { resolved, platform } = source;
  const storage = await openStorage(resolved, platform);
  try {
    if (storage.disk === undefined)
      throw new UsageError('storage "memory" has no folder to restore into');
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
        'add --move-aside, which keeps its files in a folder inside it, or name another --data-dir',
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
  if (result.movedTo !== null) output.line(`kept      what was there is in ${result.movedTo}`);
  output.line();
  output.line(`Start node ${resolved.id} on it.`);
  if (resolved.nodes.length > 1)
    output.line('Start the others with empty data folders: they join it.');
}
