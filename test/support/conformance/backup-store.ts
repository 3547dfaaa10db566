/** The contract of every backup store. */
import { expect } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import type { BackupStore } from '../../../src/backup/stores/contract.ts';

/** Checks the contract. The store must be empty. */
export async function expectStore(store: BackupStore): Promise<void> {
  const bytes = Uint8Array.of(0, 255, 10, 3);
  expect(await store.get('a/none')).toBe(null);
  expect(await store.folders()).toEqual([]);
  const keys = Array.from({ length: 10 }, (_, i) => `a/log/${i >> 2}/${i}`);
  for (const key of keys.toReversed()) expect(await store.create(key, bytes)).toBe(true);
  expect(await store.create(keys[0]!, Uint8Array.of(1))).toBe(false);
  expect(await store.get(keys[0]!)).toEqual(bytes);
  expect(await store.get(keys[0]!, 2)).toEqual(bytes.slice(0, 2));
  expect(await store.get(keys[0]!, 2000)).toEqual(bytes);
  await store.put('top', bytes);
  for (const value of [1, 2]) await store.put('ab/head', Uint8Array.of(value));
  expect(await store.get('ab/head')).toEqual(Uint8Array.of(2));
  expect(await collect(store.list('a'))).toEqual(keys);
  expect(await collect(store.list('a/log', keys[5]))).toEqual(keys.slice(6));
  expect(await store.folders()).toEqual(['a', 'ab']);
  await store.delete('ab/head');
  await store.delete('ab/head');
  expect(await store.folders()).toEqual(['a']);
}
