/** A page opens what earlier releases stored, and downloads their SQLite build only if its data or its cluster needs it. */
import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../src/exports/index.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';
import { loadPreviousEngine } from '../../wasm/load/previous-node.ts';
import { browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { CURRENT_VERSION, IS_ADAPTED } from '../support/engine-builds.ts';
import { RELEASED_LEVELS, RELEASES } from '../support/released.ts';
import { writeSiteStorage } from '../support/site-storage.ts';
import { unpackForTest } from '../support/stored-archives.ts';

const VERSION = 'SELECT sqlite_version()';
const PATIENT = { timeoutMs: 60_000 };
const STORAGES = ['opfs', 'indexedDb'];
/** Release 0.5 ran SQLite 3.54. */
const ON_PREVIOUS_ENGINE = '4ece1772';
const ON_CURRENT_ENGINE = RELEASES.filter((release) => RELEASED_LEVELS[release]! >= 6);

async function openSite() {
  ensureBuilt();
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-previous-'));
  const files = await serveFiles(folder);
  const place = { storage: "memory('a')", inWorker: true, config: '{}' };
  const node = browserNode(files.url, place);
  onTestFinished(async () => {
    await node.dispose();
    files.close();
    rmSync(folder, { recursive: true, force: true });
  });
  const deploy = (): void => cpSync(BROWSER_FOLDER, folder, { recursive: true });
  return { folder, files, place, node, deploy, previous: join(folder, 'sqlite3-cold.wasm') };
}

/** A site with what a page of `release` left in `storage` when it crashed. */
async function openStoredSite(release: string, storage: string) {
  const [stored] = unpackForTest(`${release}-browser`);
  const site = await openSite();
  site.deploy();
  await site.node.start();
  await writeSiteStorage(site.node.page(), readFileSync(join(stored, `${storage}.json`), 'utf8'));
  await site.node.page().close();
  site.place.storage = `${storage}('a')`;
  return site;
}

describe.skipIf(NO_CHROMIUM !== null)(`Chromium ${NO_CHROMIUM ?? ''}`, { timeout: 300_000 }, () => {
  test.each(ciOrCampaign(STORAGES.slice(0, 1), STORAGES))(
    'the log of a killed release in %s is replayed, and the engine upgrades',
    async (storage) => {
      const { folder, files, place, node, deploy, previous } = await openStoredSite(
        ON_PREVIOUS_ENGINE,
        storage,
      );
      const db = node.connect();
      rmSync(previous);
      await expect(node.start()).rejects.toThrow('sqlite3-cold.wasm');
      await node.page().close();
      deploy();
      // A page for 0.1 or 0.2 can give each file its own URL.
      const moved = join(folder, 'moved.wasm');
      renameSync(previous, moved);
      const wasm = {
        hot: '/sqlite3-hot.wasm',
        cold: '/moved.wasm',
        trampolines: '/trampolines.wasm',
      };
      place.config = JSON.stringify({ wasm });
      await node.start();
      await expect.poll(() => db.queryValue(VERSION)).toBe(CURRENT_VERSION);
      await expect.poll(() => db.queryValue(IS_ADAPTED)).toBe(1);
      await db.snapshot();
      await db.execute(`INSERT INTO t ${VERSION}`);
      await node.crash();

      files.asked.clear();
      await node.start();
      expect(await db.queryColumn('SELECT * FROM t')).toEqual(['3.54.1', CURRENT_VERSION]);
      expect(files.asked).not.toContain(moved);
    },
  );

  const cases = ON_CURRENT_ENGINE.flatMap((release) =>
    STORAGES.map((storage) => [release, storage] as const),
  );
  // The IndexedDB database of 0.6 has no record of its owner.
  test.each(ciOrCampaign(cases.slice(1, 2), cases))(
    'the log of %s in %s is replayed without it',
    async (release, storage) => {
      const { files, node, previous } = await openStoredSite(release, storage);
      const db = node.connect();
      await node.start();
      await db.execute("INSERT INTO t VALUES ('upgraded')", [], PATIENT);
      await node.crash();
      await node.start();
      expect(await db.queryColumn('SELECT * FROM t', [], PATIENT)).toEqual(['3.55.0', 'upgraded']);
      expect(files.asked).not.toContain(previous);
    },
  );

  test('a replica and a learner of a cluster on the previous engine download it, and a new database does not', async () => {
    const { files, place, node, deploy, previous } = await openSite();
    const db = node.connect();
    deploy();
    await node.start();
    expect(await db.queryValue(VERSION, [], PATIENT)).toBe(CURRENT_VERSION);
    expect(files.asked).not.toContain(previous);

    const secretRaft = 'a secret of the test cluster';
    const server = await startNode({
      storage: 'memory',
      listen: '127.0.0.1:0',
      origins: [files.url],
      secretRaft,
      engine: loadPreviousEngine(),
      extraEngines: [loadSqliteEngine()],
      log: 'silent',
    });
    onTestFinished(() => server.shutdown());
    await server.client.execute(`CREATE TABLE t AS ${VERSION}`);
    const nodes = { 1: server.url, 2: 'http://a.tab' };
    for (const config of [
      { observe: [server.url] },
      { id: 2, role: 'learner', nodes, secretRaft },
    ]) {
      await node.page().close();
      place.config = JSON.stringify(config);
      await node.start();
      await db.ready(PATIENT);
      const both = `${VERSION} UNION ALL SELECT * FROM t`;
      await expect
        .poll(() => db.queryColumn(both, [], { consistency: 'stale' }))
        .toEqual(['3.54.1', '3.54.1']);
    }
  });
});
