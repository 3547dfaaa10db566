/** Outages that hit open transactions. Each wraps an ordinary outage, and checks its own transactions. */
import type { Client } from '../../../client/contract.ts';
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import { MODES, type TransactionMode } from '../../../wire/transaction-steps.ts';
import type { Machine } from '../cluster/machine.ts';
import { demand, TENANT } from '../contract.ts';
import { LivenessFailure } from '../result.ts';
import { MAX_WAIT_MS, type Outage, type OutageContext } from './contract.ts';

export const CREATE_TALLIES = 'CREATE TABLE tallies (name PRIMARY KEY, n)';
const INCREMENT = 'UPDATE counter SET n = n + 1';
const COUNT = 'SELECT n FROM counter';
const STATEMENT_MS = 100;
/** More than the idle limit of a loan, and less than `MAX_WAIT_MS`. */
const SLOW_MS = 2800;
/** A deployment waits a second for open transactions. This leaves time for their commits. */
const LONGEST_MS = 700;

type Inject = Outage['inject'];

function embeddedAt({ cluster }: OutageContext, machine: Machine): Client {
  return cluster.embedded.at(machine, { database: TENANT })()!;
}

async function inTime<T>({ cluster }: OutageContext, what: string, call: Promise<T>): Promise<T> {
  try {
    return await cluster.run.within(MAX_WAIT_MS, call, () => 'no response');
  } catch (error) {
    if (!(error instanceof QuorliteError || error instanceof LivenessFailure)) throw error;
    throw new LivenessFailure(`${what}: ${error}${cluster.describe()}`);
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof QuorliteError)) throw error;
}

/**
 * The target's embedded client has the write lock when the outage begins, and keeps asking for it. Every other node must
 * get it in time. With `staysOpen`, the holder keeps running statements instead of committing.
 */
export function whileHoldingLock(inject: Inject, staysOpen: boolean): Inject {
  return async (context) => {
    const { run } = context.cluster;
    const db = embeddedAt(context, context.target);
    let isOver = false;

    async function hold(tx: InteractiveTransaction): Promise<void> {
      do {
        await run.sleep(context.random.below(STATEMENT_MS));
        await tx.execute(INCREMENT);
      } while (staysOpen && !isOver);
      await tx.commit();
    }

    async function keepAsking(mode: TransactionMode): Promise<void> {
      while (!isOver) {
        await increment(db, mode).catch(ignoreRefusal);
        await run.sleep(STATEMENT_MS);
      }
    }

    const tx = await db.begin({ mode: 'immediate' });
    await tx.execute(INCREMENT);
    const atTarget = [
      hold(tx).catch(ignoreRefusal),
      keepAsking('deferred'),
      keepAsking('immediate'),
    ];
    const outage = inject(context).finally(() => (isOver = true));
    const others = context.peers.flatMap((peer) => {
      const other = embeddedAt(context, peer);
      return [
        inTime(context, `a transaction at ${peer.name}`, increment(other)),
        inTime(context, `a write at ${peer.name}`, other.execute(INCREMENT)),
      ];
    });
    await Promise.all([outage, ...others]);
    run.world.network.healAll();
    await Promise.all(atTarget);
    run.count('availability locks taken over');
  };
}

/** The target always has a transaction that waits for the lock. The other nodes must get their turn. */
export async function keepLockBusy(context: OutageContext): Promise<void> {
  const db = embeddedAt(context, context.target);
  let isOver = false;

  async function repeat(): Promise<void> {
    while (!isOver) {
      const tx = await db.begin({ mode: 'immediate' });
      await tx.execute(INCREMENT);
      await context.cluster.run.sleep(STATEMENT_MS);
      await tx.commit();
    }
  }

  await Promise.all([repeat(), repeat(), repeat(), context.hold().finally(() => (isOver = true))]);
}

/** A transaction that is idle for longer than a silent node may keep a loan must not lose the lock to a write. */
export async function holdLockLong(context: OutageContext): Promise<void> {
  const tx = await embeddedAt(context, context.target).begin({ mode: 'immediate' });
  await tx.query(COUNT);
  await Promise.all([
    embeddedAt(context, context.peers[0]!).execute(INCREMENT),
    inTime(
      context,
      'a slow transaction',
      context.cluster.run.sleep(SLOW_MS).then(() => tx.commit()),
    ),
  ]);
}

/**
 * The target resumes with the grant of a loan that has been revoked since. A transaction that begins after a later write
 * may join that loan, but must not commit what it reads there.
 */
export async function freezeBeforeGrant(context: OutageContext): Promise<void> {
  const { cluster, target, peers } = context;
  const [db, other] = [embeddedAt(context, target), embeddedAt(context, peers[0]!)];

  /** Only a callback starts without a quorum's confirmation. */
  function read(): Promise<number> {
    return db.transaction((tx) => tx.queryValue<number>(COUNT), { mode: 'immediate' });
  }

  const holder = await other.begin({ mode: 'immediate' });
  const early = read().catch(ignoreRefusal);
  await cluster.run.sleep(STATEMENT_MS);
  target.process.pause();
  await holder.rollback();
  const written = await inTime(
    context,
    'a write',
    other.execute(INCREMENT).then(() => other.queryValue<number>(COUNT)),
  );
  const late = read().catch(ignoreRefusal);
  target.process.resume();
  const [, seen = written] = await Promise.all([early, late]);
  demand(
    seen >= written,
    () => `a transaction read ${seen} after another node had read ${written}`,
  );
}

