/** Prisma on three nodes: a client that its command generates, and migrations that its schema engine writes. */
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PrismaLibSql } from '@prisma/adapter-libsql';
import { bindSqlAdapterFactory } from '@prisma/driver-adapter-utils';
import type { DiffTarget, SchemaEngine } from '@prisma/schema-engine-wasm';
import * as glue from '@prisma/schema-engine-wasm/schema_engine_bg';
import { build } from 'esbuild';
import { beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import {
  addToCommit,
  migrate,
  type PrismaOptions,
  PrismaQuorlite,
  withConcurrentTransactions,
} from '../../../src/exports/prisma.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { MockBinding } from '../../support/mock-binding.ts';
import { barrier, MODULES, together, useProject } from '../../support/orm-cluster.ts';
import { type OrmTransaction, testCommitOperations } from './commit-suite.ts';

// biome-ignore lint/suspicious/noExplicitAny: the client and its types are generated while the tests run
type Generated = any;

const GUIDE = fencedBlocks('docs/guides/compat/prisma.md');
const SCHEMA = `${GUIDE.find(({ language }) => language === 'prisma')!.code}
model Sample {
  id Int @id @default(autoincrement())
  on Boolean?
  at DateTime?
  big BigInt?
  real Float?
  price Decimal?
  bytes Bytes?
  json Json?
  @@unique([on, big])
}`;

const project = useProject();
let PrismaClient: Generated;
let Prisma: Generated;
let prisma: Generated;
let engine: SchemaEngine;

function open(options?: PrismaOptions, client: Client = project.client): Generated {
  const transactionOptions = { maxWait: 25_000, timeout: 25_000 };
  return new PrismaClient({
    adapter: new PrismaQuorlite(client, options),
    transactionOptions,
  });
}

/** The engine of `prisma migrate`, in the build that npm has. */
async function loadEngine(): Promise<SchemaEngine> {
  const bytes = readFileSync(join(MODULES, '@prisma/schema-engine-wasm/schema_engine_bg.wasm'));
  const bindings: Generated = glue;
  const { instance } = await WebAssembly.instantiate(bytes, { './schema_engine_bg.js': bindings });
  bindings.__wbg_set_wasm(instance.exports);
  (instance.exports['__wbindgen_start'] as () => void)();
  return bindings.SchemaEngine.new(
    {},
    () => {},
    bindSqlAdapterFactory(new PrismaQuorlite(project.client)),
  );
}

async function migrateTo(name: string, from: string | null, to: string) {
  const target = (content: string | null): DiffTarget =>
    content
      ? { tag: 'schemaDatamodel', files: [{ path: 'schema.prisma', content }] }
      : { tag: 'empty' };
  const filters = { externalTables: [], externalEnums: [] };
  const { stdout } = await engine.diff({
    from: target(from),
    to: target(to),
    script: true,
    exitCode: null,
    filters,
  });
  project.write(`prisma/migrations/${name}/migration.sql`, stdout!);
  const migrationsFolder = join(project.folder, 'prisma', 'migrations');
  return { script: stdout, ...(await migrate(project.client, { migrationsFolder })) };
}

beforeAll(async () => {
  project.write('prisma/schema.prisma', SCHEMA);
  await project.tool('prisma', 'generate', '--no-hints');
  ({ PrismaClient, Prisma } = await import(join(project.folder, 'generated', 'client.ts')));
  prisma = open();
  engine = await loadEngine();
  await migrateTo('1_init', null, SCHEMA);
});

beforeEach(() => project.client.batch('DELETE FROM User; DELETE FROM Sample'));

function add(to: Generated, email: string): Promise<unknown> {
  return to.user.create({ data: { email, posts: { create: { title: 'first' } } } });
}

test('with a short-lived client, a statement is one request', async () => {
  const { url } = await project.cluster.leader();
  const binding = new MockBinding({
    async fetch(request) {
      const { method, headers } = request;
      return fetch(`${url}/v1/stream`, { method, headers, body: await request.arrayBuffer() });
    },
  });
  const fresh = (options?: PrismaOptions): Generated =>
    new PrismaClient({ adapter: new PrismaQuorlite(binding.connect(), options) });
  const data = { id: 7, on: true, at: new Date() };
  const made = await fresh({ timestampFormat: 'iso8601' }).sample.create({ data });
  expect(await fresh().sample.findUnique({ where: { id: 7 } })).toEqual(made);
  expect(binding.counts).toEqual({ single: 2, connected: 0 });
  const unset = fresh();
  for (const _ of [1, 2]) expect(await unset.sample.count({ where: { at: data.at } })).toBe(1);
  // The stored format is checked once, with two reads.
  expect(binding.counts).toEqual({ single: 6, connected: 0 });
  await add(fresh(), 'nested@example.com');
  expect(await fresh().post.count()).toBe(1);
});

test("the guide's program runs", async () => {
  const { code } = GUIDE.find(({ language }) => language === 'ts')!;
  const app = project.write(
    'app.ts',
    code.replace('http://127.0.0.1:4001', project.cluster.urls[0]!),
  );
  await build({
    entryPoints: [app],
    outfile: `${app}.js`,
    bundle: true,
    packages: 'external',
    format: 'esm',
  });
  expect(await project.node(`${app}.js`)).toContain('Hello');
});

test('values round-trip', async () => {
  const data = {
    on: true,
    at: new Date(1234),
    big: 2n ** 63n - 1n,
    real: 2,
    bytes: new Uint8Array([0, 255]),
    json: { a: [1] },
  };
  const made = await prisma.sample.create({ data: { ...data, price: '1.25' } });
  expect(made).toMatchObject(data);
  expect(String(made.price)).toBe('1.25');
  expect(await prisma.sample.findFirst({ where: { at: data.at, big: data.big } })).toEqual(made);
  for (const json of [1, 1.5, '1', true])
    expect(await prisma.sample.create({ data: { json } })).toMatchObject({ json });
  expect(await prisma.$queryRaw`SELECT 2 AS a, 2.0 AS b, 2.5 AS c`).toEqual([
    { a: 2n, b: 2, c: 2.5 },
  ]);
});

test.each([
  ['iso8601', '1970-01-01T00:00:01.234+00:00'],
  ['unixepoch-ms', 1234],
] as const)('dates are stored as %s', async (timestampFormat, stored) => {
  const data = { at: new Date(1234) };
  expect(await open({ timestampFormat }).sample.create({ data })).toMatchObject(data);
  expect(await project.client.queryValue('SELECT at FROM Sample')).toBe(stored);
});

test('without timestampFormat, a date is refused if the database stores numbers', async () => {
  await open({ timestampFormat: 'unixepoch-ms' }).sample.create({ data: { at: new Date(1234) } });
  const where = { at: { lt: new Date(1000) } };
  const refusal = /Sample\.at.*timestampFormat/s;
  const unset = open({}, { ...project.client });
  await expect(unset.sample.deleteMany({ where })).rejects.toThrow(refusal);
  await expect(unset.$transaction([unset.sample.deleteMany({ where })])).rejects.toThrow(refusal);
  await expect(unset.sample.create({ data: { at: new Date() } })).rejects.toThrow(refusal);
  expect(await unset.sample.count()).toBe(1);
  expect(await open({ timestampFormat: 'unixepoch-ms' }).sample.count({ where })).toBe(0);

  await open({ timestampFormat: 'iso8601' }).sample.updateMany({ data: { at: new Date(1234) } });
  expect(await unset.$transaction([unset.sample.count({ where })])).toEqual([0]);
});

describe("compared with Prisma's libSQL adapter", () => {
  const KINDS = `CREATE TABLE kinds (i INTEGER, big BIGINT, r REAL, f FLOAT, n NUMERIC, d DECIMAL,
    t TEXT, v VARCHAR(9), b BLOB, ok BOOLEAN, at DATETIME, day DATE, j JSONB, other)`;

  /** Both adapters, over empty databases with the same tables. */
  async function clients(config: { intMode?: 'bigint' }, options: object = {}) {
    const url = `file:${join(mkdtempSync(join(project.folder, 'libsql-')), 'test.db')}`;
    const theirs = new PrismaClient({ adapter: new PrismaLibSql({ url, ...config }, options) });
    onTestFinished(() => theirs.$disconnect());
    await project.client.batch(`DROP TABLE IF EXISTS kinds; ${KINDS}`);
    const tables = "SELECT sql FROM sqlite_schema WHERE name IN ('Sample', 'kinds')";
    for (const sql of await project.client.queryColumn(tables)) await theirs.$executeRawUnsafe(sql);
    return [open(options), theirs];
  }

  /** The result of each call, or that it failed. */
  async function outcomes(db: Generated, calls: { [rule: string]: (db: Generated) => unknown }) {
    const seen: { [rule: string]: unknown } = {};
    for (const [rule, call] of Object.entries(calls))
      seen[rule] = await Promise.resolve(call(db)).catch(() => 'fails');
    return seen;
  }

  test.each(['iso8601', 'unixepoch-ms'] as const)(
    'parameters bind alike, with dates as %s',
    async (timestampFormat) => {
      const [ours, theirs] = await clients({}, { timestampFormat });
      const values = {
        zero: 0,
        whole: 42,
        negative: -7,
        largestSafe: 2 ** 53 - 1,
        beyond64Bits: 1e21,
        fraction: 1.5,
        nan: Number.NaN,
        infinity: Infinity,
        yes: true,
        no: false,
        nothing: null,
        missing: undefined,
        empty: '',
        digits: '42',
        unicode: 'é😀',
        smallBigint: 100n,
        largestBigint: 2n ** 63n - 1n,
        hugeBigint: 2n ** 63n,
        decimal: new Prisma.Decimal('100'),
        date: new Date(1234),
        bytes: new Uint8Array([0, 255]),
        noBytes: new Uint8Array(0),
        object: { a: 1 },
      };
      // Everything comes back as text, so that only the binding is compared. SQLite versions print reals differently.
      const shown = (sql: string) =>
        `typeof(${sql}) || ' ' || iif(typeof(${sql}) = 'real', printf('%.12g', ${sql}), hex(${sql}))`;
      const store = `INSERT INTO kinds (i, other) VALUES (?1, ?1)
      RETURNING ${shown('i')} AS i, ${shown('other')} AS bound, ${shown('1999 / other')} AS quotient`;
      const data = { id: 5, on: true, at: new Date(1234), big: 8n, real: 2, price: '3', json: [1] };
      const calls = {
        ...Object.fromEntries(
          Object.entries(values).map(([rule, value]) => [
            rule,
            (db: Generated) => db.$queryRawUnsafe(store, value),
          ]),
        ),
        text: (db: Generated) => db.$queryRaw`INSERT INTO kinds (t) VALUES (${42}) RETURNING t`,
        named: (db: Generated) =>
          db.$queryRawUnsafe('SELECT :a || ? || ?3 || :a || $b AS v', 'a', 'b', 'c', 'd'),
        create: (db: Generated) => db.sample.create({ data }),
        divide: (db: Generated) =>
          db.sample.update({
            where: { id: 5 },
            data: {
              id: { divide: 1 },
              big: { divide: 2 },
              real: { divide: 4 },
              price: { divide: 2 },
            },
          }),
        find: (db: Generated) =>
          db.sample.findMany({
            where: { on: true, at: data.at, id: { in: [5] } },
            take: 1,
            skip: 0,
          }),
        aggregate: (db: Generated) =>
          db.sample.aggregate({
            _count: true,
            _avg: { id: true },
            _sum: { real: true, big: true },
          }),
        stored: (db: Generated) =>
          db.$queryRaw`SELECT quote(id) a, quote("on") b, quote(at) c, quote(big) d, quote(real) e, quote(price) f, quote(json) g FROM Sample`,
      };
      const expected = await outcomes(theirs, calls);
      expect(expected['named']).toEqual([{ v: 'abcad' }]);
      expect(expected['whole']).toMatchObject([{ bound: 'real 42' }]);
      expect(await outcomes(ours, calls)).toEqual(expected);
      const swapped = ['SELECT $2 || $1 AS v', 'a', 'b'];
      expect(await theirs.$queryRawUnsafe(...swapped)).toEqual([{ v: 'ab' }]);
      await expect(ours.$queryRawUnsafe(...swapped)).rejects.toThrow('write ?2');
    },
  );

  // With its default intMode the libSQL adapter cannot read integers beyond 2^53.
  test("results are alike with intMode 'bigint'", async () => {
    const [ours, theirs] = await clients({ intMode: 'bigint' });
    const columns = [
      'i',
      'big',
      'r',
      'f',
      'n',
      'd',
      't',
      'v',
      'b',
      'ok',
      'at',
      'day',
      'j',
      'other',
    ];
    const literals = [
      'NULL',
      '1',
      '2.0',
      '-2.5',
      '9223372036854775807',
      "'text'",
      "'2024-03-05T08:30:00+00:00'",
      "x'00ff'",
    ];
    const calls: Parameters<typeof outcomes>[1] = {};
    for (const literal of literals) {
      const row = columns.map(() => literal).join();
      calls[`store ${literal}`] = (db) =>
        db.$executeRawUnsafe(`REPLACE INTO kinds (rowid, ${columns}) VALUES (1, ${row})`);
      for (const column of [...columns, literal])
        calls[`${literal} as ${column}`] = (db) =>
          db.$queryRawUnsafe(`SELECT ${column} AS value FROM kinds`);
    }
    const expected = await outcomes(theirs, calls);
    expect(expected['1 as ok']).toEqual([{ value: true }]);
    // The libSQL adapter passes these numbers on in a form that Prisma misreads. The guide lists them.
    const differences = {
      '1 as n': [{ value: 1 }],
      '2.0 as n': [{ value: 2 }],
      '1 as day': [{ value: new Date(1) }],
      '2.0 as day': [{ value: new Date(2) }],
      '-2.5 as j': [{ value: -2.5 }],
      '1 as b': 'fails',
    };
    expect(await outcomes(ours, calls)).toEqual({ ...expected, ...differences });
  });
});

test("errors have Prisma's codes", async () => {
  const data = { on: true, big: 1 };
  await expect(prisma.sample.createMany({ data: [data, data] })).rejects.toMatchObject({
    code: 'P2002',
    message: expect.stringContaining('(`on`, `big`)'),
  });
  await expect(prisma.post.create({ data: { title: '', userId: -1 } })).rejects.toMatchObject({
    code: 'P2003',
  });
  await expect(prisma.$queryRaw`nonsense`).rejects.toMatchObject({ code: 'P2010' });
  const late = open({ transactionMode: 'deferred' }).$transaction(async (tx: Generated) => {
    await tx.user.count();
    await add(prisma, 'a');
    await add(tx, 'b');
  });
  await expect(late).rejects.toMatchObject({ code: 'P2034' });
});

test('transactions are atomic and can nest', async () => {
  await expect(prisma.$transaction([add(prisma, 'a'), add(prisma, 'a')])).rejects.toThrow('Unique');
  await prisma.$transaction(async (tx: Generated) => {
    await add(tx, 'b');
    await expect(
      tx.$transaction((inner: Generated) => add(inner, 'c').then(() => add(inner, 'b'))),
    ).rejects.toThrow('Unique');
  });
  expect(await prisma.user.findMany()).toMatchObject([{ email: 'b' }]);
});

function wrapped(tx: Generated): OrmTransaction {
  return {
    insert: (email) => tx.user.create({ data: { email } }),
    readAll: () => tx.user.findMany(),
    addToCommit: (operation) => addToCommit(tx, operation),
    nested: (body) => tx.$transaction((inner: Generated) => body(wrapped(inner))),
  };
}

testCommitOperations(project, 'User', (client) => {
  const plain = open({}, client);
  const concurrent: Generated = withConcurrentTransactions(plain);
  return {
    transaction: (body) => plain.$transaction((tx: Generated) => body(wrapped(tx))),
    concurrent: (body) => concurrent.$transaction((tx: Generated) => body(wrapped(tx))),
    names: () => client.queryColumn('SELECT email FROM User ORDER BY id'),
  };
});

test('addToCommit is refused outside a transaction', async () => {
  const outside = addToCommit(prisma, { counter: 'outside', add: 1 });
  await expect(outside).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

test('deferred foreign keys are checked at the commit', async () => {
  const orphan = () => [
    prisma.$executeRaw`PRAGMA defer_foreign_keys = 1`,
    prisma.post.create({ data: { title: '', userId: -1 } }),
  ];
  await expect(prisma.$transaction(orphan())).rejects.toMatchObject({ code: 'P2003' });
  await prisma.$transaction([...orphan(), prisma.user.create({ data: { id: -1, email: 'a' } })]);
  expect(await prisma.post.count()).toBe(1);
});

test('a failure in a function that is not awaited rolls back, unless it is caught', async () => {
  const app = project.write(
    'detached.ts',
    `import { connect } from 'quorlite';
    import { PrismaQuorlite } from 'quorlite/prisma';
    import { PrismaClient } from './generated/client.ts';
    process.on('unhandledRejection', () => {});
    const adapter = new PrismaQuorlite(() => connect('${project.cluster.urls[0]}'));
    const prisma = new PrismaClient({ adapter, transactionOptions: { maxWait: 25000, timeout: 25000 } });
    const add = async (tx) => tx.user.create({ data: { email: 'same' } });
    const raw = async (tx) => tx.$executeRawUnsafe('DELETE FROM missing');
    for (const fail of [add, raw, (tx) => add(tx).catch(() => {})]) {
      const done = prisma.$transaction(async (tx) => {
        await add(tx);
        await new Promise((failed) => fail(tx).finally(failed));
      });
      console.log(await done.then(() => 'committed', () => 'failed'), String(await prisma.user.count()));
    }
    await prisma.$disconnect();`,
  );
  const outfile = `${app}.js`;
  await build({ entryPoints: [app], outfile, bundle: true, packages: 'external', format: 'esm' });
  expect(await project.node(outfile)).toContain('failed 0\nfailed 0\ncommitted 1');
});

test('sixteen concurrent transactions lose no update', async () => {
  await together(16, () =>
    prisma.$transaction(async (tx: Generated) => add(tx, `${await tx.user.count()}`)),
  );
  expect(await prisma.post.count()).toBe(16);
});

test('withConcurrentTransactions returns final ids, and finishes on a hot row', async () => {
  const concurrent: Generated = withConcurrentTransactions(open()).$extends({
    client: { $later: () => 1 },
  });
  const [begun, written] = [barrier(4), barrier(4)];
  let runs = 0;
  const made = await together<{ id: number }>(4, (i) =>
    concurrent.$transaction(async (tx: Generated) => {
      runs += tx.$later();
      await tx.$queryRaw`SELECT 1`.then(begun);
      const user = await add(tx, `a${i}`);
      await tx.$transaction((nested: Generated) => nested.sample.createMany({ data: [{}, {}] }));
      await tx.sample.createManyAndReturn({ data: [{ real: 1 }, { real: 2 }] }).then(written);
      return user;
    }),
  );
  expect(runs).toBeGreaterThan(4);
  expect(await prisma.user.findMany({ orderBy: { id: 'asc' } })).toEqual(
    made.sort((a, b) => a.id - b.id),
  );
  await Promise.all([
    together(16, () =>
      concurrent.$transaction(async (tx: Generated) => add(tx, `hot ${await tx.user.count()}`)),
    ),
    add(concurrent, 'nested write'),
    concurrent.$transaction([add(concurrent, 'list')]),
  ]);
  expect(await prisma.post.count()).toBe(4 + 16 + 2);
});

test('withConcurrentTransactions does not retry inserts that return no id', async () => {
  const concurrent: Generated = withConcurrentTransactions(open());
  const written = barrier(4);
  let runs = 0;
  await together(4, () =>
    concurrent.$transaction((tx: Generated) =>
      tx.user.createMany({ data: [{ email: `${++runs}` }] }).then(written),
    ),
  );
  expect([runs, await prisma.user.count()]).toEqual([4, 4]);
});

test('with sequences, concurrent transactions that create rows do not conflict', async () => {
  for (const table of ['User', 'Post']) {
    await project.client.sequences.enable(table);
    onTestFinished(async () => void (await project.client.sequences.disable(table)));
  }
  const concurrent = open({ transactionMode: 'concurrent' });
  const written = barrier(4);
  const made = await together<{ id: number }>(4, (i) =>
    concurrent.$transaction((tx: Generated) => add(tx, `a${i}`).finally(written)),
  );
  expect(await prisma.user.findMany({ orderBy: { id: 'asc' } })).toEqual(
    made.sort((a, b) => a.id - b.id),
  );
  expect(await prisma.post.count()).toBe(4);
});

test("with transactionMode 'concurrent', a plain client reports the conflict", async () => {
  const done = open({ transactionMode: 'concurrent' }).$transaction(async (tx: Generated) => {
    await add(tx, 'same');
    await add(prisma, 'same');
  });
  await expect(done).rejects.toMatchObject({ code: 'P2034' });
});

test('a transaction holds the write lock when its callback starts, so the wait counts towards maxWait', async () => {
  await prisma.$transaction(async () => {
    const write = project.client.execute('DELETE FROM Sample', [], { timeoutMs: 200 });
    await expect(write).rejects.toMatchObject({ code: 'TIMEOUT' });
  });
});

test('createMany inserts ten thousand rows', async () => {
  const data = Array.from({ length: 10_000 }, (_, i) => ({ email: `${i}` }));
  expect(await prisma.user.createMany({ data })).toEqual({ count: 10_000 });
});

test('a table rebuild keeps child rows', async () => {
  await add(prisma, 'a');
  const changed = SCHEMA.replace('@unique', '@unique @default("")');
  expect(await migrateTo('2_default', SCHEMA, changed)).toEqual({
    script: expect.stringContaining('DROP TABLE "User"'),
    applied: ['2_default'],
  });
  expect(await prisma.post.count()).toBe(1);
});

test('a migration that Prisma left unfinished blocks further migrations', async () => {
  await project.client.execute(
    "INSERT INTO _prisma_migrations (id, checksum, migration_name) VALUES ('', '', 'half')",
  );
  await expect(migrate(project.client, { migrations: [] })).rejects.toThrow('"half" was started');
});

test('a transaction whose leader dies fails with the retryable code P2034', async () => {
  const doomed = prisma.$transaction(async (tx: Generated) => {
    await add(tx, 'a');
    await project.killLeader();
  });
  await expect(doomed).rejects.toMatchObject({ code: 'P2034' });
  await add(prisma, 'a');
  expect(await prisma.post.count()).toBe(1);
});
