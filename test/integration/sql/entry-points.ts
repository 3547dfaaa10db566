/** Every way to send SQL to a node, and how each of them runs a list of statements. */
import { once } from 'node:events';
import { promisify } from 'node:util';
import { sql as drizzleSql } from 'drizzle-orm';
import { CompiledQuery, Kysely } from 'kysely';
import { WebSocket } from 'ws';
import { d1 } from '../../../src/exports/d1.ts';
import { drizzle } from '../../../src/exports/drizzle.ts';
import type { Client } from '../../../src/exports/index.ts';
import { QuorliteDialect } from '../../../src/exports/kysely.ts';
import { PrismaQuorlite } from '../../../src/exports/prisma.ts';
import { Database } from '../../../src/exports/sqlite3.ts';
import { runHere } from '../../support/cli.ts';
import type { Caveat, Semantics } from './reference.ts';

/** The node under test. */
export interface Target {
  readonly url: string;
  readonly embedded: Client;
  readonly remote: Client;
}

/** One way to send statements. */
export interface EntryPoint extends Semantics {
  readonly name: string;
  /** Whether the rows of queries are not returned. */
  readonly returnsNoRows?: boolean;
  /** Scripts with one of these caveats are not sent. */
  readonly skips?: readonly Caveat[];
  /** Resolves to the responses. It reports a failure by rejecting, or by a response with an `error` field. */
  run(target: Target, statements: readonly string[], setup: string): Promise<unknown>;
}

/** For entry points that carry `last_insert_rowid()` and `changes()` from one call to the next. */
const CARRYING: readonly Caveat[] = ['failed insert', 'implicit delete'];
/** For those of them that do not see the whole script in advance. */
const STEPWISE: readonly Caveat[] = [...CARRYING, 'bare rebuild', 'unusual copy name'];
/** For interactive transactions that commit after an error. */
const INTERACTIVE: readonly Caveat[] = ['failed drop'];

// biome-ignore lint/suspicious/noExplicitAny: responses of several protocols
type Json = any;

function scriptOf(statements: readonly string[]): string {
  return statements.map((sql) => `${sql};\n`).join('');
}

/** Sends statements one by one, and stops at the first error. */
async function each(
  statements: readonly string[],
  send: (sql: string) => PromiseLike<unknown>,
): Promise<unknown[]> {
  const responses: unknown[] = [];
  for (const sql of statements) responses.push(await send(sql));
  return responses;
}

/** Sends statements one by one, and continues after errors. */
function eachDespiteErrors(
  statements: readonly string[],
  send: (sql: string) => Promise<unknown>,
): Promise<unknown[]> {
  return each(statements, (sql) => send(sql).catch((error) => ({ error: String(error) })));
}

async function post(url: string, body: unknown): Promise<Json> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

function clientEntryPoints(kind: 'embedded' | 'remote'): EntryPoint[] {
  return [
    {
      name: `${kind} execute`,
      onError: 'stop',
      separateCalls: true,
      skips: ['rebuild'],
      run: (target, statements) => each(statements, (sql) => target[kind].execute(sql)),
    },
    {
      name: `${kind} batch`,
      onError: 'undo',
      run: (target, statements) => target[kind].batch(scriptOf(statements)),
    },
    {
      name: `${kind} batch, not atomic`,
      onError: 'continue',
      run: (target, statements) => target[kind].batch(scriptOf(statements), { atomic: false }),
    },
    {
      name: `${kind} txn`,
      onError: 'undo',
      run: (target, statements) => target[kind].txn(statements.map((sql) => ({ sql }))),
    },
    {
      name: `${kind} begin`,
      skips: INTERACTIVE,
      onError: 'continue',
      async run(target, statements) {
        const transaction = await target[kind].begin();
        const responses = await eachDespiteErrors(statements, (sql) => transaction.execute(sql));
        await transaction.commit();
        return responses;
      },
    },
  ];
}

const HTTP: readonly EntryPoint[] = [
  {
    name: 'HTTP batch',
    onError: 'undo',
    run: ({ url }, statements) => post(`${url}/v1/batch`, { sql: scriptOf(statements) }),
  },
  {
    name: 'HTTP txn',
    onError: 'undo',
    run: ({ url }, statements) =>
      post(`${url}/v1/txn`, { statements: statements.map((sql) => ({ sql })) }),
  },
  {
    name: 'HTTP transaction with a script',
    skips: INTERACTIVE,
    onError: 'stop',
    async run({ url }, statements) {
      const { id } = await post(`${url}/v1/transactions`, {});
      const path = `${url}/v1/transactions/${id}`;
      try {
        return await post(`${path}/batch`, { sql: scriptOf(statements) });
      } finally {
        await post(`${path}/commit`, {});
      }
    },
  },
];

