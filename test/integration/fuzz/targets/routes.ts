/**
 * Fuzz targets for the paths, queries and bodies of HTTP routes. The node has no socket and sends
 * no webhooks.
 */
import assert from 'node:assert/strict';
import { SQL_WORDS } from '../../../support/generated-sql.ts';
import { asJson, utf8 } from '../harness/mutate.ts';
import { REFUSED, type Target, type Trial } from '../harness/target.ts';
import { type Answered, ServedNode } from '../inputs/served-node.ts';

type Asked = readonly [method: string, target: string, body?: unknown];

const TARGET_WORDS = ['%', '%00', '%ff', '&limit=', '&timeoutMs=', '..'];
const ADMIN_WORDS = [
  '://',
  '[::1]',
  '@',
  ':0',
  '*',
  ' ago',
  'T00:00',
  'Z',
  'admin',
  'AGE-SECRET-KEY-1',
];
const IMPORT_WORDS = ['%', '%00', '%ff', '%22', 'sqlite_', '=INTEGER', 'utf-16', '&format=sqlite'];
const ENGINE_BYTES = 256 * 1024 * 1024;

const INSERT = 'INSERT INTO t (name) VALUES (?) RETURNING id';
const VALUES = [{ $int: '9007199254740993' }, { $blob: 'AQI=' }, { $real: '5' }, 'text', 1.5];

const USUAL: readonly Asked[] = [
  ['POST', '/v1/execute', { sql: INSERT, params: ['a'], format: 'objects', timeoutMs: 900 }],
  [
    'POST',
    '/v1/query',
    { sql: 'SELECT ?, ?, ?, ?, ?', params: VALUES, consistency: { maxLagMs: 5000 } },
  ],
  [
    'POST',
    '/v1/query',
    { sql: 'SELECT :a', params: { a: VALUES[0] }, consistency: 'session', minIndex: 1 },
  ],
  ['POST', '/v1/batch', { sql: "DELETE FROM t WHERE id > 9; SELECT 'a'", atomic: false }],
  [
    'POST',
    '/v1/txn',
    {
      statements: [
        { sql: INSERT, many: [[1], [2]], expect: { rowsAffected: 2 } },
        { sql: 'SELECT ?', params: [{ $ref: { statement: 0, column: 'id' } }] },
      ],
      guard: { index: 1, tables: [] },
    },
  ],
  [
    'POST',
    '/v1/txn',
    {
      statements: [
        { counter: 'c', add: 1, max: 9 },
        { cache: 'c', key: 'k', set: { a: [1] }, ttlMs: 50 },
        { topic: 't', notify: [1] },
      ],
    },
  ],
  ['POST', '/v1/migrate', { migrations: [{ id: 1, name: 'one', sql: 'SELECT 1' }] }],
  ['POST', '/v1/counters/visits', { add: 2, ttlMs: 5000, min: 0 }],
  ['POST', '/v1/locks/job', { ttlMs: 100, waitMs: 0, owner: 'me' }],
  ['POST', '/v1/topics/orders', { id: 7, items: [1.5, 'a'] }],
  ['PUT', '/v1/cache/users/a%2Fb?ttlMs=100', { id: 7 }],
  ['PATCH', '/v1/settings', { resultRows: 5000 }],
  ['GET', '/v1/counters?prefix=v&limit=5'],
  ['GET', '/v1/cache/users?prefix=a&after=a&limit=2'],
  ['GET', '/v1/log?limit=3'],
  ['GET', '/v1/log/search?contains=insert&limit=3&minIndex=1&values=true'],
  ['GET', '/v1/export?format=csv&table=t'],
];

