/**
 * The systems of the vector benchmark. Each opens a database in a directory, and returns:
 *
 * - `insert(first, vectors)`: inserts rows with ids from `first`, in one transaction.
 * - `scan(query)`: the ids of the exact `K` nearest rows.
 * - `bytes()`: the size of the database.
 * - With an index: `createIndex()`, and `searches`, which maps the name of a setting to a function
 *   that applies it and returns a function like `scan`.
 */
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { DIMENSIONS, K } from './data.mjs';

const TABLE = `CREATE TABLE items (id INTEGER PRIMARY KEY, embedding F32_BLOB(${DIMENSIONS}))`;
const INSERT = 'INSERT INTO items (id, embedding) VALUES (?, ?)';
const SCAN = `SELECT id FROM items ORDER BY vector_distance_cos(embedding, ?) LIMIT ${K}`;
const TOP_K = `SELECT id FROM vector_top_k('nearest', ?, ?) LIMIT ${K}`;
/** 256 MiB, which holds the pages of 100,000 rows. */
const CACHE_SIZE = 'PRAGMA cache_size = -262144';

export const SYSTEMS = {
  quorlite,
  'sqlite-vec': sqliteVec,
  pglite,
  libsql: (directory) => libsql(directory, ''),
  'libsql-compact': (directory) =>
    libsql(directory, ", 'compress_neighbors=float8', 'max_neighbors=20'"),
};

async function quorlite(directory) {
  const { startNode } = await import('../../dist/node/index.js');
  const node = await startNode({ dataDir: directory, log: 'error' });
  const db = node.client;
  const long = { timeoutMs: 3_600_000 };
  await db.settings.set({ maxPageCount: 2 ** 22 });
  await db.execute(TABLE);
  const pragma = (name) => db.queryValue(`PRAGMA ${name}`);
  return {
    insert: (first, vectors) =>
      db.txn([{ sql: INSERT, many: vectors.map((vector, at) => [first + at, vector]) }], long),
    scan: (query) => db.queryColumn(SCAN, [query], long),
    bytes: async () => (await pragma('page_count')) * (await pragma('page_size')),
    createIndex: () =>
      db.execute('CREATE INDEX nearest ON items (libsql_vector_idx(embedding))', [], long),
    // A larger k makes the index rank more candidates.
    searches: Object.fromEntries(
      [1, 2, 4, 8].map((times) => [
        times === 1 ? 'default' : `k=${times * K}`,
        () => (query) => db.queryColumn(TOP_K, [query, times * K], long),
      ]),
    ),
    close: () => node.shutdown(),
  };
}

async function openLibsql(directory) {
  const { default: Database } = await import('libsql');
  const db = new Database(join(directory, 'items.db'));
  // As in Quorlite, a commit is synced once.
  db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; ${CACHE_SIZE}`);
  const bytesOf = (vector) => Buffer.from(vector.buffer, vector.byteOffset, vector.byteLength);
  const column = (sql, params) => db.prepare(sql).raw().all(params).flat();
  return {
    db,
    search: (sql, query, ...params) => column(sql, [bytesOf(query), ...params]),
    insert(first, vectors) {
      const insert = db.prepare(INSERT);
      db.transaction(() => {
        for (const [at, vector] of vectors.entries()) {
          insert.run([BigInt(first + at), bytesOf(vector)]);
        }
      })();
    },
    bytes: () => column('PRAGMA page_count', [])[0] * column('PRAGMA page_size', [])[0],
    close: () => db.close(),
  };
}

async function libsql(directory, options) {
  const { db, search, ...common } = await openLibsql(directory);
  db.exec(TABLE);
  return {
    ...common,
    scan: (query) => search(SCAN, query),
    // The build is one transaction, which slows down if it spills into the WAL. It gets half of the memory.
    createIndex: () =>
      db.exec(`PRAGMA journal_mode = DELETE; PRAGMA cache_size = -${Math.floor(totalmem() / 2 / 1024)};
        CREATE INDEX nearest ON items (libsql_vector_idx(embedding${options}));
        PRAGMA journal_mode = WAL; ${CACHE_SIZE}`),
    // The width of its search is fixed when the index is created.
    searches: { default: () => (query) => search(TOP_K, query, BigInt(K)) },
  };
}

async function sqliteVec(directory) {
  const { getLoadablePath } = await import('sqlite-vec');
  const { db, search, ...common } = await openLibsql(directory);
  db.loadExtension(getLoadablePath());
  db.exec(
    `CREATE VIRTUAL TABLE items USING vec0 (id INTEGER PRIMARY KEY, embedding float[${DIMENSIONS}] distance_metric=cosine)`,
  );
  return {
    ...common,
    scan: (query) => search(`SELECT id FROM items WHERE embedding MATCH ? AND k = ${K}`, query),
  };
}

async function pglite(directory) {
  const { PGlite } = await import('@electric-sql/pglite');
  const { vector } = await import('@electric-sql/pglite-pgvector');
  const db = await PGlite.create(directory, { extensions: { vector } });
  // The graph must fit in `maintenance_work_mem`, or the build becomes much slower. PGlite has 2 GiB in all.
  await db.exec(`CREATE EXTENSION vector; SET maintenance_work_mem = '1500MB';
    CREATE TABLE items (id integer PRIMARY KEY, embedding vector(${DIMENSIONS}))`);
  async function nearest(query) {
    const sql = `SELECT id FROM items ORDER BY embedding <=> $1 LIMIT ${K}`;
    return (await db.query(sql, [`[${query}]`])).rows.map(({ id }) => id);
  }
  return {
    insert: (first, vectors) =>
      db.query("COPY items FROM '/dev/blob' (FORMAT binary)", [], {
        blob: new Blob([binaryCopy(first, vectors)]),
      }),
    scan: nearest,
    bytes: async () =>
      Number((await db.query("SELECT pg_total_relation_size('items') AS size")).rows[0].size),
    createIndex: () =>
      db.exec(
        'CREATE INDEX ON items USING hnsw (embedding vector_cosine_ops); SET enable_seqscan = off',
      ),
    searches: Object.fromEntries(
      [10, 20, 40, 80, 160, 320].map((width) => [
        `ef_search=${width}`,
        () => db.exec(`SET hnsw.ef_search = ${width}`).then(() => nearest),
      ]),
    ),
    close: () => db.close(),
  };
}

/** Rows in the binary format of PostgreSQL's COPY, which is big-endian. */
function binaryCopy(first, vectors) {
  const header = 19;
  const vectorBytes = 4 + 4 * DIMENSIONS;
  const out = Buffer.alloc(header + vectors.length * (14 + vectorBytes) + 2);
  out.write('PGCOPY\n\xff\r\n\0', 'latin1');
  let at = header;
  for (const [row, vector] of vectors.entries()) {
    at = out.writeInt16BE(2, at);
    at = out.writeInt32BE(4, at);
    at = out.writeInt32BE(first + row, at);
    at = out.writeInt32BE(vectorBytes, at);
    at = out.writeInt16BE(DIMENSIONS, at) + 2;
    for (const element of vector) at = out.writeFloatBE(element, at);
  }
  out.writeInt16BE(-1, at);
  return out;
}
