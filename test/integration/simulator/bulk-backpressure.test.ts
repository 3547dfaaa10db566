import { expect, test } from 'vitest';
import { importer } from '../../../src/client/importer.ts';
import { enableImport } from '../../../src/exports/import.ts';
import type { Node } from '../../../src/node/node.ts';
import { openTestConnection } from '../../support/driver-files.ts';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';

const MIB = 2 ** 20;

enableImport();
// Otherwise virtual time would pass while the importer loads.
await importer();

test('a large page commit waits for checkpoints, so that the log in memory stays small', async () => {
  const { connection, exec } = openTestConnection(null);
  await exec(`CREATE TABLE t AS WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT 1 FROM n LIMIT 96)
    SELECT printf('%.*c', ${MIB - 4096}, 'x') FROM n`);
  const file = Buffer.concat([...connection.serialize().chunks]);
  connection.close();
  const cluster = new ServedCluster(1, { size: 1, checkpoint: { bytes: 8 * MIB, ms: 60_000 } });
  const { id } = cluster.elect();
  const { raft } = (cluster.opened(id).service.inside as Node).replica;
  let longest = 0;
  const onProgress = () => void (longest = Math.max(longest, raft.lastIndex - raft.firstIndex));
  await drive(cluster.world, cluster.embedded(id).import(file, { pages: true, onProgress }));
  // The file has 32 parts.
  expect(longest).toBeGreaterThan(4);
  expect(longest).toBeLessThan(18);
});