const ADMIN: readonly Asked[] = [
  ['GET', '/v1/cluster?view=leader'],
  ['POST', '/v1/cluster/members', { id: 2, url: 'http://n2:4001', voter: false, timeoutMs: 20 }],
  ['POST', '/v1/cluster/members/1/promote', { timeoutMs: 20 }],
  ['POST', '/v1/cluster/members/7/demote', { dryRun: true, force: false, timeoutMs: 20 }],
  ['DELETE', '/v1/cluster/members/7?timeoutMs=20'],
  ['POST', '/v1/cluster/transfer', { to: 1, timeoutMs: 20 }],
  ['POST', '/v1/snapshot', {}],
  [
    'POST',
    '/v1/tokens',
    { name: 'app', rights: ['write'], tables: ['a*'], limits: { rows: 5 }, ttlMs: 1 },
  ],
  ['GET', '/v1/tokens?prefix=a&after=a&limit=5'],
  ['DELETE', '/v1/tokens/app'],
  [
    'PUT',
    '/v1/webhooks/orders',
    { url: 'https://receiver.invalid/in', secret: 's'.repeat(32), tables: ['t'], after: 0 },
  ],
  ['GET', '/v1/webhooks?timeoutMs=900'],
  ['DELETE', '/v1/webhooks/orders'],
];

/** Sends a request, with its body or its target mutated. */
function send(
  node: ServedNode,
  trial: Trial,
  [method, valid, body]: Asked,
  words: readonly string[],
): Promise<Answered> {
  const bytes = body === undefined ? undefined : utf8(JSON.stringify(body));
  if (bytes && trial.random.chance(0.9))
    return node.ask(method, valid, trial.input(bytes, asJson(words)));
  return node.ask(method, `/v1/${trial.text(valid.slice(4), TARGET_WORDS)}`, bytes);
}

/** Every request must yield a result or an error response with a code. */
function verdictOf({ status, text }: Answered): typeof REFUSED | null {
  if (status < 300) return null;
  assert.notEqual(status, 500, text);
  const { code } = JSON.parse(text);
  assert.equal(typeof code, 'string');
  return code === 'BAD_REQUEST' ? REFUSED : null;
}

/** Sends a request that must succeed, and returns the parsed response. */
async function demand(node: ServedNode, ...[method, target, body]: Asked) {
  const bytes = body === undefined ? undefined : utf8(JSON.stringify(body));
  const { status, text } = await node.ask(method, target, bytes);
  assert(status < 300, text);
  return JSON.parse(text);
}

const usual: Target = {
  name: 'http/routes',
  trials: 1000,
  refusals: [],
  open(random) {
    const node = new ServedNode(random);
    return async (trial) => verdictOf(await send(node, trial, trial.random.pick(USUAL), SQL_WORDS));
  },
};

/**
 * Members, tokens and webhooks. After any accepted request the node still leads and can list them.
 */
const admin: Target = {
  name: 'http/admin',
  trials: 600,
  refusals: [],
  async open(random) {
    const node = new ServedNode(random);
    await demand(node, 'PATCH', '/v1/settings', { changeMs: 60_000 });
    return async (trial) => {
      const answered = await send(node, trial, trial.random.pick(ADMIN), ADMIN_WORDS);
      if (answered.status < 300) {
        for (const list of ['tokens', 'webhooks']) await demand(node, 'GET', `/v1/${list}`);
      }
      assert.equal(node.cluster.status(1).role, 'leader');
      return verdictOf(answered);
    };
  },
};

const backups: Target = {
  name: 'http/backups',
  trials: 200,
  refusals: [],
  memoryBytes: ENGINE_BYTES,
  async open(random) {
    const node = new ServedNode(random, undefined, true);
    const { name, cluster, to } = await demand(node, 'POST', '/v1/backups');
    const requests: readonly Asked[] = [
      ['GET', '/v1/backups?timeoutMs=9000'],
      ['GET', `/v1/backups/${name}`],
      ['POST', '/v1/backups/verify', { index: to.index, cluster }],
      ['POST', '/v1/restore', { at: to.time, dryRun: true }],
      ['POST', '/v1/restore', { at: '1ms ago', dryRun: true }],
      ['POST', '/v1/backups/search', { contains: 'insert', limit: 3, cluster }],
      ['POST', '/v1/backups/delete', { beforeIndex: to.index, dryRun: true }],
    ];
    return async (trial) =>
      verdictOf(await send(node, trial, trial.random.pick(requests), ADMIN_WORDS));
  },
};

