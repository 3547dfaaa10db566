/** Drizzle's vector columns give the same results on a node as on libSQL. */

import { sql } from 'drizzle-orm';
import { drizzle as overLibsql } from 'drizzle-orm/libsql';
import { type BaseSQLiteDatabase, customType, integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { expect, onTestFinished, test } from 'vitest';
import { drizzle } from '../../../src/exports/drizzle.ts';
import { connect } from '../../../src/exports/index.ts';
import { nodeWith } from '../../support/exports.ts';
import { DIMENSIONS, onBoth, vectorOf } from '../../support/libsql-vectors.ts';
import { libsqlClient } from './libsql-client.ts';

const SEEDS = Array.from({ length: 40 }, (_, seed) => seed);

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
