/** Every field type of Prisma in every position, compared with Prisma's libSQL adapter. */
import { join } from 'node:path';
import { PrismaLibSql } from '@prisma/adapter-libsql';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { PrismaQuorlite } from '../../../../src/exports/prisma.ts';
import { useProject } from '../../../support/orm-cluster.ts';
import { useClients } from './node.ts';
import {
  type Case,
  differences,
  FAILS,
  type Outcomes,
  outcomesOf,
  printed,
  storedForm,
} from './outcomes.ts';

// biome-ignore lint/suspicious/noExplicitAny: the client and its types are generated while the tests run
type Generated = any;
type Positions = { [name: string]: (db: Generated) => Generated };

const DATES = ['1969-12-31T23:59:58Z', '2027-01-05T12:00:01.234Z', '2027-01-05T12:00:02Z'].map(
  (text) => new Date(text),
);

/** The table holds the first value, the last one and NULL. The cases use the second value. */
const TYPES: { [type: string]: [declared: string, values: unknown[]] } = {
  Int: ['INTEGER', [-8, 2, 100]],
  BigInt: ['BIGINT', [-8n, 2n, 2n ** 60n + 4n]],
  Float: ['REAL', [-7, 2, 2.5]],
  Decimal: ['DECIMAL', ['-7', 2, '2.5']],
  Boolean: ['BOOLEAN', [false, true, true]],
  String: ['TEXT', ['', '42', 'é😀']],
  DateTime: ['DATETIME', DATES],
  Bytes: ['BLOB', [[], [0, 255], [1]].map((bytes) => Uint8Array.from(bytes))],
  Json: ['JSONB', [{ a: 1 }, 2, { a: 2.5 }]],
};
const NUMERIC = ['Int', 'BigInt', 'Float', 'Decimal'];

const project = useProject(0);
const clients = useClients();
let PrismaClient: Generated;

beforeAll(async () => {
  const models = Object.keys(TYPES).map((type) => `model Of${type} {\n id Int @id\n v ${type}?\n}`);
  project.write(
    'prisma/schema.prisma',
    `generator client {\n provider = "prisma-client"\n output = "../generated"\n}
    datasource db {\n provider = "sqlite"\n}\n${models.join('\n')}`,
  );
  await project.tool('prisma', 'generate', '--no-hints');
  ({ PrismaClient } = await import(join(project.folder, 'generated', 'client.ts')));
});

function positionsOf(type: string, value: unknown): Positions {
  const t = (db: Generated) => db[`of${type}`];
  const where = (v: unknown) => (db: Generated) => t(db).findMany({ where: { v } });
  const having = (v: unknown) => (db: Generated) => t(db).groupBy({ by: ['id'], having: { v } });
  const set = (v: unknown) => (db: Generated) => t(db).updateManyAndReturn({ data: { v } });
  const raw = (sql: string) => (db: Generated) =>
    db.$queryRawUnsafe(sql.replace('$t', `Of${type}`), value);
  const isOrdered = !['Boolean', 'Bytes', 'Json'].includes(type);
  return {
    findMany: (db) => t(db).findMany({ orderBy: { id: 'desc' }, take: 2, skip: 1 }),
    equals: where({ equals: value }),
    not: where({ not: value }),
    'raw comparison': raw('SELECT * FROM $t WHERE v < ?'),
    'raw arithmetic': raw('SELECT id FROM $t WHERE abs(v / ?) > 3'),
    'write: create': (db) => t(db).create({ data: { id: 4, v: value } }),
    'write: createMany': (db) => t(db).createMany({ data: [4, 5].map((id) => ({ id, v: value })) }),
    'write: set': set(value),
    'write: upsert': (db) =>
      t(db).upsert({ where: { id: 1 }, create: { id: 1 }, update: { v: value } }),
    'write: raw': raw('UPDATE $t SET v = ? RETURNING *'),
    ...(type !== 'Json' && {
      'min and max': (db) => t(db).aggregate({ _min: { v: true }, _max: { v: true } }),
      groupBy: (db) => t(db).groupBy({ by: ['v'], _count: true }),
      'having max equals': having({ _max: { equals: value } }),
    }),
    ...(isOrdered && {
      lt: where({ lt: value }),
      notIn: where({ notIn: [value] }),
      cursor: (db) => t(db).findMany({ cursor: { id: 2 }, orderBy: { v: 'desc' } }),
      'having max': having({ _max: { gt: value } }),
      'write: delete': (db) => t(db).deleteMany({ where: { v: { lt: value } } }),
    }),
    ...(NUMERIC.includes(type) && {
      'sum and avg': (db) => t(db).aggregate({ _sum: { v: true }, _avg: { v: true } }),
      'having sum': having({ _sum: { gt: value } }),
      'having avg': having({ _avg: { gt: -8.5 } }),
      'write: increment': set({ increment: value }),
      'write: decrement': set({ decrement: value }),
      'write: multiply': set({ multiply: value }),
      'write: divide': set({ divide: value }),
    }),
    ...(type === 'BigInt' && { 'beyond 64 bits': where({ lt: 2 ** 63 }) }),
    ...(type === 'Json' && {
      'path equals': where({ path: '$.a', equals: 1 }),
      'path not': where({ path: '$.a', not: value }),
    }),
  };
}

