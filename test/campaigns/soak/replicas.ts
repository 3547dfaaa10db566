/** Compares the nodes' copies of a database. */
import { createHash } from 'node:crypto';
import type { NodeProcess } from '../../support/process-cluster.ts';
import type { Site } from './site.ts';

/** Checks that all nodes are still there and export the same bytes. Returns their hash. */
export async function compareReplicas(site: Site, database: string): Promise<string> {
  await site.whole();
  const hashes = await Promise.all(
    site.machines.map(({ node }) => exportHash(site, node, database)),
  );
  if (new Set(hashes).size > 1)
    throw new Error(`replicas of ${database} differ: ${hashes.join(', ')}`);
  return hashes[0]!;
}

export async function exportHash(site: Site, node: NodeProcess, database: string): Promise<string> {
  const db = site.connect(node);
  const hash = createHash('sha256');
  try {
    for await (const chunk of db.database(database).export()) hash.update(chunk);
  } finally {
    await db.close();
  }
  return hash.digest('hex');
}
