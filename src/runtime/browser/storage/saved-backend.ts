/**
 * Records in `localStorage` which backend holds a node's data. Otherwise a browser that gains or
 * loses OPFS, temporarily or through an update, would show an empty database. Nothing is recorded
 * in workers or where cookies are blocked.
 */
import type { BrowserStorage } from './contract.ts';

interface LocalStorage {
  getItem(key: string): string | null;
  setItem(key: string, text: string): void;
  removeItem(key: string): void;
}

export function savedBackend(name: string): BrowserStorage | null {
  const kind = withLocalStorage((storage) => storage.getItem(keyOf(name)));
  return kind === 'opfs' || kind === 'indexeddb' ? { kind, name } : null;
}

export function saveBackend({ kind, name }: BrowserStorage): void {
  withLocalStorage((storage) => storage.setItem(keyOf(name), kind));
}

export function forgetBackend({ kind, name }: BrowserStorage): void {
  if (savedBackend(name)?.kind === kind)
    withLocalStorage((storage) => storage.removeItem(keyOf(name)));
}

function keyOf(name: string): string {
  return `quorlite:place:${name}`;
}

function withLocalStorage<T>(use: (storage: LocalStorage) => T): T | null {
  try {
    return use((globalThis as unknown as { readonly localStorage: LocalStorage }).localStorage);
  } catch {
    return null;
  }
}
