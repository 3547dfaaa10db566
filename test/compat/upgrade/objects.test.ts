/** A Durable Object that an earlier release wrote opens in this one, and checkpoint files open in both. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createSnapshotStore } from '../../../src/storage/checkpoint/snapshot-store.ts';
import { createMemoryFolder } from '../../../src/storage/memory-folder.ts';
import { checkpoint, expectHolds, World } from '../../support/conformance/snapshot-store.ts';
import { RELEASES, releasedBuild } from '../../support/released.ts';
import { releasedModule } from '../../support/released-node.ts';
import { bundleWorker, MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';

const SUM = 'SELECT count(*), sum(n), sum(length(v)) FROM t';

test.skipIf(MISSING_WORKERD !== '').each(RELEASES)(
  `release %s ${MISSING_WORKERD}`,
  async (commit) => {
    const released = releasedBuild(commit);
    const worker = await WorkerdProcess.create();
    onTestFinished(() => worker.destroy());
    const { exports } = JSON.parse(readFileSync(join(released, 'package.json'), 'utf8'));
    const source = exports['./worker'].default.replace(/dist\/(.*)\.js$/, '$1.ts');
    const module = JSON.stringify(join(released, source));
    const entry = join(worker.folder, 'released.js');
    writeFileSync(
      entry,
      `import { createWorker } from ${module};
       export { QuorliteNode } from ${module};
       export default createWorker();`,
    );
    await bundleWorker(worker.folder, { entry, strict: false });
    const trampolines = join(released, 'wasm/sqlite/trampolines.wasm');
    copyFileSync(trampolines, join(worker.folder, 'trampolines.wasm'));

    async function write(sql: string): Promise<void> {
      expect(await worker.post('/v1/execute', { sql })).toMatchObject({ status: 200 });
      expect(await worker.post('/v1/snapshot', {})).toMatchObject({ status: 200 });
    }
    await worker.start();
    await write('CREATE TABLE t (id INTEGER PRIMARY KEY, n, v)');
    await write(`WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 3000)
      INSERT INTO t SELECT i, 0, randomblob(1000) FROM c`);
    await write('UPDATE t SET n = 1 WHERE id % 100 = 0');
    await worker.kill();

    await bundleWorker(worker.folder);
    await worker.start();
    await write('UPDATE t SET n = n + 1 WHERE id = 2000');
    await worker.kill();
    // The checkpoint now has files of both releases.
    await worker.start();
    expect((await worker.post('/v1/query', { sql: SUM })).rows).toEqual([[3000, 31, 3_000_000]]);
  },
  300_000,
);

test.each(RELEASES)(
  'release %s reads the checkpoint files of this one, as in a snapshot',
  async (commit) => {
    const released = await releasedModule(commit, 'src/storage/checkpoint/snapshot-store.ts');
    const folder = createMemoryFolder({ later: queueMicrotask });
    const world = new World();
    for (let page = 1; page <= 300; page++) world.page(page, page % 251);
    world.set('section', 'key', 'value');
    await checkpoint(createSnapshotStore({ folder }), world);
    expect(expectHolds(released.createSnapshotStore({ folder }), world).fellBack).toBe(false);
  },
  300_000,
);