async function prepare(type: string, options: object = {}) {
  const url = `file:${join(project.folder, `${type}.db`)}`;
  const adapters = [
    new PrismaLibSql({ url, intMode: 'bigint' }, options),
    new PrismaQuorlite(clients.remote, options),
    new PrismaQuorlite(clients.embedded, options),
  ];
  const [theirs, remote, embedded] = adapters.map((adapter) => new PrismaClient({ adapter }));
  onTestFinished(() => theirs.$disconnect());
  await theirs.$queryRawUnsafe('PRAGMA synchronous = OFF');
  for (const db of [theirs, remote]) {
    await db.$executeRawUnsafe(`DROP TABLE IF EXISTS Of${type}`);
    await db.$executeRawUnsafe(
      `CREATE TABLE Of${type} (id INTEGER PRIMARY KEY, v ${TYPES[type]![0]})`,
    );
  }
  return { theirs, remote, embedded };
}

test.each<[string, object]>([
  ...Object.keys(TYPES).map((type): [string, object] => [type, {}]),
  ['DateTime', { timestampFormat: 'unixepoch-ms' }],
])('%s %j', async (type, options) => {
  const { theirs, remote, embedded } = await prepare(type, options);
  const [first, value, last] = TYPES[type]![1];
  const cases = Object.entries(positionsOf(type, value)).map(([name, run]) => ({
    name,
    run,
    writes: name.startsWith('write'),
  }));
  function record(db: Generated, run: (one: Case<Generated>) => Generated): Promise<Outcomes> {
    return outcomesOf(cases, {
      run,
      async reset() {
        await db[`of${type}`].deleteMany();
        await db[`of${type}`].createMany({
          data: [first, last, undefined].map((v, i) => ({ id: i + 1, v })),
        });
      },
      stored: () => db.$queryRawUnsafe(`SELECT ${storedForm('v')} AS v FROM Of${type}`),
    });
  }

  const expected = await record(theirs, (one) => one.run(theirs));
  expect(Object.keys(expected).filter((name) => expected[name] === FAILS)).toEqual([]);
  // libSQL's adapter passes an aggregate of milliseconds on as a string, which Prisma cannot parse.
  if ('timestampFormat' in options)
    expected['min and max'] = printed({ _min: { v: first }, _max: { v: last } });
  const inBatch = async (one: Case<Generated>) => (await remote.$transaction([one.run(remote)]))[0];
  const inTransaction = (one: Case<Generated>) => embedded.$transaction(one.run);
  expect(differences(await record(remote, (one) => one.run(remote)), expected)).toEqual({});
  expect(differences(await record(remote, inBatch), expected)).toEqual({});
  expect(differences(await record(embedded, inTransaction), expected)).toEqual({});
});

describe("arithmetic on integer fields is exact, unlike in Prisma's adapter", () => {
  const big = 2n ** 60n + 4n;
  test.each([
    ['BigInt', big, { increment: 1 }, big + 1n],
    ['BigInt', big, { decrement: 1 }, big - 1n],
    ['BigInt', big, { multiply: 3 }, big * 3n],
    ['BigInt', big, { divide: 3 }, big / 3n],
    ['BigInt', 1n, { increment: 2 ** 60 }, 2n ** 60n + 1n],
    ['Int', 7, { divide: 2 }, 3],
  ])('%s %s %j', async (type, from, change, to) => {
    const { remote, embedded } = await prepare(type);
    const update = (db: Generated) =>
      db[`of${type}`].update({ where: { id: 1 }, data: { v: change } });
    for (const run of [() => update(remote), () => embedded.$transaction(update)]) {
      await clients.embedded.execute(`REPLACE INTO Of${type} VALUES (1, ?)`, [from]);
      expect(await run()).toEqual({ id: 1, v: to });
      expect(await clients.embedded.queryValue(`SELECT v FROM Of${type}`)).toBe(to);
    }
  });
});

test("an error's message includes its hint", async () => {
  const { remote } = await prepare('String');
  await remote.ofString.create({ data: { id: 1, v: 'a' } });
  const pattern = 'я'.repeat(30_000);
  const found = remote.ofString.findMany({ where: { v: { contains: pattern } } });
  await expect(found).rejects.toThrow('patternBytes');
  await expect(remote.$queryRaw`SELECT v LIKE ${pattern} FROM OfString`).rejects.toThrow(
    'patternBytes',
  );
});
