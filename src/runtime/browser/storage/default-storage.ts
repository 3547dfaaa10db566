/**
 * Chooses the default storage: OPFS, else IndexedDB. Private windows of some browsers expose the
 * OPFS API but reject its use.
 */
import type { BrowserNodeConfig } from '../config.ts';
import { isPage } from '../tabs/host-in-worker.ts';
import type { BrowserStorage } from './contract.ts';
import { hasOpfs, indexedDb, opfs, storageName } from './locations.ts';
import { saveBackend, savedBackend } from './saved-backend.ts';

/** Fills in `config.storage`. OPFS is possible only if the node runs in a worker. */
export async function withStorage(
  config: BrowserNodeConfig,
  inWorker: boolean,
): Promise<BrowserNodeConfig> {
  if (config.storage !== undefined || !isPage()) return config;
  const name = storageName(config.observe === undefined ? (config.id ?? 1) : 0);
  return { ...config, storage: inWorker ? await defaultStorage(name) : indexedDb(name) };
}

/** The storage that already holds `name`, or the best available one on the first start. */
export async function defaultStorage(name: string): Promise<BrowserStorage> {
  const saved = savedBackend(name);
  if (saved !== null) return saved;
  const storage = (await isOpfsUsable()) ? opfs(name) : indexedDb(name);
  saveBackend(storage);
  return storage;
}

async function isOpfsUsable(): Promise<boolean> {
  if (!hasOpfs()) return false;
  return navigator.storage.getDirectory().then(
    () => true,
    () => false,
  );
}
