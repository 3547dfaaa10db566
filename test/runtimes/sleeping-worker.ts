/** An application's object whose embedded node stops after a second. It counts its constructions and alarms. */
import {
  durableObject,
  type ObjectContext,
  type ObjectNamespace,
  startNode,
  type WorkerNode,
} from '../../src/exports/worker.ts';

const SLEEP_MS = 1000;
/** Long enough for an idle node to stop. */
const IDLE_MS = 3000;
let constructions = 0;
let alarms = 0;

function idle(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, IDLE_MS));
}

/** When the running node started. It changes with each start. */
async function startOf({ client }: WorkerNode): Promise<unknown> {
  const metrics = await client.metrics();
  return metrics.find(({ name }) => name === 'quorlite_start_time_seconds')!.value;
}

/** Each runs in an object of its own, which it keeps in memory. */
const CASES: { readonly [name: string]: (node: WorkerNode) => Promise<unknown> } = {
  async restarts(node) {
    const { client } = node;
    const counter = client.counter('c');
    const heard: unknown[] = [];
    await client.execute('CREATE TABLE t (v)');
    node.onApplied(() => heard.push('removed'))();
    const before = await startOf(node);
    await idle();
    const removeLate = node.onApplied(() => heard.push('removed'));
    const written = new Promise((resolve) => node.onApplied(resolve, ['t']));
    removeLate();
    await Promise.all([1, 2, 3].map((v) => client.execute('INSERT INTO t VALUES (?)', [v])));
    await written;
    await counter.add(1);
    const rows = await client.queryColumn('SELECT v FROM t');
    return { restarted: before !== (await startOf(node)), rows, heard };
  },
  async stream(node) {
    const sql = 'SELECT value FROM generate_series(1, 1000)';
    let rows = 0;
    for await (const _ of node.client.stream(sql)) if (rows++ === 0) await idle();
    for await (const _ of node.client.stream(sql)) break;
    for await (const _ of node.client.export()) break;
    const before = await startOf(node);
    await idle();
    return { rows, restarted: before !== (await startOf(node)) };
  },
  async lock(node) {
    const lock = await node.client.lock('l', { ttlMs: 60_000 });
    const before = await startOf(node);
    await idle();
    const restarted = before !== (await startOf(node));
    await lock.release();
    return { restarted };
  },
  async firstCalls({ client }) {
    await client.execute('CREATE TABLE t (v)');
    await client.settings.set({ cacheEntries: 77 });
    await client.cache('c').set('k', 'old');
    await client.snapshot();
    await client.cache('c').set('k', 'new');
    await idle();
    const params = [0];
    await Promise.all(
      [1, 2, 3].map((v) => client.execute('INSERT INTO t VALUES (?)', params.fill(v))),
    );
    await client.settings.set({ cacheEntries: 78 });
    await idle();
    const [stale, session, cached, { cacheEntries }] = await Promise.all([
      client.queryColumn('SELECT v FROM t', [], { consistency: 'stale' }),
      client.queryColumn('SELECT v FROM t', [], { consistency: 'session' }),
      client.cache('c').get('k', { consistency: 'stale' }),
      client.settings.get(),
    ]);
    await idle();
    const echoed = await Promise.all(
      [1, 2].map((v) => client.queryValue('SELECT ?', params.fill(v))),
    );
    return { echoed, stale, session, cached, cacheEntries };
  },
  async transaction({ client }) {
    const tx = await client.begin();
    await tx.execute('CREATE TABLE t AS SELECT 1 AS v');
    await idle();
    await tx.commit();
    return { rows: await client.queryColumn('SELECT v FROM t') };
  },
  async shutdown(node) {
    await idle();
    await node.shutdown();
    const { status } = await node.fetch(new Request('http://localhost/v1/cluster'));
    return { status, code: await node.client.query('SELECT 1').catch(({ code }) => code) };
  },
};

export class QuorliteNode {
  readonly #ctx: ObjectContext;
  readonly #node: Promise<WorkerNode>;

  constructor(ctx: ObjectContext) {
    constructions++;
    this.#ctx = ctx;
    this.#node = startNode({
      storage: durableObject(ctx),
      sleepMs: SLEEP_MS,
      secretApi: 'none',
      limits: { transactionIdleMs: 30_000 },
      log: 'silent',
    });
  }

  async fetch(request: Request): Promise<Response> {
    const node = await this.#node;
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === '/case') return Response.json(await CASES[searchParams.get('name')!]!(node));
    if (pathname !== '/alarm') return node.fetch(request);
    await this.#ctx.storage.setAlarm(Date.now() + Number(searchParams.get('ms')));
    return new Response('set');
  }

  async alarm(): Promise<void> {
    const { client } = await this.#node;
    await client.execute('INSERT INTO alarms VALUES (?)', [constructions]);
    alarms++;
  }
}

const worker: { fetch(request: Request, env: { QUORLITE: ObjectNamespace }): unknown } = {
  fetch(request, { QUORLITE }) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === '/constructions') return Response.json(constructions);
    if (pathname === '/alarms') return Response.json(alarms);
    const id = QUORLITE.idFromName(searchParams.get('name') ?? 'own');
    return QUORLITE.get(id as never).fetch(request);
  },
};

export default worker;
