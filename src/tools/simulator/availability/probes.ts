/** The probes of an availability run, for the clients that use the client protocol. */
import type { Client } from '../../../client/contract.ts';
import { createEmbeddedClient } from '../../../client/embedded.ts';
import type { QuorliteError } from '../../../util/error.ts';
import type { Machine } from '../cluster/machine.ts';
import { demand, TENANT } from '../contract.ts';
import type { Probe, ProbeContext, Step } from './contract.ts';

const TICK = 'SELECT n FROM tick';
const DISTANT_RTT_MS = 200;
const POLL_MS = 100;

/** Pipelined writes, which must keep their order, and a `session` read that must see them. */
function writeAndRead(db: Client, { write, readOwnWrites }: ProbeContext): Step {
  const insert = (): Promise<unknown> => write((sql, params) => db.execute(sql, params));
  return async () => {
    await Promise.all([insert(), insert()]);
    await readOwnWrites((sql, params) => db.queryValue(sql, params, { consistency: 'session' }));
  };
}

/** A linearizable read, which must see every acknowledged tick. */
export function readTicks(db: Pick<Client, 'queryValue'>, { tick }: ProbeContext): Step {
  return async () => {
    const { acknowledged } = tick;
    const read = await db.queryValue<number>(TICK);
    demand(read >= acknowledged, () => `a read returned tick ${read} after ${acknowledged}`);
  };
}

/** Waits for a new tick, and for all that had started before. `next` returns the tick after `seen`. */
function followTicks({ tick }: ProbeContext, next: (seen: number) => Promise<number>): Step {
  let seen = 0;
  return async () => {
    const wanted = Math.max(seen + 1, tick.started);
    while (seen < wanted) {
      const current = await next(seen);
      demand(current >= seen, () => `tick ${current} arrived after tick ${seen}`);
      seen = current;
    }
  };
}

async function observerClient({ observe, process: host }: ProbeContext): Promise<Client> {
  return createEmbeddedClient(await observe(), { platform: host.platform });
}

/** In a rolling restart, the application stops with its node. */
async function transactAt(machine: Machine, db: Client | undefined): Promise<void> {
  const { node } = machine;
  await db
    ?.transaction((tx) => tx.execute('UPDATE counter SET n = n + 1'), { mode: 'immediate' })
    .catch((error) => {
      if (machine.node === node && !node?.inside.shuttingDown) throw error;
    });
}

export const PROBES: readonly Probe[] = [
  { name: 'writer', open: (context) => writeAndRead(context.connect(), context) },
  {
    name: 'writer-at-first-node',
    open: (context) => writeAndRead(context.connect({ followLeader: false }), context),
  },
  { name: 'reader', open: (context) => readTicks(context.connect(), context) },
  {
    name: 'transaction',
    open({ connect }) {
      // In its own database, so that its write lock delays no other probe.
      const db = connect().database(TENANT);
      return () =>
        db
          .transaction((tx) => tx.execute('UPDATE counter SET n = n + 1'), { mode: 'immediate' })
          .catch((error: QuorliteError) => {
            // An open transaction ends with its leader.
            if (error.code !== 'TRANSACTION_ENDED') throw error;
          });
    },
  },
  {
    name: 'embedded-transaction',
    open({ cluster, peers }) {
      const clients = peers.map((peer) => cluster.embedded.at(peer, { database: TENANT }));
      return () => Promise.all(peers.map((peer, at) => transactAt(peer, clients[at]!())));
    },
  },
  {
    name: 'lock',
    open({ connect, process: host }) {
      const db = connect();
      return async () => (await db.lock(host.name)).release();
    },
  },
  {
    name: 'distant-lock-holder',
    async open({ cluster, connect, process: host }) {
      const { network } = cluster.run.world;
      const path = { latencyMs: [DISTANT_RTT_MS / 2, DISTANT_RTT_MS / 2] } as const;
      for (const { name } of cluster.machines) {
        network.setPath(host.name, name, path);
        network.setPath(name, host.name, path);
      }
      const { signal } = await connect().lock(host.name);
      return async () => signal.throwIfAborted();
    },
  },
  {
    name: 'new-client',
    open:
      ({ connect, write }) =>
      async () => {
        const db = connect();
        await write((sql, params) => db.execute(sql, params));
        void db.close();
      },
  },
  {
    name: 'subscriber',
    subscribes: true,
    open(context) {
      const events = context.connect().listen<number>('tick');
      return followTicks(context, async (seen) => {
        const { value } = (await events.next()).value;
        demand(seen === 0 || value === seen + 1, () => `event ${value} followed event ${seen}`);
        return value;
      });
    },
  },
  {
    name: 'live-query',
    subscribes: true,
    open(context) {
      const results = context.connect().live<{ n: number }>(TICK)[Symbol.asyncIterator]();
      return followTicks(context, async () => (await results.next()).value![0]!.n);
    },
  },
  {
    name: 'observer-writer',
    open: async (context) => writeAndRead(await observerClient(context), context),
  },
  {
    name: 'observer-data',
    subscribes: true,
    async open(context) {
      const db = await observerClient(context);
      return followTicks(context, async () => {
        await context.cluster.run.sleep(POLL_MS);
        return db.queryValue<number>(TICK, [], { consistency: 'stale' });
      });
    },
  },
  {
    // Like a drop-in driver, it writes through a client, and then blocks until its observer has the write.
    name: 'driver',
    async open({ connect, observe, write, readOwnWrites, process: host }) {
      const db = connect();
      const observer = await observe();
      const local = createEmbeddedClient(observer, { platform: host.platform });
      return async () => {
        const { index } = await write((sql, params) => db.execute(sql, params));
        await new Promise<void>((resolve, reject) =>
          observer.whenFresh(
            { consistency: 'session', minIndex: index, timeoutMs: 10_000, waitForLongWrites: true },
            (error) => (error ? reject(error) : resolve()),
          ),
        );
        await readOwnWrites((sql, params) =>
          local.queryValue(sql, params, { consistency: 'stale' }),
        );
      };
    },
  },
];
