/** Vector stores that were written for libSQL give the same results on a node, unmodified. */
import { LibSQLVectorStore } from '@langchain/community/vectorstores/libsql';
import { Document } from '@langchain/core/documents';
import { type Client, createClient } from '@libsql/client';
import { LibSQLVector } from '@mastra/libsql';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DIMENSIONS, onBoth, vectorOf } from '../../support/libsql-vectors.ts';

const SEEDS = Array.from({ length: 40 }, (_, seed) => seed);

/** A client that is closed with the test. */
function libsqlClient(url: string): Client {
  const client = createClient({ url });
  onTestFinished(() => client.close());
  return client;
}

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
