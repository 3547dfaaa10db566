/**
 * A workload for the simulator in which abandoned sessions evict those of connected clients. It lowers the cluster's
 * `sessions` and `sessionMs`, so it runs alone.
 * Oracle: each write takes effect at most once, and never if it was `not-applied`. Without faults, no write of a visitor
 * or of an evicted client fails, and they stay in order.
 */
import type { Client } from '../../../src/client/contract.ts';
import type { ClientRuntime } from '../../../src/client/remote/runtime.ts';
import { connect } from '../../../src/runtime/connect.ts';
import {
  demand,
  type SimulatedClientOptions,
  type Workload,
  type WorkloadContext,
  type WorkloadRun,
} from '../../../src/tools/simulator/contract.ts';
import {
  attempt,
  columnOf,
  eventually,
} from '../../../src/tools/simulator/workloads/kit/attempt.ts';
import { demandEqual, Ledger } from '../../../src/tools/simulator/workloads/kit/oracles.ts';

const SETTINGS = { sessions: 16, sessionMs: 60_000 };
const INSERT = 'INSERT INTO visits VALUES (?)';
const SETTLE_MS = 300;

/** `connectWith` may be the `connect` of an earlier release. */
export function sessionWorkload(connectWith: typeof connect = connect): Workload {
  return {
    name: 'sessions',
    create: (context) => create(context, connectWith),
  };
}

/** One connection of a client, whose messages the workload can delay or lose. */
interface Wire {
  /** While set, it collects the requests instead of sending them. */
  held: (() => void)[] | null;
  isDeaf: boolean;
  /** Reports a lost connection to the client, but not to the node. */
  cut(): void;
}

function tapped(runtime: ClientRuntime, wires: Wire[]): ClientRuntime {
  const dial: ClientRuntime['dial'] = (url, events) => {
    let isCut = false;
    function cut(): void {
      if (isCut) return;
      isCut = true;
      events.closed('reset');
    }
    const wire: Wire = { held: null, isDeaf: false, cut };
    wires.push(wire);
    const link = runtime.dial(url, {
      opened() {
        if (!isCut) events.opened();
      },
      message(bytes) {
        if (!isCut && !wire.isDeaf) events.message(bytes);
      },
      closed: cut,
    });
    const send = (run: () => void) => (wire.held ? void wire.held.push(run) : run());
    return {
      bufferedBytes: 0,
      send: (bytes) => send(() => link.send(bytes)),
      close() {
        if (!isCut) send(() => link.close());
        isCut = true;
      },
    };
  };
  return { ...runtime, dial };
}

/** Reaches only the first node that it dials, so the client cannot fail over. */
function confined(runtime: ClientRuntime): ClientRuntime {
  let first: string | undefined;
  return { ...runtime, dial: (url, events) => runtime.dial((first ??= url), events) };
}

function create(context: WorkloadContext, connectWith: typeof connect): WorkloadRun {
  const { random, conditions } = context;
  const ledger = new Ledger();
  const pipelined = new Set<number>();

  function client(
    options: SimulatedClientOptions = {},
    wires: Wire[] = [],
    isConfined = false,
  ): Client {
    return context.connect({
      timeoutMs: 5000,
      followLeader: false,
      ...options,
      connectWith: (urls, given) =>
        connectWith(urls, {
          ...given,
          runtime: tapped(isConfined ? confined(given!.runtime!) : given!.runtime!, wires),
        }),
    });
  }

  async function write(what: string, db: Client, id: number = ledger.next()): Promise<boolean> {
    const result = await attempt(context, db.execute(INSERT, [id]), [
      'RESULT_NOT_KEPT',
      'SESSION_EXPIRED',
    ]);
    ledger.note(id, result);
    context.count(`${what} ${result.ending === 'ok' ? 'ok' : result.error.code}`);
    return result.ending === 'ok';
  }

  async function mustWrite(what: string, db: Client, id?: number): Promise<void> {
    demand(
      (await write(what, db, id)) || !conditions.faultFree,
      `a ${what} write failed without a fault`,
    );
  }

  /** Replaces all sessions with abandoned ones. */
  async function flood(): Promise<void> {
    for (let wave = 0; wave < 5; wave++)
      await Promise.all(Array.from({ length: 4 }, () => mustWrite('visiting', client())));
  }

  async function resume(): Promise<void> {
    const db = client();
    await mustWrite('first', db);
    await flood();
    const ids = Array.from({ length: 8 }, () => ledger.next());
    for (const id of ids) pipelined.add(id);
    await Promise.all(ids.map((id) => mustWrite('resuming', db, id)));
  }

  /** The first attempt to open a session arrives after its eviction, and before the retry of an applied write. */
  async function retryAfterDelayedOpening(): Promise<void> {
    const wires: Wire[] = [];
    const db = client({ timeoutMs: 20_000 }, wires);
    await attempt(context, db.query('SELECT 1'));
    const delayed: (() => void)[] = [];
    const slow = wires.at(-1)!;
    slow.held = delayed;
    const first = write('first', db);
    await context.sleep(10);
    slow.cut();
    await first;
    const deaf = wires.at(-1)!;
    deaf.isDeaf = true;
    const retried = write('retried', db);
    await context.sleep(SETTLE_MS);
    await flood();
    for (const send of delayed) send();
    await context.sleep(SETTLE_MS);
    deaf.cut();
    await retried;
  }

  /** A node misses the outcome of a write and hands it back. Its client resends it when even the tombstone of its session is gone. */
  async function resendLate(): Promise<void> {
    const admin = context.connect();
    const { leader } = await eventually(context, 'a status', () => admin.status());
    const node = random.pick(context.nodes.filter((id) => id !== leader));
    const db = client({ nodes: [node], timeoutMs: 90_000 }, [], true);
    await write('first', db);
    const resent = write('resent', db);
    await context.strand!(node, SETTLE_MS, SETTINGS.sessionMs + 5000);
    await resent;
  }

  return {
    async setup() {
      const db = context.connect();
      await db.settings.set(SETTINGS);
      await db.execute('CREATE TABLE visits (write)');
    },
    actors: [
      async () => {
        for (let round = 0; context.running || round < 2; round++) {
          await (round % 2 === 0 ? retryAfterDelayedOpening() : resume());
          await context.sleep(random.below(2000));
        }
      },
    ],
    async check() {
      await resendLate();
      const found = await columnOf(context, 'SELECT write FROM visits ORDER BY rowid');
      ledger.check(found);
      if (!conditions.faultFree) return;
      const order = found.filter((id) => pipelined.has(id));
      demandEqual('the order of writes after an eviction', order, [...pipelined]);
    },
  };
}
