import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { createMemoryPageStore } from '../../../../../wasm/page-store/memory.ts';
import { SharedPages } from '../../../../../wasm/page-store/volumes/shared-pages.ts';
import { Volume } from '../../../../../wasm/page-store/volumes/volume.ts';
import { PAGE_SIZE } from '../../../../../wasm/page-store.ts';
import type { StateMachine } from '../../../../state-machine/contract.ts';
import { FILE } from '../protocol.ts';
import type { LocalReplica } from './host.ts';
import { ServedFile } from './served-file.ts';
import { Versions } from './versions.ts';

const TOO_OLD = expect.objectContaining({ code: 'SNAPSHOT_TOO_OLD' });
const hashOf = (page: number, bytes: Uint8Array) => ({
  lo: Math.imul(page * 256 + bytes[0]!, 0x9e3779b1),
  hi: page,
});

/** A database of 100 pages that are filled with 1. */
function openDatabase() {
  const store = createMemoryPageStore({ maxBytes: 1000 * PAGE_SIZE });
  const volume = new Volume(new SharedPages(store, hashOf), () => {});
  function write(pages: number[], fill: number): void {
    const bytes = new Uint8Array(PAGE_SIZE).fill(fill);
    for (const page of pages) volume.write(page, bytes, hashOf(page, bytes).lo, page);
  }
  write(
    Array.from({ length: 100 }, (_, i) => i + 1),
    1,
  );
  volume.commit();
  const machine = {
    pinPages: () => volume.pin('expirable'),
    onPageWrite: volume.onWrite.bind(volume),
  };
  return { volume, write, machine: machine as unknown as StateMachine };
}

function open() {
  const database = openDatabase();
  const replica = { store: database.machine };
  const versions = new Versions(() => {});
  const advance = () => versions.advance(replica as unknown as LocalReplica, replica.store);
  expect(advance()).toMatchObject({ version: 1, changed: null });
  return { ...database, replica, versions, advance };
}

test('a version lists the committed changes, and its release frees the old pages', () => {
  const { volume, write, versions, advance } = open();
  write([5], 9);
  volume.abort();
  expect(advance()).toMatchObject({ version: 1, changed: [] });
  write([7, 101], 2);
  volume.commit();
  expect(advance()).toMatchObject({ version: 2, changed: [7, 101], pageCount: 101 });
  expect([1, 2].map((version) => versions.read(version, 7, 1)[0])).toEqual([1, 2]);
  versions.release([1]);
  expect(volume.occupiedBytes).toBe(101 * PAGE_SIZE);
});

test('a write that straddles a version is not missed', () => {
  const { volume, write, advance } = open();
  write([3], 2);
  volume.commit();
  write([4], 2);
  expect(advance().changed).toEqual([3]);
  write([5], 2);
  volume.commit();
  expect(advance().changed).toBeNull();
});

test('an expired version is unreadable, and its successor may differ anywhere', () => {
  const { volume, write, versions, advance } = open();
  write([3], 2);
  volume.commit();
  volume.expirePins(0);
  expect(versions.isNewestReadable).toBe(false);
  expect(() => versions.read(1, 3, 1)).toThrow(TOO_OLD);
  expect(advance()).toMatchObject({ version: 2, changed: null });
});

test('a version continues in a new page store if that has the same pages', () => {
  const { replica, versions, advance } = open();
  const next = openDatabase();
  replica.store = next.machine;
  expect(() => versions.read(1, 3, 1)).toThrow(TOO_OLD);
  expect(advance().version).toBe(1);
  next.write([8], 2);
  next.volume.commit();
  expect(advance()).toMatchObject({ version: 2, changed: [8] });
  expect(versions.read(1, 8, 1)[0]).toBe(1);
});

test('an idle file does not keep a replaced state in memory, and its version continues', async () => {
  const file = new ServedFile('app', null, new SharedArrayBuffer(FILE.bytes), { ms: 0 });
  const replica = { store: openDatabase().machine };
  const advance = () => file.versions.advance(replica as unknown as LocalReplica, replica.store);
  advance();
  const old = new WeakRef(replica.store);
  replica.store = openDatabase().machine;
  file.checkReadable();
  await setImmediate();
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  expect(old.deref()).toBeUndefined();
  expect(() => file.versions.read(1, 3, 1)).toThrow(TOO_OLD);
  expect(advance()).toMatchObject({ version: 1, changed: [] });
  expect(file.versions.read(1, 3, 1)[0]).toBe(1);
});
