/**
 * No call of a client ignores an option. The calls are read from real clients, so a new one fails here until it is in
 * `CALLS`, where it must refuse unknown options, and either honour or refuse `lock`.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { CommitOperation } from '../../../src/client/interactive/contract.ts';
import type { Lock } from '../../../src/client/modules/locks/client.ts';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { migrate } from '../../../src/exports/d1.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import * as Since from '../../../src/wire/since.ts';
import { MODES } from '../../../src/wire/transaction-steps.ts';

type Callable = (...args: unknown[]) => unknown;

/** A call with its arguments before the options. Only a `fenced` one takes `lock`, and all writes of data must be. */
interface Call {
  readonly kind: 'fenced' | 'read' | 'administration' | 'coordination' | 'exempt';
  readonly args: readonly unknown[];
}

const fenced = (...args: unknown[]): Call => ({ kind: 'fenced', args });
const read = (...args: unknown[]): Call => ({ kind: 'read', args });
const administration = (...args: unknown[]): Call => ({ kind: 'administration', args });
const coordination = (...args: unknown[]): Call => ({ kind: 'coordination', args });
/** A write of data that cannot check a lock in its log entry, and so refuses it. */
const exempt = (...args: unknown[]): Call => ({ kind: 'exempt', args });

const INSERT = 'INSERT INTO t VALUES (NULL)';
const SELECT = ['SELECT 1', []];
const HOOK = { url: 'https://example.com/hook', secret: 'a secret of enough length' };

/** Null for a function without options. */
const CALLS: { readonly [path: string]: Call | null } = {
  execute: fenced(INSERT, []),
  run: fenced(INSERT, []),
  txn: fenced([{ sql: INSERT }]),
  batch: fenced(INSERT),
  begin: fenced(),
  transaction: fenced(async (tx: Pick<Client, 'execute'>) => void (await tx.execute(INSERT))),
  migrate: fenced([{ id: 1, name: 'row', sql: INSERT }]),
  'sequences.enable': fenced('t'),
  'sequences.disable': fenced('t'),
  'counter().add': fenced(1),
  'counter().set': fenced(7),
  'counter().delete': fenced(),
  'cache().set': fenced('a', 1),
  'cache().swap': fenced('b', 1),
  'cache().take': fenced('a'),
  'cache().delete': fenced('absent'),
  'cache().clear': fenced(),
  notify: fenced('topic', 1),

  // A user who calls an action cannot hold a lock.
  act: exempt('name', {}),
  // It has many log entries.
  import: exempt(new TextEncoder().encode(`${INSERT};`)),
  // It takes a lock of its own.
  'cache().getOrSet': exempt('c', () => 1),
  // The lock of a transaction is an option of its begin.
  'begin().execute': exempt(INSERT, []),
  'begin().batch': exempt(INSERT),
  'begin().addToCommit': exempt({ counter: 'counter', add: 1 }),
  'begin().commit': exempt(),

  query: read(...SELECT),
  queryOne: read(...SELECT),
  queryOptional: read(...SELECT),
  queryValue: read(...SELECT),
  queryColumn: read(...SELECT),
  queryRaw: read(...SELECT),
  stream: read(...SELECT),
  live: read(...SELECT),
  export: read(),
  changes: read(),
  listen: read('topic'),
  cache: read('name'),
  counters: read(),
  locks: read(),
  topics: read(),
  groups: read(),
  status: read(),
  metrics: read(),
  ready: read(),
  'begin().query': read(...SELECT),
  'begin().queryOne': read(...SELECT),
  'begin().queryOptional': read(...SELECT),
  'begin().queryValue': read(...SELECT),
  'begin().queryColumn': read(...SELECT),
  'counter().get': read(),
  'cache().get': read('a'),
  'cache().getEntry': read('a'),
  'cache().getMany': read(['a']),
  'cache().keys': read(),
  'sequences.list': read(),
  'queryCache.configure': read(),

  lock: coordination('other'),
  semaphore: coordination('other', 2),
  lead: coordination('other', () => {}),
  consume: coordination('topic', 'group'),
  'lock().release': coordination(),

  share: administration({ version: 1 }),
  deleteGroup: administration('topic', 'group'),
  discardImport: administration(),
  snapshot: administration(),
  'settings.get': administration(),
  'settings.set': administration({ resultRows: 5 }),
  'statements.list': administration(),
  'statements.cancel': administration('1-0'),
  'cluster.status': administration(),
  'cluster.add': administration({ id: 2, url: 'http://127.0.0.1:1' }),
  'cluster.remove': administration(2),
  'cluster.promote': administration(2),
  'cluster.demote': administration(2),
  'cluster.transfer': administration(1),
  'cluster.switchEngine': administration('sqlite'),
  'databases.create': administration('new'),
  'databases.fork': administration('main', 'new'),
  'databases.delete': administration('new'),
  'databases.setLimits': administration('main', {}),
  'databases.setReadOnly': administration('main', false),
  'databases.protect': administration('main'),
  'databases.unprotect': administration('main'),
  'databases.list': administration(),
  'tokens.create': administration('name', { rights: ['read'] }),
  'tokens.list': administration(),
  'tokens.revoke': administration('name'),
  'webhooks.set': administration('name', HOOK),
  'webhooks.update': administration('name', {}),
  'webhooks.delete': administration('name'),
  'webhooks.list': administration(),
  'backups.create': administration(),
  'backups.flush': administration(),
  'backups.list': administration(),
  'backups.download': administration('name'),
  'backups.verify': administration(),
  'backups.restore': administration(),
  'backups.restoreTables': administration(),
  'backups.searchLog': administration(),
  'backups.delete': administration(),

  close: null,
  counter: null,
  database: null,
  'queryCache.stats': null,
  'queryCache.clear': null,
  'begin().savepoint': null,
  'begin().rollbackTo': null,
  'begin().release': null,
  'begin().rollback': null,
};