/** A Hrana stream. A request rejects if its response is an error. */
interface Stream {
  request(request: object): Promise<Json>;
  close(): Promise<unknown>;
}

async function httpStream(url: string): Promise<Stream> {
  let baton: string | null = null;
  async function request(request: object): Promise<Json> {
    const response = await post(`${url}/v3/pipeline`, { baton, requests: [request] });
    baton = response.baton;
    return withoutError(response.results[0]);
  }
  return { request, close: () => request({ type: 'close' }) };
}

async function socketStream(url: string): Promise<Stream> {
  const socket = new WebSocket(url.replace('http', 'ws'), ['hrana3']);
  await once(socket, 'open');
  async function send(message: object): Promise<Json> {
    socket.send(JSON.stringify(message));
    return withoutError(JSON.parse(String((await once(socket, 'message'))[0])));
  }
  const request = (fields: object): Promise<Json> =>
    send({ type: 'request', request_id: 1, request: { stream_id: 1, ...fields } });
  await send({ type: 'hello', jwt: null });
  await request({ type: 'open_stream' });
  return { request, close: () => request({ type: 'close_stream' }).finally(() => socket.close()) };
}

function withoutError(result: Json): Json {
  if (result.error) throw new Error(result.error.message);
  return result.response;
}

function hranaEntryPoints(transport: string, open: (url: string) => Promise<Stream>): EntryPoint[] {
  function onStream(
    use: (stream: Stream, statements: readonly string[]) => Promise<unknown>,
  ): EntryPoint['run'] {
    return async ({ url }, statements) => {
      const stream = await open(url);
      return use(stream, statements).finally(() => stream.close());
    };
  }
  const execute = (stream: Stream) => (sql: string) =>
    stream.request({ type: 'execute', stmt: { sql } });
  return [
    {
      name: `Hrana over ${transport}: execute`,
      onError: 'continue',
      skips: STEPWISE,
      run: onStream((stream, statements) => eachDespiteErrors(statements, execute(stream))),
    },
    {
      name: `Hrana over ${transport}: transaction`,
      skips: INTERACTIVE,
      onError: 'continue',
      run: onStream((stream, statements) =>
        eachDespiteErrors(['BEGIN', ...statements, 'COMMIT'], execute(stream)),
      ),
    },
    {
      name: `Hrana over ${transport}: sequence`,
      skips: CARRYING,
      onError: 'stop',
      returnsNoRows: true,
      run: onStream((stream, statements) =>
        stream.request({ type: 'sequence', sql: scriptOf(statements) }),
      ),
    },
    {
      name: `Hrana over ${transport}: batch`,
      onError: 'undo',
      // The steps that libSQL's clients send for `batch`.
      run: onStream(async (stream, statements) => {
        const steps: object[] = ['BEGIN IMMEDIATE', ...statements, 'COMMIT'].map((sql, i) => ({
          stmt: { sql },
          condition: i === 0 ? null : { type: 'ok', step: i - 1 },
        }));
        const condition = { type: 'not', cond: { type: 'ok', step: steps.length - 1 } };
        steps.push({ stmt: { sql: 'ROLLBACK' }, condition });
        const { result } = await stream.request({ type: 'batch', batch: { steps } });
        return [result.step_results, { error: result.step_errors.find(Boolean) }];
      }),
    },
  ];
}

const RQLITE: readonly EntryPoint[] = [
  {
    name: 'rqlite execute',
    skips: CARRYING,
    onError: 'continue',
    returnsNoRows: true,
    run: ({ url }, statements) => post(`${url}/db/execute`, statements),
  },
  {
    name: 'rqlite request',
    skips: CARRYING,
    onError: 'continue',
    run: ({ url }, statements) => post(`${url}/db/request`, statements),
  },
  {
    name: 'rqlite request with ?transaction',
    onError: 'undo',
    run: ({ url }, statements) => post(`${url}/db/request?transaction`, statements),
  },
  {
    name: 'rqlite execute with one script',
    onError: 'undo',
    returnsNoRows: true,
    run: ({ url }, statements) => post(`${url}/db/execute`, [scriptOf(statements)]),
  },
];

async function shell(url: string, statements: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(['sql', url, '-c', scriptOf(statements)]);
  if (code !== 0) throw new Error(stderr);
  return stdout;
}

