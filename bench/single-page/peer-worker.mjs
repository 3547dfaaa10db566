/** Runs SQLite's own build or PGlite on OPFS, as the worker's name selects. Each call is one message and its response. */

async function openSqlite() {
  const { default: init } = await import('/node_modules/@sqlite.org/sqlite-wasm/dist/index.mjs');
  const pool = await (await init()).installOpfsSAHPoolVfs({});
  const db = new pool.OpfsSAHPoolDb('/data');
  return (sql, bind) => db.exec({ sql, bind, rowMode: 'object', returnValue: 'resultRows' });
}

async function openPglite() {
  const { PGlite } = await import('../pglite/node_modules/@electric-sql/pglite/dist/index.js');
  const db = await PGlite.create({ dataDir: 'opfs-ahp://data', relaxedDurability: false });
  return async (sql, params) => (await db.query(sql, params)).rows;
}

const opening = globalThis.name === 'pglite' ? openPglite() : openSqlite();

globalThis.onmessage = async ({ data: [sql, params] }) => {
  try {
    const run = await opening;
    postMessage(await run(sql, params));
  } catch (error) {
    reportError(error);
  }
};
