/** The outages of an availability run. */
import type { Machine } from '../cluster/machine.ts';
import { TENANT } from '../contract.ts';
import { LivenessFailure } from '../result.ts';
import type { Outage, OutageContext } from './contract.ts';
import {
  freezeBeforeGrant,
  holdLockLong,
  keepLockBusy,
  whileHoldingLock,
  withoutFailures,
  withSurvivors,
} from './transaction-outages.ts';

const SHUTDOWN_MS = 30_000;
const READY_MS = 60_000;
/** Syncs that take this long no longer block the event loop. */
const BACKGROUND_SYNC_MS = 130;
const BALLAST_BYTES = 3_000_000;
const ROW_BYTES = 100_000;
/** The time that the ballast needs on the link to a node that catches up. */
const TRANSFER_MS = 7000;

type Inject = Outage['inject'];

function atBoth(name: string, inject: Inject, prepare?: Outage['prepare']): Outage[] {
  return (['leader', 'follower'] as const).map((target) => ({
    name: `${target}-${name}`,
    target,
    inject,
    ...(prepare && { prepare }),
  }));
}

/** Cuts the given directions between the target and some processes. */
function cut(
  ways: 'in' | 'out' | 'both',
  others: (context: OutageContext) => readonly string[],
): Inject {
  return (context) => {
    const { network } = context.cluster.run.world;
    for (const other of others(context)) {
      if (ways !== 'out') network.cut(other, context.target.name);
      if (ways !== 'in') network.cut(context.target.name, other);
    }
    return context.hold();
  };
}

const allPeers = ({ peers }: OutageContext): string[] => peers.map(({ name }) => name);
const allClients = ({ clients }: OutageContext): readonly string[] => clients;
const theLeader = (context: OutageContext): string[] => allPeers(context).slice(0, 1);

async function kill({ target, hold }: OutageContext): Promise<void> {
  target.process.kill();
  await hold();
  target.start();
}

async function cutPower({ target, hold }: OutageContext): Promise<void> {
  target.process.crash({ silent: true });
  await hold();
  target.start();
}

async function freeze({ target, hold }: OutageContext): Promise<void> {
  target.process.pause();
  await hold();
  target.process.resume();
}

async function flap(context: OutageContext): Promise<void> {
  const { run } = context.cluster;
  for (const downMs of [context.random.between(1000, 4000), 4000]) {
    await cut('both', theLeader)({ ...context, hold: () => run.sleep(downMs) });
    run.world.network.healAll();
    await run.sleep(500);
  }
}

async function restart({ cluster, target }: OutageContext): Promise<void> {
  await target.shutDown(SHUTDOWN_MS);
  target.start();
  await cluster.run.until(() => target.node?.service.readiness().ok === true, READY_MS);
  await cluster.run.sleep(500);
}

async function restartAll(context: OutageContext): Promise<void> {
  for (const target of [context.target, ...context.peers]) await restart({ ...context, target });
}

async function transfer({ cluster, admin, peers }: OutageContext): Promise<void> {
  await admin.cluster.transfer(peers[0]!.id);
  await cluster.run.sleep(500);
}

/** A sync that hangs then leaves the node running. On a fast disk, it would freeze the process. */
async function slowDownDisk({ target, admin }: OutageContext): Promise<void> {
  target.process.disk.syncMs = [BACKGROUND_SYNC_MS, BACKGROUND_SYNC_MS];
  for (let i = 0; i < 4; i++) await admin.database(TENANT).execute('UPDATE counter SET n = 0');
}

async function hangDisk({ cluster, target }: OutageContext): Promise<void> {
  const ms = 6000;
  target.process.disk.hang(ms);
  await cluster.run.sleep(ms);
  target.process.disk.syncMs = cluster.swarm.syncMs;
}

function limitLinks({ cluster, target, peers }: OutageContext, bytesPerMs: number): void {
  for (const { name } of peers)
    cluster.run.world.network.setPath(name, target.name, { bytesPerMs });
}

