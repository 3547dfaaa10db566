/** Records the storage of a Durable Object that was killed with checkpoints and a later write. */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { type Answer, WorkerdProcess } from '../../../support/workerd-kit.ts';
import { deployRelease } from '../released-worker.ts';
import { recordArchive } from './archive.ts';

const CHECKPOINTED = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, n, v)',
  `WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 3000)
    INSERT INTO t SELECT i, 0, printf('%01000d', i) FROM c`,
  'UPDATE t SET n = 1 WHERE id % 100 = 0',
];
/** This write has another effect on another engine. */
const LOGGED = 'CREATE TABLE engine AS SELECT sqlite_version() AS version';

export function recordObjects(release: string): Promise<void> {
  return recordArchive(`${release}-objects`, async (folder) => {
    const worker = await WorkerdProcess.create({}, 10_101);
    async function post(path: string, body: object): Promise<Answer> {
      const response = await worker.post(path, body);
      assert.equal(response.status, 200);
      return response;
    }
    await deployRelease(worker, release);
    await worker.start();
    for (const sql of CHECKPOINTED) {
      await post('/v1/execute', { sql });
      await post('/v1/snapshot', {});
    }
    await post('/v1/execute', { sql: LOGGED });
    const { rows } = await post('/v1/query', { sql: 'SELECT version FROM engine' });
    await worker.kill();
    cpSync(join(worker.folder, 'data'), join(folder, 'checkpointed'), { recursive: true });
    await worker.destroy();
    return { sqlite: rows![0]![0] };
  });
}
