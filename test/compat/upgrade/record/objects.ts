/** Records the storage of Durable Objects that were killed with writes in their logs. */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { CHANGED_BY_SWITCH } from '../../../support/engine-builds.ts';
import { LAST_ON_PREVIOUS_ENGINE } from '../../../support/released.ts';
import { WorkerdProcess } from '../../../support/workerd-kit.ts';
import { deployRelease } from '../released-worker.ts';
import { recordArchive } from './archive.ts';

/** Runs each of `checkpointed` and takes a checkpoint after it, then runs `logged`. Returns the version of SQLite. */
async function recordObject(
  release: string,
  folder: string,
  checkpointed: readonly string[],
  logged: readonly string[],
): Promise<unknown> {
  const worker = await WorkerdProcess.create({}, 10_101);
  async function post(path: string, body: object) {
    const response = await worker.post(path, body);
    assert.equal(response.status, 200);
    return response;
  }
  await deployRelease(worker, release);
  await worker.start();
  for (const sql of checkpointed) {
    await post('/v1/execute', { sql });
    await post('/v1/snapshot', {});
  }
  for (const sql of logged) await post('/v1/execute', { sql });
  const { rows } = await post('/v1/query', { sql: 'SELECT sqlite_version()' });
  await worker.kill();
  cpSync(join(worker.folder, 'data'), folder, { recursive: true });
  await worker.destroy();
  return rows![0]![0];
}

export function recordObjects(release: string): Promise<void> {
  return recordArchive(`${release}-objects`, async (folder) => {
    const checkpointed = [
      'CREATE TABLE t (id INTEGER PRIMARY KEY, n, v)',
      `WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 3000)
        INSERT INTO t SELECT i, 0, printf('%01000d', i) FROM c`,
      'UPDATE t SET n = 1 WHERE id % 100 = 0',
    ];
    // This write has another effect on another engine.
    const logged = ['CREATE TABLE engine AS SELECT sqlite_version() AS version'];
    const sqlite = await recordObject(release, join(folder, 'checkpointed'), checkpointed, logged);
    if (release === LAST_ON_PREVIOUS_ENGINE)
      await recordObject(
        release,
        join(folder, 'logged'),
        [],
        [...logged, ...CHANGED_BY_SWITCH.split(';')],
      );
    return { sqlite };
  });
}
