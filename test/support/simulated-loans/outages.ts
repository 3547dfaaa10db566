/** Sequences of events that random faults rarely produce. They run without probes, which would fail or get in their way. */
import type { Client } from '../../../src/client/contract.ts';
import type { InteractiveTransaction } from '../../../src/client/interactive/contract.ts';
import {
  MAX_WAIT_MS,
  type Outage,
  type OutageContext,
} from '../../../src/tools/simulator/availability/contract.ts';
import type { Machine } from '../../../src/tools/simulator/cluster/machine.ts';
import { demand, TENANT } from '../../../src/tools/simulator/contract.ts';
import { QuorliteError } from '../../../src/util/error.ts';

const COUNT = 'SELECT n FROM counter';
const INSERT_TIME = "INSERT INTO times SELECT count(*), unixepoch('subsec') FROM times";
/** Shorter than the time after which a leader without a quorum steps down. */
const UNAWARE_MS = 300;

function embeddedAt({ cluster }: OutageContext, machine: Machine): Client {
  return cluster.embedded.at(machine, { database: TENANT })()!;
}

/** A leader lends the lock to a follower, and neither knows that it has been replaced. It needs five voters. */
async function lendAfterReplacement(context: OutageContext): Promise<void> {
  const { cluster, target, peers } = context;
  const { run } = cluster;
  const minority = [target, peers[0]!];
  const [db, other] = [embeddedAt(context, peers[0]!), embeddedAt(context, peers[1]!)];

  /** Only a callback starts without a quorum's confirmation. */
  function read(): Promise<number> {
    return db.transaction((tx) => tx.queryValue<number>(COUNT), { mode: 'immediate' });
  }

  await read();
  await run.sleep(50);
  for (const { name } of run.world.processes) {
    if (minority.some((one) => one.name === name)) continue;
    for (const one of minority) {
      run.world.network.cut(name, one.name);
      run.world.network.cut(one.name, name);
    }
  }
  for (const { process } of minority) process.pause();
  await other.execute('UPDATE counter SET n = n + 1');
  const written = await other.queryValue<number>(COUNT);
  for (const { process } of minority) process.resume();
  const reading = read().catch((error) => {
    if (error instanceof QuorliteError) return written;
    throw error;
  });
  await run.sleep(UNAWARE_MS);
  run.world.network.healAll();
  const seen = await reading;
  demand(seen >= written, () => `a transaction read ${seen} after ${written} was written`);
}

/** Runs `write`, which gets the embedded clients of a follower and of the leader, and checks the times that it has inserted. */
async function withTimes(
  context: OutageContext,
  write: (follower: Client, leader: Client) => Promise<void>,
): Promise<void> {
  const db = embeddedAt(context, context.peers[0]!);
  await db.execute('CREATE TABLE times (n PRIMARY KEY, at) WITHOUT ROWID');
  await write(db, embeddedAt(context, context.target));
  const times = await db.queryColumn<number>('SELECT at FROM times ORDER BY n');
  const isOrdered = times.every((time, at) => time >= (times[at - 1] ?? 0));
  demand(isOrdered, () => `the time decreases in commit order: ${times.join(' ')}`);
  await db.execute('DROP TABLE times');
}

/** Only the log shows the next leader that a write has overtaken a follower's transaction. */
function overtakeBeforeTransfer(context: OutageContext): Promise<void> {
  return withTimes(context, async (follower, leader) => {
    const tx = await follower.begin({ mode: 'concurrent' });
    await tx.execute(INSERT_TIME);
    await context.cluster.run.sleep(20);
    await leader.execute(INSERT_TIME);
    await context.admin.cluster.transfer(context.peers[1]!.id);
    await tx.commit();
  });
}

/** The commits of one loan overtake each other on their way to the leader. */
function reorderCommits(context: OutageContext): Promise<void> {
  const { run } = context.cluster;
  const way = [context.peers[0]!.name, context.target.name] as const;
  return withTimes(context, async (follower) => {
    async function body(tx: InteractiveTransaction): Promise<void> {
      await tx.execute(INSERT_TIME);
      await run.sleep(1);
    }
    // Only a callback starts before its predecessor's commit is applied.
    const insert = (): Promise<void> => follower.transaction(body, { mode: 'immediate' });
    run.world.network.setPath(...way, { lossy: true, loss: 0, duplicate: 0, reorder: 0.3 });
    await Promise.all(Array.from({ length: 40 }, insert));
    run.world.network.setPath(...way, { lossy: false });
  });
}

/** The follower's clock is behind, and then gains in steps that the leader tolerates. Nothing overtakes its transactions. */
function skewClock(context: OutageContext): Promise<void> {
  const { process } = context.peers[0]!;
  const jumps = [-600, ...new Array<number>(12).fill(600)];
  return withTimes(context, async (follower, leader) => {
    for (const jumpMs of jumps) {
      process.clock.jumpWall(jumpMs);
      await leader.execute(INSERT_TIME);
      await follower.transaction((tx) => tx.execute(INSERT_TIME));
    }
    process.clock.jumpWall(-jumps.reduce((sum, ms) => sum + ms));
    const date = await leader.queryValue<number>('SELECT max(at) * 1000 FROM times');
    const aheadMs = date - context.target.process.platform.clock.wallMs();
    demand(aheadMs < 2000, () => `one clock has moved the date ahead by ${aheadMs} ms`);
  });
}

/** The follower has no block of ids yet, so it reserves one while it holds the lock. */
async function reserveUnderLoan(context: OutageContext): Promise<void> {
  const db = embeddedAt(context, context.target);
  await db.execute('CREATE TABLE drawn (id INTEGER PRIMARY KEY)');
  await db.sequences.enable('drawn');
  const tx = await db.begin({ mode: 'immediate' });
  const inserted = tx.execute('INSERT INTO drawn DEFAULT VALUES');
  await context.cluster.run.within(MAX_WAIT_MS, inserted, () => 'a holder of the lock gets no id');
  await tx.commit();
}

/** A remote client begins a read-only transaction at a node that waits for its own transactions, and continues elsewhere. */
async function beginDuringShutdown(context: OutageContext): Promise<void> {
  const { cluster, target } = context;
  const remote = context.connect({ followLeader: false }).database(TENANT);
  await remote.query(COUNT);
  const own = await embeddedAt(context, target).begin({ mode: 'readonly' });
  const stopped = target.shutDown(MAX_WAIT_MS);
  await cluster.run.sleep(100);
  const tx = await remote.begin({ mode: 'readonly' });
  await tx.query(COUNT);
  await Promise.all([own.rollback(), stopped]);
  await tx.query(COUNT);
  await tx.commit();
  target.start();
}

export const LOAN_OUTAGES: readonly Outage[] = [
  { name: 'replaced-leader-lends', target: 'leader', inject: lendAfterReplacement },
  { name: 'overtaken-before-transfer', target: 'leader', inject: overtakeBeforeTransfer },
  { name: 'reordered-commits', target: 'leader', inject: reorderCommits },
  { name: 'skewed-clock', target: 'leader', inject: skewClock },
  { name: 'ids-under-loan', target: 'follower', inject: reserveUnderLoan },
  { name: 'begin-during-shutdown', target: 'follower', inject: beginDuringShutdown },
];
