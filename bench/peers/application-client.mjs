/**
 * Client process with an application's loads, for Quorlite or PostgreSQL through its usual client. A load whose name ends
 * in `Delayed` goes through the relay.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { serveLoads } from './client-protocol.mjs';
import { ordersMix, ordersSchema } from './orders.mjs';
import { STORED_FUNCTIONS, storedFunctionMix, txnMix } from './orders-one-call.mjs';

const { root, port, delayedPort, token, mode, readLeaseMs, sequences, config } = JSON.parse(
  process.argv[2],
);
const ACCOUNTS = 100_000;
const READ = 'SELECT balance FROM account WHERE id = $1';
const PAY = 'UPDATE account SET balance = $1 WHERE id = $2';
const NOTE = 'INSERT INTO history (account, delta) VALUES ($1, $2)';
const NOTE_WITH_ID = 'INSERT INTO numbered (account, delta) VALUES ($1, $2) RETURNING id';

/** The tables whose ids are generated. */
const GENERATING = ['history', 'numbered', 'orders', 'line', 'payment'];

const anyAccount = () => 1 + Math.floor(Math.random() * ACCOUNTS);

function schema(serial, autoincrement) {
  return `
    CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER);
    CREATE TABLE history (id ${serial}, account INTEGER, delta INTEGER);
    CREATE TABLE numbered (id ${autoincrement}, account INTEGER, delta INTEGER);
    INSERT INTO account WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ACCOUNTS}) SELECT i, 100 FROM n;
    ${ordersSchema(serial)}; ANALYZE`;
}

/** With a `config`, the application embeds that node. */
async function quorlite(port, config) {
  const load = (name) => import(pathToFileURL(join(root, `dist/node/${name}.js`)));
  const [{ connect, ref }, { drizzle }] = await Promise.all([load('client'), load('drizzle')]);
  const { sqliteTable: table, integer } = await import('drizzle-orm/sqlite-core');
  const db = config
    ? (await (await load('index')).startNode(config)).client
    : connect(`http://127.0.0.1:${port}`, { token, followLeader: false, timeoutMs: 60_000 });
  const builders = { table, integer, generatedId: () => integer().primaryKey() };
  const [read, pay, note, noteWithId] = [READ, PAY, NOTE, NOTE_WITH_ID].map((sql) =>
    sql.replace(/\$\d/g, '?'),
  );
  return {
    async create() {
      await db.batch(schema('INTEGER PRIMARY KEY', 'INTEGER PRIMARY KEY AUTOINCREMENT'));
      for (const table of sequences ? GENERATING : []) await db.sequences.enable(table);
      if (readLeaseMs) await db.settings.set({ readLeaseMs });
    },
    insert: () => db.execute(note, [anyAccount(), 1]),
    read: (consistency) => db.query(read, [anyAccount()], { consistency }),
    transfer: (id, returnsId) =>
      db.transaction(
        async (tx) => {
          await tx.execute(pay, [(await tx.queryValue(read, [id])) + 1, id]);
          await tx.execute(returnsId ? noteWithId : note, [id, 1]);
        },
        { mode },
      ),
    orders: ordersMix(drizzle(db, { transactionMode: mode }), builders),
    ordersInOneCall: txnMix(db, ref),
  };
}

/** Statements are prepared, and transactions use the default isolation level with row locks. */
async function postgres(port) {
  const { Pool } = await import('pg');
  const { drizzle } = await import('drizzle-orm/node-postgres');
  const { pgTable: table, integer, serial } = await import('drizzle-orm/pg-core');
  const address = { host: '127.0.0.1', port, user: 'bench', database: 'postgres', max: 64 };
  const pool = new Pool(address);
  // Stored functions keep their plans. One that was made for a nearly empty table would scan it for the whole run.
  const indexedPool = new Pool({ ...address, options: '-c enable_seqscan=off' });
  const prepared = (on, text, values) => on.query({ name: text.slice(-63), text, values });
  const builders = { table, integer, generatedId: () => serial().primaryKey() };
  return {
    async create() {
      await pool.query(schema('serial PRIMARY KEY', 'serial PRIMARY KEY'));
      await pool.query(STORED_FUNCTIONS);
    },
    insert: () => prepared(pool, NOTE, [anyAccount(), 1]),
    read: () => prepared(pool, READ, [anyAccount()]),
    async transfer(id, returnsId) {
      const client = await pool.connect();
      await client.query('BEGIN');
      const { rows } = await prepared(client, `${READ} FOR UPDATE`, [id]);
      await prepared(client, PAY, [rows[0].balance + 1, id]);
      await prepared(client, returnsId ? NOTE_WITH_ID : NOTE, [id, 1]);
      await client.query('COMMIT');
      client.release();
    },
    orders: ordersMix(drizzle(pool), builders),
    ordersInOneCall: storedFunctionMix((sql, params) => prepared(indexedPool, sql, params)),
  };
}

const open = root === undefined ? postgres : quorlite;
const [direct, delayed] = [await open(port, config), await open(delayedPort)];
await direct.create();
await serveLoads({
  insert: direct.insert,
  read: () => direct.read('linearizable'),
  sessionRead: () => direct.read('session'),
  transfer: () => direct.transfer(anyAccount()),
  transferWithId: () => direct.transfer(anyAccount(), true),
  transferDelayed: () => delayed.transfer(anyAccount()),
  hotRow: () => direct.transfer(1),
  hotRowDelayed: () => delayed.transfer(1),
  orders: direct.orders,
  ordersDelayed: delayed.orders,
  ordersInOneCall: direct.ordersInOneCall,
  ordersInOneCallDelayed: delayed.ordersInOneCall,
});
process.exit(0);
