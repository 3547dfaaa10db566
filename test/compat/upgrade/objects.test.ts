/** The Durable Objects of every release open in this one, and the newest release reads what this one stores. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createSnapshotStore } from '../../../src/storage/checkpoint/snapshot-store.ts';
import { createMemoryFolder } from '../../../src/storage/memory-folder.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { checkpoint, expectHolds, World } from '../../support/conformance/snapshot-store.ts';
import { CURRENT_VERSION, IS_ADAPTED } from '../../support/engine-builds.ts';
import { NEWEST_RELEASE, RELEASED_LEVELS, RELEASES } from '../../support/released.ts';
import { releasedModule } from '../../support/released-node.ts';
import { unpackForTest } from '../../support/stored-archives.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';
import { bundleAsInGuide } from '../../support/workerd-recipe.ts';
import { deployRelease } from './released-worker.ts';

/** Release 0.5, whose SQLite is now the previous engine. */
const LAST_ON_PREVIOUS_ENGINE = '4ece1772';
const SUM = 'SELECT count(*), sum(n), sum(length(v)) FROM t';
const VERSIONS = 'SELECT version, sqlite_version() FROM engine';

/** A Worker that has not started yet, on a recorded object. Also returns the version of SQLite that wrote it. */
async function workerOn(release: string, name: string): Promise<[WorkerdProcess, string]> {
  const [folder, { sqlite }] = unpackForTest<{ sqlite: string }>(`${release}-objects`);
  const worker = await WorkerdProcess.create();
  onTestFinished(() => worker.destroy());
  cpSync(join(folder, name), join(worker.folder, 'data'), { recursive: true });
  return [worker, sqlite];
}

const IN_CI = [RELEASES[0]!, LAST_ON_PREVIOUS_ENGINE, NEWEST_RELEASE];

test.skipIf(MISSING_WORKERD !== '').each(ciOrCampaign(IN_CI, RELEASES))(
  `release %s ${MISSING_WORKERD}`,
  async (release) => {
    const [worker, sqlite] = await workerOn(release, 'checkpointed');
    await worker.start();
    // The table was created by an entry that is only in the log.
    await expect
      .poll(() => worker.post('/v1/query', { sql: VERSIONS }))
      .toMatchObject({ rows: [[sqlite, CURRENT_VERSION]] });
    const sql = 'UPDATE t SET n = n + 1 WHERE id = 2000';
    expect(await worker.post('/v1/execute', { sql })).toMatchObject({ status: 200 });
    expect(await worker.post('/v1/snapshot', {})).toMatchObject({ status: 200 });
    await worker.kill();
    // The checkpoint now has files of both releases.
    await worker.start();
    expect((await worker.post('/v1/query', { sql: SUM })).rows).toEqual([[3000, 31, 3_000_000]]);
  },
  300_000,
);

test.skipIf(MISSING_WORKERD !== '').each([
  ['the released compatibility date', '"2026-04-01"'],
  [
    'an older date and the flag',
    '"2025-05-31", compatibilityFlags = ["allow_eval_during_startup"]',
  ],
])(
  "workerd replays a release's log with the released modules and %s",
  async (_, date) => {
    const [worker] = await workerOn(LAST_ON_PREVIOUS_ENGINE, 'logged');
    const file = join(worker.folder, 'workerd.capnp');
    const modules = `modules = [
      (name = "worker.js", esModule = embed "worker.js"),
      (name = "sqlite3.wasm", wasm = embed "sqlite3.wasm"),
      (name = "trampolines.wasm", wasm = embed "trampolines.wasm"),
    ]`;
    const config = readFileSync(file, 'utf8')
      .replace(/modules = \[.*?\]/s, modules)
      .replace(/(?<=compatibilityDate = )".*"/, date);
    writeFileSync(file, config);
    bundleAsInGuide(worker.folder);
    await worker.start();
    await expect
      .poll(() => worker.post('/v1/query', { sql: VERSIONS }))
      .toMatchObject({ rows: [['3.54.1', CURRENT_VERSION]] });
    await expect
      .poll(() => worker.post('/v1/query', { sql: IS_ADAPTED }))
      .toMatchObject({ rows: [[1]] });
  },
  300_000,
);

test.skipIf(MISSING_WORKERD !== '')(
  'an object can be rolled back until its feature level rises',
  async () => {
    const variables = () => ({ QUORLITE_FEATURE_LEVEL: String(RELEASED_LEVELS[NEWEST_RELEASE]) });
    const worker = await WorkerdProcess.create({ variables });
    onTestFinished(() => worker.destroy());
    await worker.start();
    await worker.post('/v1/execute', { sql: 'CREATE TABLE t (n, v)' });
    await worker.post('/v1/execute', { sql: "INSERT INTO t VALUES (2, 'abc')" });
    await worker.kill();
    await deployRelease(worker, NEWEST_RELEASE);
    await worker.start();
    expect((await worker.post('/v1/query', { sql: SUM })).rows).toEqual([[1, 2, 3]]);
  },
  300_000,
);

test('the newest release reads the checkpoint files of this one, as in a snapshot', async () => {
  const released = await releasedModule(NEWEST_RELEASE, 'src/storage/checkpoint/snapshot-store.ts');
  const folder = createMemoryFolder({ later: queueMicrotask });
  const world = new World();
  for (let page = 1; page <= 300; page++) world.page(page, page % 251);
  world.set('section', 'key', 'value');
  await checkpoint(createSnapshotStore({ folder }), world);
  expect(expectHolds(released.createSnapshotStore({ folder }), world).fellBack).toBe(false);
}, 300_000);