let node: Awaited<ReturnType<typeof startNode>>;
let directory: string;
let held: Lock;
let lost: Lock;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorlite-options-'));
  const backup = { to: directory, continuous: false };
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent', backup });
  await node.client.execute('CREATE TABLE t (id INTEGER PRIMARY KEY)');
  lost = await node.client.lock('job');
  await lost.release();
  held = await node.client.lock('job', { ttlMs: 600_000 });
});

afterAll(async () => {
  await node.shutdown();
  rmSync(directory, { recursive: true, force: true });
});

function functionsOf(object: object, prefix: string = ''): [string, Callable][] {
  return Object.entries(object).flatMap(([name, value]): [string, Callable][] => {
    if (typeof value === 'function') return [[prefix + name, value]];
    return value?.constructor === Object ? functionsOf(value, `${prefix}${name}.`) : [];
  });
}

/** The functions of a client, and of the objects that it returns. */
async function callsOf(client: Partial<Client>): Promise<Map<string, Callable>> {
  return new Map([
    ...functionsOf(client),
    ...functionsOf(client.counter?.('counter') ?? {}, 'counter().'),
    ...functionsOf(client.cache?.('cache') ?? {}, 'cache().'),
    ...functionsOf((await client.begin?.({ mode: 'readonly' })) ?? {}, 'begin().'),
    ...functionsOf((await client.semaphore?.('own', 100, { ttlMs: 600_000 })) ?? {}, 'lock().'),
  ]);
}

/** Takes a call far enough to have its effect. Returns `ok`, or its error as a string. */
async function outcomeOf(call: Callable, { args }: Call, options: object): Promise<string> {
  try {
    const result = Object(await call(...args, options));
    await result[Symbol.asyncIterator]?.().next();
    if ('commit' in result) await result.execute(INSERT).then(() => result.commit());
    return 'ok';
  } catch (error) {
    return `${(error as { code: string }).code} ${(error as Error).message}`;
  }
}

async function data(): Promise<unknown> {
  const { client } = node;
  return Promise.all([
    client.query('SELECT count(*) FROM t'),
    client.query('SELECT name FROM sqlite_schema'),
    client.counters(),
    client.cache('cache').keys(),
    client.topics(),
  ]);
}

test('the list has exactly the calls of a client', async () => {
  expect([...(await callsOf(node.client)).keys()].sort()).toEqual(Object.keys(CALLS).sort());
});