/** Stops the target until the others have compacted the entries that it lacks, and starts it on a link that needs a while. */
async function beginSnapshot(context: OutageContext, isWiped: boolean): Promise<void> {
  const { cluster, target, peers, admin } = context;
  const db = admin.database(TENANT);
  await db.batch('CREATE TABLE ballast (bytes)');
  if (isWiped) target.wipe();
  else target.process.kill();
  const row = new Uint8Array(ROW_BYTES);
  for (let bytes = 0; bytes < BALLAST_BYTES; bytes += ROW_BYTES) {
    context.random.fill(row);
    await db.execute('INSERT INTO ballast VALUES (?)', [row]);
  }
  const { index } = await db.execute('UPDATE counter SET n = 0');
  const isCompacted = (): boolean =>
    peers.every(({ node }) => node!.inside.replica.raft.firstIndex > index);
  if (!(await cluster.run.until(isCompacted, READY_MS)))
    throw new LivenessFailure('the log is not compacted');
  limitLinks(context, BALLAST_BYTES / TRANSFER_MS);
  target.start();
  await cluster.run.until(() => Boolean(target.node?.inside.replica.raft.leader), READY_MS);
}

/** The log grows and is checkpointed during the transfer, and yet one snapshot must suffice. */
async function finishSnapshot(context: OutageContext): Promise<void> {
  const { cluster, target, admin } = context;
  const applied = (machine: Machine | null): number =>
    machine?.node?.inside.replica.stateMachine.applied.index ?? 0;
  const { replica } = target.node!.inside;
  let [snapshots, wasInstalling] = [0, false];
  const hasCaughtUp = (): boolean => {
    if (replica.installing && !wasInstalling) snapshots++;
    wasInstalling = replica.installing;
    return applied(target) >= applied(cluster.leader);
  };
  if (!(await cluster.run.until(hasCaughtUp, 2 * TRANSFER_MS)) || snapshots > 1)
    throw new LivenessFailure(`a node does not catch up with one snapshot${cluster.describe()}`);
  cluster.run.count('availability snapshots installed', snapshots);
  limitLinks(context, Infinity);
  await admin.database(TENANT).execute('DROP TABLE ballast');
}

export const OUTAGES: readonly Outage[] = [
  ...atBoth('killed', kill),
  ...atBoth('powered-off', cutPower),
  ...atBoth('frozen', freeze),
  ...atBoth('cut', cut('both', allPeers)),
  ...atBoth('deaf', cut('in', allPeers)),
  ...atBoth('mute', cut('out', allPeers)),
  ...atBoth('disk-hung', hangDisk, slowDownDisk),
  { name: 'leader-follower-cut', target: 'follower', inject: cut('both', theLeader) },
  { name: 'leader-follower-one-way', target: 'follower', inject: cut('out', theLeader) },
  {
    name: 'followers-cut',
    target: 'follower',
    inject: cut('both', (context) => allPeers(context).slice(1)),
  },
  { name: 'flapping-link', target: 'follower', inject: flap },
  { name: 'clients-cut', target: 'leader', inject: cut('both', allClients) },
  { name: 'responses-lost', target: 'leader', inject: cut('out', allClients) },
  {
    name: 'connections-forgotten',
    target: 'leader',
    inject({ forgetConnections, hold }) {
      forgetConnections();
      return hold();
    },
  },
  ...atBoth('killed-with-lock', whileHoldingLock(kill, false)),
  ...atBoth('powered-off-with-lock', whileHoldingLock(cutPower, false)),
  ...atBoth('frozen-with-lock', whileHoldingLock(freeze, false)),
  ...atBoth('cut-with-lock', whileHoldingLock(cut('both', allPeers), true)),
  ...atBoth('mute-with-lock', whileHoldingLock(cut('out', allPeers), true)),
  ...atBoth('deaf-with-lock', whileHoldingLock(cut('in', allPeers), true)),
  ...atBoth('disk-hung-with-lock', whileHoldingLock(hangDisk, false), slowDownDisk),
  ...atBoth('busy-with-lock', keepLockBusy),
  ...atBoth('slow-with-lock', holdLockLong),
  { name: 'follower-frozen-before-grant', target: 'follower', inject: freezeBeforeGrant },
  { name: 'leader-killed-in-transactions', target: 'leader', inject: withSurvivors(kill) },
  { name: 'leader-frozen-in-transactions', target: 'leader', inject: withSurvivors(freeze) },
  ...atBoth('restarted-in-transactions', withoutFailures(restart)),
  { name: 'transfer-in-transactions', target: 'leader', inject: withoutFailures(transfer) },
  { name: 'rolling-restart', target: 'leader', inject: restartAll },
  ...[false, true].map(
    (isWiped): Outage => ({
      name: isWiped ? 'snapshot-for-wiped-node' : 'snapshot-for-lagging-node',
      target: 'follower',
      prepare: (context) => beginSnapshot(context, isWiped),
      inject: finishSnapshot,
    }),
  ),
];
