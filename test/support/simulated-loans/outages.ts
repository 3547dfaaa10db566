/** Rare sequences of events around a change of leader. They run without probes, which would fail or get in their way. */
import type { Client } from '../../../src/client/contract.ts';
import type { Outage, OutageContext } from '../../../src/tools/simulator/availability/contract.ts';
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

  async function read(): Promise<number> {
    const tx = await db.begin({ mode: 'immediate' });
    const count = await tx.queryValue<number>(COUNT);
    await tx.commit();
    return count;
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

/** Only the log shows the next leader that a write has overtaken a follower's transaction. */
async function overtakeBeforeTransfer(context: OutageContext): Promise<void> {
  const { cluster, peers } = context;
  const [db, other] = [embeddedAt(context, peers[0]!), embeddedAt(context, context.target)];
  await db.execute('CREATE TABLE times (n PRIMARY KEY, at) WITHOUT ROWID');
  const tx = await db.begin({ mode: 'concurrent' });
  await tx.execute(INSERT_TIME);
  await cluster.run.sleep(20);
  await other.execute(INSERT_TIME);
  await context.admin.cluster.transfer(peers[1]!.id);
  await tx.commit();
  const [first, second] = await db.queryColumn<number>('SELECT at FROM times ORDER BY n');
  demand(first! <= second!, () => `the time decreases in commit order, from ${first} to ${second}`);
}

export const LOAN_OUTAGES: readonly Outage[] = [
  { name: 'replaced-leader-lends', target: 'leader', inject: lendAfterReplacement },
  { name: 'overtaken-before-transfer', target: 'leader', inject: overtakeBeforeTransfer },
];