const SHELL: readonly EntryPoint[] = [
  {
    name: 'shell',
    skips: CARRYING,
    onError: 'stop',
    run: ({ url }, statements) => shell(url, statements),
  },
  {
    name: 'shell with BEGIN',
    onError: 'undo',
    run: ({ url }, statements) => shell(url, ['BEGIN', ...statements, 'COMMIT']),
  },
];

function importScript(db: Client, sql: string, existing: 'refuse' | 'append'): Promise<unknown> {
  return db.import(new TextEncoder().encode(sql), { format: 'sql', existing });
}

const IMPORT: readonly EntryPoint[] = [true, false].flatMap((foreignKeysOff): EntryPoint[] => {
  const keys = foreignKeysOff ? 'off' : 'on';
  const pragma = `PRAGMA foreign_keys = ${keys};`;
  const shared = { onError: 'undo', returnsNoRows: true, foreignKeysOff } as const;
  return [
    {
      ...shared,
      name: `import, keys ${keys}`,
      needsEmptyDatabase: true,
      skips: foreignKeysOff ? ['failed query'] : ['failed query', 'plain drop'],
      run: ({ remote }, statements, setup) =>
        importScript(remote, pragma + setup + scriptOf(statements), 'refuse'),
    },
    {
      ...shared,
      name: `append, keys ${keys}`,
      skips: ['drop', 'failed query'],
      run: ({ remote }, statements) =>
        importScript(remote, pragma + scriptOf(statements), 'append'),
    },
  ];
});

function kysely(client: Client): Kysely<object> {
  return new Kysely({ dialect: new QuorliteDialect(client) });
}

/** A method of a new `Database`, as a function that returns a promise. */
function sqlite3(client: Client, method: 'all' | 'exec'): (sql: string) => Promise<unknown> {
  const db = new Database(client);
  return promisify((sql: string, done: (error: unknown) => void) => db[method](sql, done));
}

const ADAPTERS: readonly EntryPoint[] = [
  {
    name: 'sqlite3 statements',
    onError: 'continue',
    skips: STEPWISE,
    run: ({ remote }, statements) => eachDespiteErrors(statements, sqlite3(remote, 'all')),
  },
  {
    name: 'sqlite3 transaction',
    onError: 'continue',
    skips: INTERACTIVE,
    run: ({ remote }, statements) =>
      eachDespiteErrors(['BEGIN', ...statements, 'COMMIT'], sqlite3(remote, 'all')),
  },
  {
    name: 'sqlite3 exec',
    onError: 'stop',
    skips: CARRYING,
    returnsNoRows: true,
    run: ({ remote }, statements) => each([scriptOf(statements)], sqlite3(remote, 'exec')),
  },
  {
    name: 'kysely connection',
    onError: 'stop',
    skips: STEPWISE,
    run: ({ remote }, statements) =>
      kysely(remote)
        .connection()
        .execute((db) => each(statements, (sql) => db.executeQuery(CompiledQuery.raw(sql)))),
  },
  {
    name: 'kysely transaction',
    onError: 'undo',
    run: ({ remote }, statements) =>
      kysely(remote)
        .transaction()
        .execute((db) => each(statements, (sql) => db.executeQuery(CompiledQuery.raw(sql)))),
  },
  {
    name: 'drizzle transaction',
    onError: 'undo',
    run: ({ remote }, statements) =>
      drizzle(remote).transaction((db) => each(statements, (sql) => db.all(drizzleSql.raw(sql)))),
  },
  {
    name: 'D1 batch',
    onError: 'undo',
    run({ remote }, statements) {
      const db = d1(remote);
      return db.batch(statements.map((sql) => db.prepare(sql)));
    },
  },
  {
    name: 'D1 exec',
    onError: 'undo',
    returnsNoRows: true,
    run: ({ remote }, statements) => d1(remote).exec(scriptOf(statements)),
  },
  {
    name: 'Prisma transaction',
    skips: INTERACTIVE,
    onError: 'continue',
    async run({ remote }, statements) {
      const transaction = await (await new PrismaQuorlite(remote).connect()).startTransaction();
      const responses = await eachDespiteErrors(statements, (sql) =>
        transaction.queryRaw({ sql, args: [], argTypes: [] }),
      );
      await transaction.commit();
      return responses;
    },
  },
];

export const ENTRY_POINTS: readonly EntryPoint[] = [
  ...clientEntryPoints('embedded'),
  ...clientEntryPoints('remote'),
  ...HTTP,
  ...hranaEntryPoints('HTTP', httpStream),
  ...hranaEntryPoints('WebSocket', socketStream),
  ...RQLITE,
  ...SHELL,
  ...IMPORT,
  ...ADAPTERS,
];
