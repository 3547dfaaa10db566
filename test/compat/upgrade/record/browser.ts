/** Records both storages of a web page that crashed with a checkpoint and a later write. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { browserNode } from '../../../support/browser-kit.ts';
import { serveFiles } from '../../../support/chromium.ts';
import { CHANGED_BY_SWITCH } from '../../../support/engine-builds.ts';
import { bundleReleaseForBrowsers } from '../../../support/released.ts';
import { readSiteStorage } from '../../../support/site-storage.ts';
import { recordArchive } from './archive.ts';

export function recordBrowser(release: string): Promise<void> {
  return recordArchive(`${release}-browser`, async (folder) => {
    const bundle = mkdtempSync(join(tmpdir(), 'quorlite-bundle-'));
    bundleReleaseForBrowsers(release, bundle);
    const files = await serveFiles(bundle);
    let sqlite: unknown;
    for (const storage of ['opfs', 'indexedDb']) {
      const place = { storage: `${storage}('a')`, inWorker: true };
      const node = browserNode(files.url, place);
      const db = node.connect();
      await node.start();
      await db.execute('CREATE TABLE t (version)', [], { timeoutMs: 60_000 });
      await db.batch(CHANGED_BY_SWITCH);
      await db.snapshot();
      await db.execute('INSERT INTO t SELECT sqlite_version()');
      sqlite = await db.queryValue('SELECT version FROM t');
      await node.crash();
      place.storage = "memory('reader')";
      await node.start();
      writeFileSync(join(folder, `${storage}.json`), await readSiteStorage(node.page()));
      await node.dispose();
    }
    files.close();
    rmSync(bundle, { recursive: true });
    return { sqlite };
  });
}
