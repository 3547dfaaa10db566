/** Tests that each runner executes. `fake()` installs every fake that the runner has, and the clock never advances. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';

/** The test's process sets it, because no clock here is trustworthy. */
const STARTED_AT = Number(process.env.STARTED_AT);
const NOW = "SELECT unixepoch('subsec') * 1000";
const DATES = [0, Date.UTC(2001, 0), Date.UTC(2150, 0)];

function assertReal(ms) {
  assert.ok(ms >= STARTED_AT - 1000 && ms < STARTED_AT + 3_600_000, `${ms} is not the real date`);
}

async function useClient(db, setSystemTime) {
  await db.execute('CREATE TABLE IF NOT EXISTS t (at)');
  for (const date of DATES) {
    setSystemTime(new Date(date));
    await db.execute('DELETE FROM t');
    await db.transaction((tx) => tx.execute(`INSERT INTO t ${NOW}`), { mode: 'immediate' });
    assertReal(await db.queryValue('SELECT at FROM t'));
    assertReal(await db.queryValue(NOW));
  }
  // These need a timer of the node, its monotonic clock, and a timer of the client.
  const cache = db.cache('sessions');
  await cache.set('ada', 1, { ttlMs: 30 });
  while ((await cache.get('ada')) !== undefined);
  const held = await db.begin({ mode: 'immediate' });
  await assert.rejects(db.execute('DELETE FROM t', [], { timeoutMs: 50 }), { code: 'TIMEOUT' });
  await held.rollback();
}

/** `when` is the step before which the fakes are installed: `import`, `start` or `use`. */
export function defineTests({ test, fake, restore, setSystemTime, when, hasSockets = true }) {
  function scenario(name, run) {
    test(`${name}, faked before the ${when}`, async () => {
      try {
        await run((step) => step === when && fake());
      } finally {
        restore();
      }
    }, 60_000);
  }

  scenario('a node in memory', async (before) => {
    before('import');
    const { startNode } = await import('quorlite');
    before('start');
    const node = await startNode({ storage: 'memory', log: 'warn' });
    before('use');
    await useClient(node.client, setSystemTime);
    await node.shutdown();
  });

  if (hasSockets) {
    scenario('a node on disk and its remote clients', async (before) => {
      before('import');
      const { startNode } = await import('quorlite');
      const { connect } = await import('quorlite/client');
      before('start');
      const node = await startNode({
        dataDir: mkdtempSync('data-'),
        listen: '127.0.0.1:0',
        log: 'warn',
      });
      const db = connect(node.url);
      const overHttp = connect(node.url, { webSocket: false });
      before('use');
      await useClient(db, setSystemTime);
      await useClient(overHttp, setSystemTime);
      await db.close();
      await overHttp.close();
      await node.shutdown();
    });
  }

  scenario('the drivers', async (before) => {
    before('import');
    const { default: Database } = await import('quorlite/better-sqlite3');
    const { default: sqlite3 } = await import('quorlite/sqlite3');
    before('start');
    const db = new Database(`${when}.db`);
    before('use');
    db.exec('CREATE TABLE t (at)');
    for (const date of DATES) {
      setSystemTime(new Date(date));
      assertReal(db.prepare(`INSERT INTO t ${NOW} RETURNING at`).get().at);
      assertReal(db.prepare(NOW).pluck().get());
    }
    await db.backup(`${when}.bak`);
    db.close();

    const other = new sqlite3.Database(`${when}.db`);
    await once(other, 'open');
    const call = (method, ...args) =>
      new Promise((resolve, reject) => {
        other[method](...args, (error, value) => (error ? reject(error) : resolve(value)));
      });
    await call('run', 'INSERT INTO t VALUES (0)');
    assert.equal((await call('get', 'SELECT count(*) AS n FROM t')).n, DATES.length + 1);
    await call('close');
  });
}
