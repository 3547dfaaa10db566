/**
 * Restores a backup into a running node that has refused to bootstrap. As after a restore into a data directory, it becomes
 * the only voter of a new cluster. It stays pristine until the checkpoint is stored, so a crash leaves no empty database.
 */
import { memoryRefusal } from '../../node/members/engine-memory.ts';
import { requireManyDatabases } from '../../node/members/single-database.ts';
import type { Node } from '../../node/node.ts';
import { dropAll, renewState, storeTerm } from '../../node/recovery/create-successor.ts';
import { settled, successorIdentity } from '../../node/recovery/successor-cluster.ts';
import type { RestoreRequest, RestoreResult } from '../../node/restore-contract.ts';
import { loadReplacement } from '../../node/snapshots/load-replacement.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { tokens } from '../../state-machine/modules/tokens.ts';
import { runToCompletion } from '../../state-machine/time-slicing.ts';
import { assert, must } from '../../util/assert.ts';
import { QuorliteError } from '../../util/error.ts';
import { soleVoter } from '../../wire/membership.ts';
import { type ReplayedCluster, replayCluster, validTokens } from './new-cluster.ts';
import { discardReplay, type ReplayOptions } from './replay.ts';

export async function restorePristine(
  options: ReplayOptions,
  node: Node,
  request: RestoreRequest,
): Promise<RestoreResult> {
  const replayed = await replayCluster(options, request);
  const { machine, report } = replayed;
  try {
    requireFit(node, machine);
    const { size } = validTokens(machine, options.platform.clock.wallMs());
    const dropped = `the backup has API tokens (${size}), and they are not restored: issue new ones with quorlite token create`;
    const warnings = size === 0 ? report.warnings : [...report.warnings, dropped];
    const result = { ...report, warnings, appliedIndex: null, undo: null };
    if (request.dryRun) return result;
    dropAll(machine, tokens);
    await renewState(
      replayed,
      machine.applied.term + 1,
      options.platform,
      node.options.server === true,
    );
    options.signal?.throwIfAborted();
    if (node.joining.refusal === null) {
      throw new QuorliteError('CONFLICT', 'this node has found a cluster during the restore', {
        outcome: 'not-applied',
      });
    }
    options.logger.warn('restoring a backup', { cluster: report.cluster, index: report.index });
    await install(node, replayed).catch((error) => {
      node.replica.fail(error);
      throw error;
    });
    return { ...result, appliedIndex: machine.applied.index };
  } finally {
    machine.close();
    await discardReplay(options);
  }
}

/** The backup may be that of servers, and the node a Durable Object. Throws `NOT_SUPPORTED`. */
function requireFit(node: Node, machine: StateMachine): void {
  if (machine.databases.count > 1) requireManyDatabases(node);
  const { node: id, engineBytes = 0 } = node.options;
  if (memoryRefusal(id, engineBytes, machine.settings()) === null) return;
  throw new QuorliteError('NOT_SUPPORTED', 'the backup needs more memory than this node has', {
    hint: 'restore it into a data directory, and import an export of that under a new backup path',
  });
}

/** Has the order of a snapshot's installation: the term, the checkpoint, the log, and then the state. */
async function install(node: Node, { machine, identity }: ReplayedCluster): Promise<void> {
  const { replica, options } = node;
  const { platform, storage } = options;
  const { index, term } = machine.applied;
  const { cluster } = successorIdentity(identity, platform);
  const membership = soleVoter({ replica: node.self, node: options.node, url: options.url });
  function requireRunning(): void {
    if (replica.stopped) throw new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
  }

  node.storedIdentity.save({ ...node.identity, cluster });
  requireRunning();
  await storeTerm(storage.log, term, 0);
  replica.restart({ ...replica.start, hardState: { term, vote: 0, commit: 0 }, recovering: false });
  requireRunning();
  assert(replica.beginInstall(term), 'a pristine replica is idle');

  const slice = (work: () => void): void => platform.timers.soon(work);
  await settled((done) => storage.snapshots.write(machine.cut(0, membership), slice, done, 0));
  requireRunning();
  await settled((done) => storage.log.reset(index, term, done));
  requireRunning();

  const { content } = must(storage.snapshots.open());
  try {
    const old = { close: () => replica.stateMachine.close(), check: requireRunning };
    replica.reads.stateReplaced();
    replica.installed(runToCompletion(loadReplacement(options, content, old)), membership);
  } finally {
    content.close();
  }
  if (node.recovering) node.recovered();
}