describe.each<[string, () => Partial<Client>]>([
  ['embedded', () => node.client.database('main')],
  ['connect', () => connect(node.url!)],
  ['connectSql', () => connectSql(node.url!)],
])('%s', (_, open) => {
  let client: Partial<Client>;
  let calls: [string, Callable, Call][];

  beforeAll(async () => {
    client = open();
    const all = [...(await callsOf(client))].filter(([path]) => CALLS[path] !== null);
    calls = all.map(([path, call]) => [path, call, CALLS[path]!]);
  });
  afterAll(() => client.close!());

  test('every call refuses an unknown option, and changes nothing', async () => {
    const before = await data();
    for (const [path, call, entry] of calls) {
      const outcome = await outcomeOf(call, entry, { misspelt: true });
      expect.soft(outcome, path).toMatch(/^(BAD_REQUEST|CONFIG_INVALID) .*misspelt/);
    }
    expect(await data()).toEqual(before);
  });

  test('no call changes anything with a lost lock', async () => {
    const before = await data();
    for (const [path, call, entry] of calls) {
      const refusal =
        entry.kind === 'fenced' ? /^LOCK_LOST/ : /^(BAD_REQUEST|CONFIG_INVALID) .*lock/;
      expect.soft(await outcomeOf(call, entry, { lock: lost }), path).toMatch(refusal);
    }
    expect(await data()).toEqual(before);
  });

  test('every write succeeds with a held lock, and with an option that is undefined', async () => {
    const before = await data();
    for (const [path, call, entry] of calls.filter(([, , { kind }]) => kind === 'fenced')) {
      const options = { lock: held, misspelt: undefined };
      expect.soft(await outcomeOf(call, entry, options), path).toBe('ok');
    }
    expect(await data()).not.toEqual(before);
  });

  test('a statement with a lock has the same result and error as without', async () => {
    const options = { lock: held, format: 'arrays' } as const;
    const { rows, rowsAffected } = await client.execute!(`${INSERT} RETURNING 7`, [], options);
    expect([rows, rowsAffected]).toEqual([[[7]], 1]);
    const error = await client.execute!('DELETE FROM absent', [], options).catch((error) => error);
    expect([error.code, error.statement]).toEqual(['SQL_ERROR', undefined]);
  });

  test('a statement refuses an unknown field, and a lock must be one', async () => {
    const statement = { sql: INSERT, expects: { rowsAffected: 0 } };
    await expect(client.txn!([statement])).rejects.toThrow("'expects'");
    for (const lock of [null, Promise.resolve(held), 'job'])
      await expect(client.batch!(INSERT, { lock } as never)).rejects.toThrow('lock must be');
  });
});

test.each(MODES.filter((mode) => mode !== 'readonly'))(
  'a %s transaction that loses its lock before the commit fails once, and the next one sees nothing of it',
  async (mode) => {
    const { client } = node;
    const lock = await client.lock(mode);
    const count = 'SELECT count(*) FROM t';
    const before = await client.queryValue(count);
    let attempts = 0;
    let next: Promise<unknown> | undefined;
    const fenced = client.transaction(
      async (tx) => {
        attempts++;
        await tx.execute(INSERT);
        next = client.transaction((other) => other.queryValue(count), { mode: 'immediate' });
        await lock.release();
      },
      { mode, lock },
    );
    await expect(fenced).rejects.toMatchObject({ code: 'LOCK_LOST', outcome: 'not-applied' });
    expect([attempts, await next, await client.queryValue(count)]).toEqual([1, before, before]);
  },
);

test('a write that could not check its lock is refused', async () => {
  const { client } = node;
  const lock = held;
  for (const write of [
    () => client.cache('cache', { volatile: true }).set('a', 1, { lock }),
    () => client.cache('cache').set('a', 1, { lock, onlyIf: 'absent' }),
    () => client.counter('counter').add(1, { lock, max: 5 }),
    () => client.database('other').batch(INSERT, { lock }),
    () => client.database('other').begin({ lock }),
  ])
    await expect(write()).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

test('below their feature level, the writes that cannot check a lock are refused', async ({
  onTestFinished,
}) => {
  const featureLevel = Since.fencedWrites - 1;
  const { client, shutdown } = await startNode({ storage: 'memory', log: 'silent', featureLevel });
  onTestFinished(shutdown);
  await client.execute('CREATE TABLE t (id)');
  const lock = await client.lock('job');
  for (const write of [
    () => client.batch(INSERT, { lock }),
    () => client.migrate([{ id: 1, name: 'row', sql: INSERT }], { lock }),
    () => client.transaction((tx) => tx.execute(INSERT), { mode: 'immediate', lock }),
  ])
    await expect(write()).rejects.toMatchObject({ code: 'NOT_SUPPORTED', outcome: 'not-applied' });
  await client.execute(INSERT, [], { lock });
  expect(await client.queryValue('SELECT count(*) FROM t')).toBe(1);
});

test('a token can require only the locks that it may use', async ({ onTestFinished }) => {
  const secretApi = 'a secret of enough length for the API';
  const own = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    log: 'silent',
    secretApi,
  });
  await own.client.execute('CREATE TABLE t (id)');
  const grant = { rights: ['write'], tables: ['t'], locks: ['mine'] } as const;
  const { token } = await own.client.tokens.create('app', grant);
  const client = connect(own.url!, { token });
  onTestFinished(() => client.close().then(own.shutdown));
  const [mine, other] = [await own.client.lock('mine'), await own.client.lock('other')];
  for (const write of [
    (lock: Lock) => client.batch(INSERT, { lock }),
    (lock: Lock) => client.transaction((tx) => tx.execute(INSERT), { mode: 'immediate', lock }),
  ]) {
    await write(mine);
    await expect(write(other)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  }
});

test('a token can add to a commit only what it could put into a list', async ({
  onTestFinished,
}) => {
  const secretApi = 'a secret of enough length for the API';
  const own = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    log: 'silent',
    secretApi,
  });
  onTestFinished(own.shutdown);
  async function commit(grant: object, operation: CommitOperation): Promise<void> {
    const { token } = await own.client.tokens.create(`app${++tokens}`, grant as never);
    const client = connect(own.url!, { token });
    await client.transaction((tx) => tx.addToCommit(operation)).finally(() => client.close());
  }
  let tokens = 0;
  const narrow = { rights: ['write'], counters: ['mine'] };
  const mine = { counter: 'mine', add: 1 };
  await commit(narrow, mine);
  for (const [grant, operation] of [
    [narrow, { counter: 'other', add: 1 }],
    [narrow, { topic: 'mine', notify: 1 }],
    [narrow, { cache: 'mine', clear: true }],
    [narrow, { lock: { key: 'mine', token: 1 } }],
    [{ rights: ['edit'] }, mine],
    [{ rights: ['read'] }, mine],
  ] as const)
    await expect(commit(grant, operation)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  expect(await own.client.counter('mine').get()).toBe(1);
});

