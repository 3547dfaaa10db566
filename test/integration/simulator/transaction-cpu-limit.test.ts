/** The step budget of interactive transactions on nodes with a CPU limit, as in Durable Objects. */
import { expect, test } from 'vitest';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';

/** About 4,700 steps. */
const LONG = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000)
  INSERT INTO t (v) SELECT count(*) FROM n`;

test.each([
  [1, 'ok'],
  [3, 'SQL_TIMEOUT'],
])('among %i limited nodes, a callback above hardSteps is %s without slow', async (size, code) => {
  const cluster = new ServedCluster(6, { size, cpuMs: { 1: 30_000 } });
  const { id } = cluster.elect();
  cluster.execute(id, 'CREATE TABLE t (v)');
  const { hardSteps } = cluster.opened(id).service.settings();
  expect(hardSteps).toBeLessThan(4700);
  const done = cluster.embedded(id).transaction(async (tx) => void tx.execute(LONG));
  const outcome = done.then(
    () => 'ok',
    (error) => error.code,
  );
  expect(await drive(cluster.world, outcome)).toBe(code);
  cluster.converge();
  expect(cluster.rows(id, 'SELECT count(*) FROM t')).toEqual([[code === 'ok' ? 1 : 0]]);
});
