/** A graceful shutdown of the leader under load causes one planned election and no failed call. */
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../../../test/support/process-cluster.ts';
import type { LogFields, Logger } from '../../platform/logger.ts';
import { connect } from '../servers/connect.ts';
import type { RunningNode } from '../servers/running-node.ts';
import { startNode } from './start-node.ts';

const IDS = [1, 2, 3];
const running = new Map<number, RunningNode>();

afterEach(async () => {
  await Promise.all([...running.values()].map((node) => node.shutdown()));
  running.clear();
});

/** A logger that records role changes. */
function rolesOf(roles: string[]): Logger {
  const note = (event: string, fields: LogFields = {}): void => {
    if (event === 'role') roles.push(String(fields['role']));
  };
  return { debug: () => {}, info: note, warn: () => {}, error: () => {} };
}

test('leadership moves before the connections of peers and clients close', async () => {
  const urls = (await freePorts(IDS.length)).map((port) => `http://127.0.0.1:${port}`);
  const nodes = Object.fromEntries(IDS.map((id, i) => [id, urls[i]!]));
  const roles: string[] = [];
  await Promise.all(
    IDS.map(async (id) => {
      const node = await startNode({ id, nodes, storage: 'memory', log: rolesOf(roles) });
      running.set(id, node);
    }),
  );
  const db = connect(urls);
  await db.execute('CREATE TABLE t (n INTEGER)');
  let written = 0;
  let stopped = false;
  const writer = (async () => {
    while (!stopped) await db.execute('INSERT INTO t VALUES (?)', [++written]);
  })();
  // The node with the smaller replica id dials, so the one with the largest id has accepted all of
  // its links.
  const { members } = await db.cluster.status();
  const last = members.reduce((a, b) => (b.replica > a.replica ? b : a)).id;
  await db.cluster.transfer(last);
  roles.length = 0;
  await running.get(last)!.shutdown();
  running.delete(last);
  const before = written;
  await expect.poll(() => written).toBeGreaterThan(before + 5);
  stopped = true;
  await writer;
  expect(roles).not.toContain('preCandidate');
  expect(roles.filter((role) => role === 'leader')).toHaveLength(1);
  expect(await db.query('SELECT count(*) AS rows, max(n) AS last FROM t')).toMatchObject([
    { rows: written, last: written },
  ]);
  await db.close();
});
