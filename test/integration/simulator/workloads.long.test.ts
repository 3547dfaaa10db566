/**
 * Tests that each workload makes progress on a fault-free cluster, and that its oracle detects a
 * client that violates a guarantee.
 */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { Cache } from '../../../src/client/modules/cache/client.ts';
import type { WebhookTarget } from '../../../src/client/modules/webhooks.ts';
import type { SimulatedDevice, Workload } from '../../../src/tools/simulator/contract.ts';
import type { RunResult } from '../../../src/tools/simulator/result.ts';
import { simulate } from '../../../src/tools/simulator/simulate.ts';
import { cache } from '../../../src/tools/simulator/workloads/cache.ts';
import { eviction } from '../../../src/tools/simulator/workloads/eviction.ts';
import { WORKLOADS } from '../../../src/tools/simulator/workloads/registry.ts';
import { retention } from '../../../src/tools/simulator/workloads/retention.ts';
import { topics } from '../../../src/tools/simulator/workloads/topics.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import type { Statement } from '../../../src/wire/operation.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';

const engine = loadSqliteEngine();
const SLOW = { timeout: 900_000 };
const CALM = {
  voters: 3,
  learners: 0,
  upgrade: false,
  backups: false,
  limits: {},
  threads: 'all',
  // Only remote clients can be made faulty.
  embedded: 0,
} as const;
/** Virtual durations of the load. A short run stops at the first that reaches what a test is about. */
const DURATIONS_MS = ciOrCampaign([1000, 3000, 8000], [8000]);
/** Workloads with events that only the longest run reaches. */
const RARE_EVENTS = ['counters', 'devices', 'long-writes'];
/** They also depend on chance, so further seeds run until all have occurred. */
const SEEDS = [2, 3, 4];
/** Workloads that share a name in the simulator's list are tested separately here. */
const APART = [cache, eviction, retention, topics];
const ALL = [...WORKLOADS.filter(({ name }) => !APART.some((one) => one.name === name)), ...APART];
const NAMES = ALL.map(({ name }) => name).sort();

/** The counters that a run of each workload must increment. */
const ACHIEVED: { readonly [workload: string]: readonly string[] } = {
  bank: ['transfers', 'audits', 'failed'],
  cache: ['gets', 'swaps', 'takes'],
  consistency: ['writes', 'linearizable', 'session', 'maxLagMs', 'stale'],
  counters: ['gets', 'adds', 'sets', 'deletes', 'numbers', 'limiters', 'failed'],
  databases: [
    'creates',
    'forks',
    'deletes',
    'resizes',
    'writes',
    'numbered',
    'transactions',
    'long',
    'reads',
    'expiring',
  ],
  devices: ['writes', 'reads', 'results', 'rejections', 'reloads', 'copies', 'discards'],
  eviction: ['sets', 'gets', 'full looks'],
  feed: ['writes', 'transactions', 'readings', 'heard', 'posts', 'failed'],
  concurrent: ['increments', 'shifts', 'bookings', 'plain', 'reruns'],
  guards: ['commits', 'conflicts', 'in steps', 'txns'],
  ids: ['ids', 'ids in steps', 'deletions'],
  interactive: [
    'deferred',
    'immediate',
    'readonly',
    'concurrent',
    'pipelined',
    'savepoints',
    'txns',
    'failed',
  ],
  'list-append': ['txns', 'reads', 'failed'],
  live: ['writes', 'results'],
  locks: ['locks', 'leads', 'writes', 'fenced off'],
  'long-writes': [
    'long',
    'short',
    'batches',
    'numbered',
    'transactions',
    'keyed',
    'metered',
    'cancelled',
    'over budget',
  ],
  migrations: ['writes', 'looks', 'deployments', 'applied', 'failed'],
  'random-sql': ['batches', 'transactions', 'statements', 'failed'],
  register: ['reads', 'writes', 'swaps'],
  retention: ['published', 'heard', 'gaps'],
  retries: ['in sessions', 'posted', 'keyed', 'failed'],
  serial: ['concurrent', 'deferred', 'immediate', 'plain', 'snapshots', 'failed'],
  sets: ['adds', 'removals', 'reads'],
  'short-keys': ['writes', 'fallbacks'],
  tokens: ['made', 'revoked', 'writes', 'linearizable reads', 'refused', 'forbidden'],
  topics: ['published', 'heard', 'rows found', 'handled'],
  volatile: ['gets', 'swaps', 'takes', 'ballast', 'runs without a loss'],
};

/** Client methods that violate a guarantee. */
type Lie = (db: Client) => object;
type Call = (...given: never[]) => Promise<unknown>;

/** Runs a workload with clients modified by `lie`. */
function run(name: string, faultsMs: number, lie: Lie = () => ({}), seed = 2): Promise<RunResult> {
  const honest = ALL.find((workload) => workload.name === name)!;
  const workload: Workload = {
    ...honest,
    create: (context) =>
      honest.create({
        ...context,
        get running() {
          return context.running;
        },
        connect(options) {
          const db = context.connect(options);
          return { ...db, ...lie(db) };
        },
        addDevice: () => lyingDevice(context.addDevice!(), lie),
      }),
  };
  const swarm = { ...CALM, faultsMs };
  return simulate(seed, { engine, kind: 'node', workloads: [workload], faults: [], swarm });
}