/** Without a callback, because that would hide a failure by running again. */
async function increment(db: Client, mode: TransactionMode = 'immediate'): Promise<void> {
  const tx = await db.begin({ mode });
  await tx.execute(INCREMENT);
  await tx.commit();
}

/** A row that only one client changes, so that its transactions have no reason to fail. */
class Tally {
  readonly name: string;
  readonly #db: Client;
  #count = 0;

  constructor(name: string, db: Client) {
    this.name = name;
    this.#db = db;
  }

  async create(): Promise<void> {
    await this.#db.execute('REPLACE INTO tallies VALUES (?, 0)', [this.name]);
  }

  /** Returns the rest of the transaction. A deferred one takes the lock only then. */
  async begin(mode: TransactionMode): Promise<() => Promise<void>> {
    const tx = await this.#db.begin({ mode });
    const read = (): Promise<number> =>
      tx.queryValue<number>('SELECT n FROM tallies WHERE name = ?', [this.name]);
    this.#expect(await read());
    return async () => {
      if (mode === 'readonly') this.#expect(await read());
      else await tx.execute('UPDATE tallies SET n = n + 1 WHERE name = ?', [this.name]);
      await tx.commit();
      if (mode !== 'readonly') this.#count++;
    };
  }

  async check(db: Client): Promise<void> {
    this.#expect(await db.queryValue('SELECT n FROM tallies WHERE name = ?', [this.name]));
  }

  #expect(found: number): void {
    demand(found === this.#count, () => `${this.name} has ${found} after ${this.#count} commits`);
  }
}

/** Opens a transaction of each mode. Only one can hold the lock, so it is begun last. */
async function openEachMode(
  context: OutageContext,
  clients: ReadonlyMap<string, Client>,
): Promise<{ readonly tally: Tally; finish(): Promise<void> }[]> {
  const planned = [...clients].flatMap(([name, db]) =>
    MODES.filter((mode) => mode !== 'immediate').map((mode) => ({ mode, name, db })),
  );
  const [name, db] = context.random.pick([...clients]);
  const all = [...planned, { mode: 'immediate', name, db } as const].map(({ mode, name, db }) => ({
    mode,
    tally: new Tally(`the open ${mode} transaction of ${name}`, db),
  }));
  await Promise.all(all.map(({ tally }) => tally.create()));
  const opened = [];
  for (const { mode, tally } of all) opened.push({ tally, finish: await tally.begin(mode) });
  return opened;
}

function embeddedClients(context: OutageContext, machines: readonly Machine[]): [string, Client][] {
  return machines.map((machine) => [machine.name, embeddedAt(context, machine)]);
}

async function checkTallies(context: OutageContext, tallies: readonly Tally[]): Promise<void> {
  for (const tally of tallies) await tally.check(context.admin.database(TENANT));
  context.cluster.run.count('availability open transactions finished', tallies.length);
}

/** Transactions that are open on the other nodes must commit, whether they continue before or after the election. */
export function withSurvivors(inject: Inject): Inject {
  return async (context) => {
    const open = await openEachMode(context, new Map(embeddedClients(context, context.peers)));
    const outage = inject(context);
    await context.cluster.run.sleep(context.random.pick([0, 200, 2000]));
    await Promise.all([
      outage,
      ...open.map(({ tally, finish }) => inTime(context, tally.name, finish())),
    ]);
    await checkTallies(
      context,
      open.map(({ tally }) => tally),
    );
  };
}

/**
 * No transaction may fail: neither those that are open on any node or remote client, nor the short ones that begin
 * meanwhile, except in the target's own process.
 */
export function withoutFailures(inject: Inject): Inject {
  return async (context) => {
    const { cluster, random, target, peers } = context;
    const staying = new Map([
      ...embeddedClients(context, peers),
      ['a remote client', context.connect().database(TENANT)],
      ['a client of one node', context.connect({ followLeader: false }).database(TENANT)],
    ]);
    let isOver = false;

    async function repeat(tally: Tally): Promise<void> {
      while (!isOver) {
        const finish = await inTime(context, tally.name, tally.begin(random.pick(MODES)));
        await cluster.run.sleep(random.below(10));
        await inTime(context, tally.name, finish());
        await cluster.run.sleep(random.below(60));
      }
    }

    const short = [...staying].map(([name, db]) => new Tally(`a short transaction of ${name}`, db));
    await Promise.all(short.map((tally) => tally.create()));
    const all = new Map([...staying, ...embeddedClients(context, [target])]);
    const open = await openEachMode(context, all);
    const longestMs = random.pick([20, LONGEST_MS]);
    await Promise.all([
      inject(context).finally(() => (isOver = true)),
      ...short.map(repeat),
      ...open.map(async ({ tally, finish }) => {
        await cluster.run.sleep(random.below(longestMs));
        await inTime(context, tally.name, finish());
      }),
    ]);
    await checkTallies(context, [...short, ...open.map(({ tally }) => tally)]);
  };
}