test("the migrator of an ORM's files checks its lock", async () => {
  const migrations = [{ name: '0001_row.sql', sql: INSERT }];
  await expect(migrate(node.client, { migrations, lock: lost })).rejects.toMatchObject({
    code: 'LOCK_LOST',
  });
});

test('the HTTP API checks the lock of a migration and of a transaction', async () => {
  async function post(path: string, body: object): Promise<{ id?: string; code?: string }> {
    const headers = { 'content-type': 'application/json' };
    const init = { method: 'POST', headers, body: JSON.stringify(body) };
    return (await fetch(`${node.url}/v1/${path}`, init)).json() as never;
  }
  const lock = { key: lost.key, token: lost.token };
  const migrations = [{ id: 2, name: 'row', sql: INSERT }];
  expect(await post('migrate', { migrations, lock })).toMatchObject({ code: 'LOCK_LOST' });
  const { id } = await post('transactions', { lock });
  await post(`transactions/${id}/execute`, { sql: INSERT });
  expect(await post(`transactions/${id}/commit`, {})).toMatchObject({ code: 'LOCK_LOST' });
});

test('the HTTP API refuses options in an unknown query parameter, or in the body of a DELETE', async () => {
  await node.client.counter('kept').set(1);
  const url = `${node.url}/v1/counters/kept`;
  expect((await fetch(`${url}?dryRun=true`, { method: 'DELETE' })).status).toBe(400);
  expect((await fetch(url, { method: 'DELETE', body: '{"dryRun":true}' })).status).toBe(400);
  expect(await node.client.counter('kept').get()).toBe(1);
});

test('a migration and a guard refuse an unknown field', async () => {
  const { client } = node;
  const file = { name: '0001_skipped.sql', sql: INSERT, skip: true };
  const guard = { index: 0, tables: [], table: 't' };
  for (const call of [
    () => client.migrate([{ id: 9, ...file }]),
    () => migrate(client, { migrations: [file] }),
    () => client.txn([{ sql: INSERT }], { guard }),
  ])
    await expect(call()).rejects.toThrow('accepts only the options');
});

test("a callback's statements refuse the option lock", async () => {
  for (const call of ['execute', 'query', 'queryOne', 'queryOptional']) {
    const running = node.client.transaction(async (tx) => {
      const sql = call === 'execute' ? INSERT : 'SELECT 1';
      await Reflect.get(tx, call).call(tx, sql, [], { lock: lost });
    });
    await expect(running, call).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  }
});

test('other protocols refuse a database parameter, and a lock', async () => {
  const stmt = { sql: INSERT };
  for (const [path, body] of [
    ['/db/execute?database=other', [INSERT]],
    ['/v2/pipeline?database=other', { requests: [{ type: 'execute', stmt }] }],
    ['/v1/execute', { stmt, lock: { key: lost.key, token: lost.token } }],
  ]) {
    const headers = { 'content-type': 'application/json' };
    const init = { method: 'POST', headers, body: JSON.stringify(body) };
    expect((await fetch(`${node.url}${path}`, init)).status, `${path}`).toBe(400);
  }
});