function lyingDevice(device: SimulatedDevice, lie: Lie): SimulatedDevice {
  return {
    async start() {
      const node = await device.start();
      return { ...node, client: { ...node.client, ...lie(node.client) } };
    },
    checkpoint: () => device.checkpoint(),
    setLink: (link) => device.setLink(link),
    jumpClock: (ms) => device.jumpClock(ms),
    copy: () => lyingDevice(device.copy(), lie),
  };
}

/** Every fifth call goes wrong. */
function atTimes(call: Call, wrong: Call): Call {
  let calls = 0;
  return (...given) => (++calls % 5 === 0 ? wrong : call)(...given);
}

function twice(call: Call): Call {
  return atTimes(call, (...given) => call(...given).then(() => call(...given)));
}

function denied(call: Call): Call {
  return atTimes(call, async (...given) => {
    await call(...given);
    throw new QuorliteError('NO_QUORUM', 'a lie', { outcome: 'not-applied' });
  });
}

/** Returns the previous result of the same call. */
function remembered(call: Call): Call {
  const answers = new Map<string, unknown>();
  return async (...given) => {
    const [question, answer] = [JSON.stringify(given), await call(...given)];
    const before = answers.get(question) ?? answer;
    answers.set(question, answer);
    return before;
  };
}

async function* withoutFifth<T>(events: AsyncIterable<T>): AsyncGenerator<T> {
  let count = 0;
  for await (const event of events) if (++count !== 5) yield event;
}

function withGap(db: Client): object {
  return { listen: (topic: string, options: object) => withoutFifth(db.listen(topic, options)) };
}

function ofCaches(lie: (cache: Cache) => object): Lie {
  return (db) => ({
    cache: (...given: Parameters<Client['cache']>) => {
      const cache = db.cache(...given);
      return { ...cache, ...lie(cache) };
    },
  });
}

const shortLives = ofCaches(
  (cache): Partial<Cache> => ({
    swap: (key, value, options) =>
      cache.swap(key, value, { ...options, ttlMs: options?.ttlMs && 1 }),
  }),
);

const endlessLives = ofCaches(
  (cache): Partial<Cache> => ({
    swap: (key, value, options) => cache.swap(key, value, { onlyIf: options?.onlyIf }),
  }),
);

const withoutFirstKey = ofCaches(
  (cache): Partial<Cache> => ({
    keys: async () => (await cache.keys()).slice(1),
  }),
);

/** A transaction's methods, each of which commits at once. */
function autocommit(db: Client): object {
  const first = async (sql: string, params?: number[]) =>
    Object.values((await db.run(sql, params)).rows[0]!)[0];
  return { ...db, queryValue: first };
}

function withoutRollbackTo(db: Client): Partial<Client> {
  return {
    begin: async (options) => Object.assign(await db.begin(options), { async rollbackTo() {} }),
  };
}

function withoutOptions(db: Client): object {
  return { txn: (statements: Statement[]) => db.txn(statements) };
}

function withoutFirstPart(db: Client, isMeant: (first: object) => boolean): object {
  return { txn: (parts: Statement[]) => db.txn(isMeant(parts[0]!) ? parts.slice(1) : parts) };
}

function morePermits(db: Client): Partial<Client> {
  return { lock: (key, options) => db.lock(key, { ...options, permits: 3 }) };
}

function aheadOfItsRows(db: Client): object {
  return {
    live(...given: Parameters<Client['live']>) {
      const query = db.live(...given);
      const next = query.next.bind(query);
      query.next = async () => {
        const result = await next();
        if (result.done) return result;
        const { index, columns, added, changed, removed } = result.value;
        const properties = { index: index + 1, columns, added, changed, removed };
        return { value: Object.assign([...result.value], properties) };
      };
      return query;
    },
  };
}

function neverAtomic(db: Client): object {
  return {
    async batch(sql: string, options?: { atomic?: boolean }) {
      const result = await db.batch(sql, { atomic: false, format: 'arrays' });
      for (const one of result.results) if (options?.atomic && 'error' in one) throw one.error;
      return result;
    },
  };
}