const CSV = 'id;"na;me";price\n1;a;1,5\n2;-;2\n';
const DUMP = "CREATE TABLE a (x); INSERT INTO a VALUES ('b'); CREATE INDEX i ON a (x);";
const FILES = [
  [CSV, 'name=a.csv&existing=replace&delimiter=%3B&decimal=%2C&null=-&types=id%3DTEXT'],
  [CSV, 'format=csv&table=a&existing=replace&header=false&skipLines=1&encoding=utf-8&quotes'],
  [DUMP, 'format=sql&existing=replace&only=a&skip=i&allowDangling=true&restart'],
  [DUMP, 'name=a.sql&existing=replace&dryRun'],
] as const;

/** An import that reports `not-applied` has left the schema unchanged. */
const imports: Target = {
  name: 'http/import',
  trials: 300,
  refusals: [],
  memoryBytes: ENGINE_BYTES,
  open(random) {
    const node = new ServedNode(random);
    const schema = (): unknown => node.cluster.rows(1, 'SELECT name, sql FROM sqlite_schema');
    return async (trial) => {
      const [file, query] = trial.random.pick(FILES);
      const inFile = trial.random.chance(0.3);
      const target = `/v1/import?${inFile ? query : trial.text(query, IMPORT_WORDS)}`;
      const body = utf8(inFile ? trial.text(file, SQL_WORDS) : file);
      // A CSV file replaces only the rows, so the table must be missing or have the file's columns.
      await demand(node, 'POST', '/v1/execute', { sql: 'DROP TABLE IF EXISTS a' });
      if (trial.random.chance(0.3))
        await node.ask('POST', `/v1/import?${query}`, utf8(file), 'application/octet-stream');
      const before = schema();
      const answered = await node.ask('POST', target, body, 'application/octet-stream');
      if (JSON.parse(answered.text).outcome === 'not-applied') assert.deepEqual(schema(), before);
      return verdictOf(answered);
    };
  },
};

/** One request of a transaction is mutated. Its rollback leaves no row, and no lock that keeps the next one waiting. */
const transactions: Target = {
  name: 'http/transactions',
  trials: 400,
  refusals: [],
  open(random) {
    const node = new ServedNode(random);
    const count = (): unknown => node.cluster.rows(1, 'SELECT count(*) FROM t');
    return async (trial) => {
      const begin: Asked = ['POST', '/v1/transactions', { mode: 'immediate', timeoutMs: 900 }];
      if (trial.random.chance(0.15)) {
        const begun = await send(node, trial, begin, ['readonly']);
        const { id } = JSON.parse(begun.text);
        if (id) await demand(node, 'DELETE', `/v1/transactions/${id}`);
        return verdictOf(begun);
      }
      const before = count();
      const path = `/v1/transactions/${(await demand(node, ...begin)).id}`;
      await demand(node, 'POST', `${path}/execute`, { sql: INSERT, params: [1], sequence: 1 });
      const asked = trial.random.pick<Asked>([
        ['POST', `${path}/execute`, { sql: INSERT, params: [VALUES[0]], sequence: 2 }],
        ['POST', `${path}/execute`, { sql: 'SELECT :a', params: { a: 1 }, format: 'objects' }],
        ['POST', `${path}/batch`, { sql: 'SAVEPOINT a; UPDATE t SET name = 2; ROLLBACK TO a' }],
        ['POST', `${path}/commit`, { timeoutMs: 900 }],
        ['DELETE', `${path}?timeoutMs=900`],
      ]);
      const answered = await send(node, trial, asked, SQL_WORDS);
      await node.ask('DELETE', path);
      const { outcome = 'applied' } = JSON.parse(answered.text);
      if (!asked[1].endsWith('commit') || outcome === 'not-applied')
        assert.deepEqual(count(), before);
      return verdictOf(answered);
    };
  },
};

export const ROUTES: readonly Target[] = [usual, admin, backups, imports, transactions];
