/** Records three nodes that are killed under load, before any checkpoint. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '../../../../src/client/contract.ts';
import { eventually, NodeProcess } from '../../../support/process-cluster.ts';
import { releasedClient, releasedCommand } from '../../../support/released.ts';
import { clockFlags, RECORDED_AT } from '../clock.ts';
import { SECRET_API, SECRET_FLAGS } from '../stored-data.ts';
import { logOf, recordArchive } from './archive.ts';

/** The members' addresses are stored, so they are outside the ports that tests use. */
const URLS = [10_101, 10_102, 10_103].map((port) => `http://127.0.0.1:${port}`);
const WRITERS = 4;
const ROWS = 600;

/** Writes that would create the table `refused`. Add those that only a later feature level accepts. */
const REFUSED: readonly string[] = [
  'CREATE TABLE refused (a UNIQUE); INSERT INTO refused VALUES (1), (1)',
];

export interface KilledCluster {
  /** For each writer, the highest number that was acknowledged. One more may have been committed. */
  readonly acknowledged: readonly number[];
  readonly leader: number;
}

function nodesOf(release: string, folder: string): NodeProcess[] {
  const [node, ...args] = releasedCommand(release);
  const command = [node!, ...clockFlags(RECORDED_AT), ...args];
  const members = URLS.map((url, at) => `${at + 1}=${url}`).join();
  return URLS.map((url, at) => {
    const id = String(at + 1);
    const dataDir = join(folder, id);
    const flags = ['--id', id, '--nodes', members, '--data-dir', dataDir, ...SECRET_FLAGS];
    return new NodeProcess(at + 1, url, dataDir, flags, command);
  });
}

/** Writes until a write fails. */
async function write(db: Client, writer: number, acknowledged: number[]): Promise<void> {
  for (let n = 1; ; n++) {
    await db.execute('INSERT INTO written VALUES (?, ?, random())', [writer, n]);
    acknowledged[writer] = n;
  }
}

export function recordCluster(release: string): Promise<void> {
  return recordArchive(`${release}-cluster`, async (folder): Promise<KilledCluster> => {
    const nodes = nodesOf(release, folder);
    await Promise.all(nodes.map((node) => node.start()));
    const db = await releasedClient(release, URLS, { token: SECRET_API, timeoutMs: 10_000 });
    await db.execute('CREATE TABLE written (writer, n, chance)');
    const acknowledged = Array<number>(WRITERS).fill(0);
    const total = (): number => acknowledged.reduce((sum, count) => sum + count);
    const load = Promise.allSettled(acknowledged.map((_, at) => write(db, at, acknowledged)));
    await eventually(() => total() > ROWS / 2);
    for (const sql of REFUSED) await assert.rejects(db.batch(sql), { outcome: 'not-applied' });
    const { leader } = await db.cluster.status();
    const before = total();
    await eventually(() => total() > before + ROWS / 2);
    await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
    await load;
    await db.close().catch(() => {});

    for (const { dataDir } of nodes) {
      for (const sql of REFUSED) assert(logOf(dataDir).includes(sql), `not in the log: ${sql}`);
      const checkpoints = readdirSync(dataDir).filter((name) => /manifest|checkpoint/.test(name));
      assert.deepEqual(checkpoints, []);
    }
    return { acknowledged, leader: leader! };
  });
}