const LIES: readonly [workload: string, what: string, Lie, found: RegExp][] = [
  ['bank', 'a torn transaction', (db) => withoutFirstPart(db, () => true), /against the journal/],
  ['cache', 'lives that end early', shortLives, /not linearizable/],
  ['cache', 'lives that never end', endlessLives, /the expiry of a TTL/],
  [
    'concurrent',
    'no isolation',
    (db) => ({ transaction: (body: (tx: object) => unknown) => body(autocommit(db)) }),
    /lost update|write skew|phantom/,
  ],
  ['consistency', 'old answers', (db) => ({ queryRaw: remembered(db.queryRaw) }), /misses/],
  ['counters', 'a denied write', (db) => ({ txn: denied(db.txn) }), /reported as not-applied/],
  [
    'counters',
    'another counter',
    (db) => ({ counter: (name: string) => ({ ...db.counter(name), get: db.counter('none').get }) }),
    /not linearizable/,
  ],
  [
    'databases',
    'a write that goes to main',
    (db) => ({ database: (name: string) => ({ ...db.database(name), execute: db.execute }) }),
    /another database|is lost|did not exist|starts with/,
  ],
  [
    'databases',
    'an empty fork',
    (db) => ({
      databases: { ...db.databases, fork: (_: string, to: string) => db.databases.create(to) },
    }),
    /the fork \S+ differs/,
  ],
  ['devices', 'a doubled write', (db) => ({ execute: twice(db.execute) }), /twice/],
  ['devices', 'old answers', (db) => ({ query: remembered(db.query) }), /misses/],
  ['eviction', 'a key that goes out of turn', withoutFirstKey, /was evicted/],
  [
    'feed',
    'a webhook that begins too late',
    (db) => ({
      webhooks: {
        set: (name: string, target: WebhookTarget) =>
          db.webhooks.set(name, { ...target, after: Number(target.after) + 20 }),
      },
    }),
    /the webhook got event/,
  ],
  [
    'feed',
    'a gap',
    (db) => ({ changes: (options: object) => withoutFifth(db.changes(options)) }),
    /event|replay/,
  ],
  ['guards', 'no guard', withoutOptions, /cycle/],
  ['ids', 'a doubled write', (db) => ({ txn: twice(db.txn) }), /took effect twice/],
  ['interactive', 'a savepoint that undoes nothing', withoutRollbackTo, /list \d/],
  ['list-append', 'old answers', (db) => ({ queryRaw: remembered(db.queryRaw) }), /cycle/],
  ['live', 'a wrong index', aheadOfItsRows, /at index/],
  ['locks', 'no fence', withoutOptions, /wrote after/],
  ['locks', 'too many permits', morePermits, /too many holders/],
  ['long-writes', 'a doubled write', (db) => ({ execute: twice(db.execute) }), /twice|not-applied/],
  [
    'migrations',
    'an old answer',
    (db) => ({ migrate: remembered(db.migrate) }),
    /second time|asked for/,
  ],
  ['random-sql', 'half a batch', neverAtomic, /reported as not-applied/],
  [
    'register',
    'old answers',
    (db) => ({ queryValue: remembered(db.queryValue) }),
    /not linearizable/,
  ],
  ['retention', 'a silent gap', withGap, /the event after/],
  ['retries', 'a doubled write', (db) => ({ execute: twice(db.execute) }), /twice|not-applied/],
  [
    'serial',
    'a wrong row id',
    (db) => ({
      txn: async (list: Statement[]) =>
        (await db.txn(list, { format: 'arrays' })).map((result) => ({
          ...result,
          lastInsertRowid: 1,
        })),
    }),
    /not serializable/,
  ],
  ['sets', 'old answers', (db) => ({ queryColumn: remembered(db.queryColumn) }), /element \d+ was/],
  [
    'short-keys',
    'a doubled row',
    (db) => ({ queryColumn: (sql: string) => db.queryColumn(`${sql} UNION ALL ${sql}`) }),
    /twice/,
  ],
  [
    'tokens',
    'a revocation that does nothing',
    (db) => ({ tokens: { ...db.tokens, revoke: async () => true } }),
    /revoked at/,
  ],
  ['topics', 'a gap', withGap, /event number|lost/],
  [
    'topics',
    'a row without its event',
    (db) => withoutFirstPart(db, (first) => 'notify' in first),
    /is lost/,
  ],
  ['volatile', 'lives that end early', shortLives, /not linearizable/],
];

describe('without faults', () => {
  test.each(NAMES)('%s makes progress', SLOW, async (name) => {
    let missing = ACHIEVED[name]!;
    const runs = RARE_EVENTS.includes(name)
      ? SEEDS.map((seed) => ({ seed, ms: DURATIONS_MS.at(-1)! }))
      : DURATIONS_MS.map((ms) => ({ seed: SEEDS[0], ms }));
    for (const { seed, ms } of runs) {
      const { failure, counts } = await run(name, ms, undefined, seed);
      expect(failure).toBeNull();
      missing = missing.filter((what) => !counts[`${name} ${what}`]);
      if (missing.length === 0) break;
    }
    expect(missing).toEqual([]);
  });
});

describe('with a faulty client', () => {
  test('every workload has a test case', () => {
    expect([...new Set(LIES.map(([name]) => name))].sort()).toEqual(NAMES);
  });

  for (const [name, what, lie, found] of LIES) {
    test(`${name} detects ${what}`, SLOW, async () => {
      let failure: RunResult['failure'] = null;
      for (const ms of DURATIONS_MS) {
        ({ failure } = await run(name, ms, lie));
        if (failure !== null && found.test(failure.message)) break;
      }
      expect(failure).toMatchObject({ kind: 'safety', message: expect.stringMatching(found) });
    });
  }
});
