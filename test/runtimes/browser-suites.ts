/** Runs the storage suites in a browser worker, on the real OPFS and IndexedDB. */

import type { FileFolder } from '../../src/platform/files.ts';
import { createBrowserPlatform } from '../../src/runtime/browser/platform.ts';
import { deleteIdb } from '../../src/runtime/browser/storage/idb-connection.ts';
import { type IdbDatabase, openIdb } from '../../src/runtime/browser/storage/idb-database.ts';
import { openIdbFolder } from '../../src/runtime/browser/storage/idb-folder.ts';
import { openIdbLog } from '../../src/runtime/browser/storage/idb-log.ts';
import { hasOpfs } from '../../src/runtime/browser/storage/locations.ts';
import { openOpfsFolder } from '../../src/runtime/browser/storage/opfs-files.ts';
import { createSnapshotStore } from '../../src/storage/checkpoint/snapshot-store.ts';
import { createFileLogStore } from '../../src/storage/file-log/file-log.ts';
import { createIdentityStore } from '../../src/storage/identity.ts';
import { testIdentityStore } from '../support/conformance/identity-store.ts';
import { testLogStore } from '../support/conformance/log-store.ts';
import { testPagesInPrivateFiles } from '../support/conformance/private-files.ts';
import { testSnapshotStore } from '../support/conformance/snapshot-store.ts';
import { runAll } from './vitest-in-browser.ts';

const FOLDERS = 80;
const SEGMENT_BYTES = 64 * 1024;
/** Scales the randomized suite of the page store. */
const EFFORT = Number(new URL(import.meta.url).searchParams.get('effort'));
const platform = createBrowserPlatform();
/** Null where there are no private files; private windows may have them by name and give none. */
const root = hasOpfs() ? await navigator.storage.getDirectory().catch(() => null) : null;
const folders: FileFolder[] = [];
const inDatabases: FileFolder[] = [];
let databases = 0;

function folder(): FileFolder {
  return folders.pop()!;
}

testLogStore('IndexedDB', () => {
  const name = `suite-${++databases}`;
  let open: IdbDatabase | null = null;
  return {
    slackBytes: 0,
    async store() {
      await new Promise<void>((resolve) => (open ? open.close(() => resolve()) : resolve()));
      open = await openIdb(name);
      return openIdbLog(open, platform.clock);
    },
    async destroy() {
      await new Promise<void>((resolve) => (open ? open.close(() => resolve()) : resolve()));
      await deleteIdb(name);
    },
  };
});

testSnapshotStore(
  'in IndexedDB',
  () => {
    const home = inDatabases.pop()!;
    return { store: () => createSnapshotStore({ folder: home }), destroy: () => {} };
  },
  2,
);

function testFiles(): void {
  testLogStore('file log in private files', () => {
    const home = folder();
    const { clock, timers, entropy } = platform;
    const sync = { mode: 'durable' } as const;
    return {
      slackBytes: 4 * SEGMENT_BYTES,
      store: () =>
        createFileLogStore({
          folder: home,
          sync,
          clock,
          timers,
          entropy,
          segmentBytes: SEGMENT_BYTES,
        }),
      destroy: () => home.unlock(),
    };
  });

  testPagesInPrivateFiles(folder, { effort: EFFORT, checkpoints: 2 });

  testIdentityStore('in private files', () => {
    const home = folder();
    return { store: () => createIdentityStore(home) };
  });
}

if (root !== null) testFiles();

async function run(): Promise<unknown> {
  for (let i = 0; root !== null && i < FOLDERS; i++) {
    const directory = await root.getDirectoryHandle(`suite-${i}`, { create: true });
    folders.push(await openOpfsFolder(directory));
  }
  for (let i = 0; i < FOLDERS / 2; i++) {
    inDatabases.push(await openIdbFolder(await openIdb(`folder-${i}`)));
  }
  return runAll();
}

run().then(
  (results) => globalThis.postMessage({ results }),
  (error) => globalThis.postMessage({ error: String(error?.stack ?? error) }),
);
