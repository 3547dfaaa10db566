/** Vector stores that were written for libSQL give the same results on a node, unmodified. */
import { LibSQLVectorStore } from '@langchain/community/vectorstores/libsql';
import { Document } from '@langchain/core/documents';
import { LibSQLVector } from '@mastra/libsql';
import { sql } from 'drizzle-orm';
import { drizzle as overLibsql } from 'drizzle-orm/libsql';
import { type BaseSQLiteDatabase, customType, integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { drizzle } from '../../../src/exports/drizzle.ts';
import { connect } from '../../../src/exports/index.ts';
import { nodeWith } from '../../support/exports.ts';
import { DIMENSIONS, libsqlClient, onBoth, vectorOf } from './kit.ts';

const SEEDS = Array.from({ length: 40 }, (_, seed) => seed);

test("Mastra's LibSQLVector", async () => {
  const { actual, expected } = await onBoth(async (url, indexOptions) => {
    const open = (): LibSQLVector => {
      const store = new LibSQLVector({ id: 'test', url });
      onTestFinished(() => store.close());
      return store;
    };
    const indexName = 'notes';
    const writer = open();
    await writer.createIndex({ indexName, dimension: DIMENSIONS });
    await writer.createIndex({ indexName, dimension: DIMENSIONS });
    if (indexOptions !== '') {
      // Mastra cannot set the options of its index.
      await libsqlClient(url).executeMultiple(`DROP INDEX notes_vector_idx;
        CREATE INDEX notes_vector_idx ON notes (libsql_vector_idx(embedding${indexOptions}))`);
    }
    await writer.upsert({
      indexName,
      ids: SEEDS.map(String),
      vectors: SEEDS.map(vectorOf),
      metadata: SEEDS.map((seed) => ({ tenant: seed % 4 })),
    });
    await writer.upsert({ indexName, ids: ['3'], vectors: [vectorOf(103)] });
    await writer.updateVector({ indexName, id: '5', update: { vector: vectorOf(105) } });
    await writer.deleteVector({ indexName, id: '7' });

    // A new store must discover the index. If a query on it fails, Mastra only warns, and scans.
    const store = open();
    const indexed = vi.spyOn(store as never as { queryWithIndex(): unknown }, 'queryWithIndex');
    const search = (seed: number, more: object = {}) =>
      store.query({ indexName, queryVector: vectorOf(seed), topK: 3, ...more });
    const found = [
      await search(103, { includeVector: true }),
      await search(105),
      await search(7),
      await search(9, { filter: { tenant: 2 } }),
    ];
    expect(indexed.mock.settledResults.map(({ type }) => type)).toEqual(Array(4).fill('fulfilled'));
    // The index has too few rows for this filter, so Mastra scans.
    found.push(await search(9, { filter: { tenant: { $in: [1] } }, topK: 20 }));
    await expect(store.upsert({ indexName, vectors: [[1, 2]] })).rejects.toThrow(
      `expects ${DIMENSIONS} dimensions but got 2`,
    );
    const described = [await store.listIndexes(), await store.describeIndex({ indexName })];
    await store.truncateIndex({ indexName });
    found.push(await search(1));
    await store.deleteIndex({ indexName });
    return { found, described, left: await store.listIndexes() };
  });
  expect(actual).toEqual(expected);
  expect(actual.found.slice(0, 2).map(([best]) => best!.id)).toEqual(['3', '5']);
});

test("LangChain's LibSQLVectorStore", async () => {
  const embeddings = {
    embedQuery: async (text: string) => vectorOf(Number(text)),
    embedDocuments: async (texts: string[]) => texts.map((text) => vectorOf(Number(text))),
  };
  const { actual, expected } = await onBoth(async (url, indexOptions) => {
    const db = libsqlClient(url);
    await db.batch([
      `CREATE TABLE vectors (id INTEGER PRIMARY KEY AUTOINCREMENT, content TEXT, metadata TEXT, embedding F32_BLOB(${DIMENSIONS}))`,
      `CREATE INDEX idx_vectors_embedding ON vectors (libsql_vector_idx(embedding${indexOptions}))`,
    ]);
    const store = new LibSQLVectorStore(embeddings, { db, table: 'vectors', column: 'embedding' });
    const ids = await store.addDocuments(
      SEEDS.map((seed) => new Document({ pageContent: `${seed}`, metadata: { odd: seed % 2 } })),
    );
    await store.delete({ ids: [ids[7]!] });
    const found = [
      await store.similaritySearchWithScore('4', 3),
      await store.similaritySearchWithScore('7', 3),
      await store.similaritySearchWithScore('4', 10, { odd: { operator: '=', value: 1 } }),
    ];
    await store.delete({ deleteAll: true });
    found.push(await store.similaritySearchWithScore('4', 3));
    return found.map((list) => list.map(([document, score]) => ({ ...document, score })));
  });
  expect(actual).toEqual(expected);
  expect(actual[0]![0]!.pageContent).toBe('4');
});

/** The column type that Turso's guide to drizzle recommends. It relies on a blob owning its whole buffer. */
const embedding = customType<{ data: number[]; driverData: Buffer }>({
  dataType: () => `F32_BLOB(${DIMENSIONS})`,
  fromDriver: (stored) => [...new Float32Array(stored.buffer)],
  toDriver: (elements) => sql`vector32(${JSON.stringify(elements)})`,
});
const items = sqliteTable('items', { key: integer().primaryKey(), vector: embedding() });

async function useDrizzle(db: BaseSQLiteDatabase<'async', unknown>, indexOptions = '') {
  await db.run(
    sql`CREATE TABLE items (key INTEGER PRIMARY KEY, vector ${sql.raw(items.vector.getSQLType())})`,
  );
  await db.run(
    sql`CREATE INDEX IF NOT EXISTS nearest ON items (libsql_vector_idx(vector${sql.raw(indexOptions)}))`,
  );
  await db.insert(items).values(SEEDS.map((key) => ({ key, vector: vectorOf(key) })));
  const query = sql`vector32(${JSON.stringify(vectorOf(4))})`;
  const distance = sql<number>`vector_distance_cos(${items.vector}, ${query})`;
  return {
    scanned: await db.select({ key: items.key, distance }).from(items).orderBy(distance).limit(3),
    searched: await db
      .select({ key: sql`id`, vector: items.vector })
      .from(sql`vector_top_k('nearest', ${query}, 3)`)
      .leftJoin(items, sql`${items.key} = id`),
  };
}

test("drizzle with a vector column, through libSQL's client and through the adapter", async () => {
  const { actual, expected } = await onBoth((url, indexOptions) =>
    useDrizzle(overLibsql(libsqlClient(url)), indexOptions),
  );
  expect(actual).toEqual(expected);
  expect(actual.searched[0]).toEqual({ key: 4, vector: vectorOf(4).map(Math.fround) });

  const remote = connect((await nodeWith()).url);
  onTestFinished(() => remote.close());
  for (const client of [remote, (await nodeWith()).db]) {
    // The adapter's types come from the root package's copy of drizzle.
    expect(await useDrizzle(drizzle(client) as never)).toEqual(expected);
  }
});
