/** Writes markers through many features, and searches every stored byte for them. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import type { Client } from '../../src/client/contract.ts';

/** The features through which `fill` writes a marker. */
export const FEATURES: readonly string[] = [
  'cache',
  'counter',
  'error',
  'import',
  'key',
  'lock',
  'row',
  'session',
  'sort',
  'word',
];

/** The features whose marker `zq${owner}FEATURE` is in any file below `folder`. */
export function found(folder: string, owner: string): string[] {
  const features = new Set<string>();
  for (const name of existsSync(folder)
    ? readdirSync(folder, { recursive: true, encoding: 'utf8' })
    : []) {
    const path = join(folder, name);
    if (!statSync(path, { throwIfNoEntry: false })?.isFile()) continue;
    let bytes = readFileSync(path);
    // A backup object is a header line and a body, which is gzip unless it is a record of the cluster.
    const body = bytes.subarray(bytes.indexOf(10) + 1);
    if (bytes.toString('latin1', 0, 15) === 'quorlite-backup' && body[0] === 0x1f)
      bytes = Buffer.concat([bytes, gunzipSync(body)]);
    for (const [, feature] of bytes
      .toString('latin1')
      .matchAll(new RegExp(`zq${owner}([a-z]+?)qz`, 'g')))
      features.add(feature!);
  }
  return [...features].sort();
}

async function post(url: string, key: string, sql: string, params: string[] = []): Promise<void> {
  const headers = { 'content-type': 'application/json', 'idempotency-key': key };
  const response = await fetch(`${url}/v1/execute`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ sql, params }),
  });
  await response.text();
}

/** Writes markers, and returns the function that deletes them. `url` is that of the database. */
export async function fill(db: Client, url: string, owner: string): Promise<() => Promise<void>> {
  const marker = (feature: string): string => `zq${owner}${feature}qz`;
  await db.batch(`CREATE TABLE people (id INTEGER PRIMARY KEY, name TEXT, embedding F32_BLOB(2));
    CREATE INDEX by_name ON people (name); CREATE INDEX near ON people (libsql_vector_idx(embedding));
    CREATE VIRTUAL TABLE notes USING fts5 (body); INSERT INTO notes VALUES ('stays')`);
  // Scattered ids split pages, which leaves copies of cells in their unused space.
  await db.execute(
    `INSERT INTO people SELECT value * 7919 % 3001, iif(value % 2, ?, 'stays') || hex(randomblob(40)), vector32('[1,2]')
      FROM generate_series(1, 3000)`,
    [marker('row')],
  );
  await db.execute('INSERT INTO notes VALUES (?)', [marker('word')]);
  await db.execute(
    'CREATE TABLE sorted AS SELECT ? || hex(randomblob(200)) AS v FROM generate_series(1, 2000) ORDER BY 1',
    [marker('sort')],
  );
  await db.import(new Blob([`name\n${marker('import')}\n`]).stream(), { table: 'imported' });
  await db.cache('people').set('stays', 'stays');
  await db.cache('people').set('leaves', marker('cache'));
  await db.counter(marker('counter')).set(1);
  await (await db.lock('people', { owner: marker('lock') })).release();
  await post(url, 'rows', 'INSERT INTO people (name) VALUES (?) RETURNING name', [marker('key')]);
  await post(url, 'error', "INSERT INTO people (name) VALUES (json_extract('{}', ?))", [
    marker('error'),
  ]);
  await db.execute('INSERT INTO people (name) VALUES (?) RETURNING name', [marker('session')]);
  await db.execute('ANALYZE');
  return async () => {
    await db.cache('people').delete('leaves');
    await db.counter(marker('counter')).delete();
    await db.batch(
      "DELETE FROM notes WHERE body <> 'stays'; DROP TABLE sorted; DROP TABLE imported",
    );
    await db.execute("DELETE FROM people WHERE name NOT LIKE 'stays%' RETURNING name");
  };
}
