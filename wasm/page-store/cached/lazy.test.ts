/** A store that reads and verifies a checkpoint's page index on demand, as in a Durable Object. */

import { describe, expect, test } from 'vitest';
import type { FileFolder } from '../../../src/platform/files.ts';
import { decodeManifest, encodeManifest } from '../../../src/storage/checkpoint/manifest.ts';
import { createSnapshotStore } from '../../../src/storage/checkpoint/snapshot-store.ts';
import { summaryBytes } from '../../../src/storage/checkpoint/summary.ts';
import type { CheckpointCut, SnapshotStore } from '../../../src/storage/contract.ts';
import { readWhole, replaceFile } from '../../../src/storage/file-io.ts';
import { CHECKPOINT_BLOCK_BYTES } from '../../../src/storage/limits.ts';
import { createMemoryFolder } from '../../../src/storage/memory-folder.ts';
import { openFileBacking } from '../../../src/storage/page-backing/file.ts';
import { crc32c } from '../../../src/util/crc32c.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { ByteReader, ByteWriter } from '../../../src/wire/bytes.ts';
import { EMPTY_MEMBERSHIP } from '../../../src/wire/membership.ts';
import { seeds } from '../../../test/support/campaign.ts';
import { Later } from '../../../test/support/checkpoint-runs.ts';
import { generator } from '../../../test/support/conformance/engine-support.ts';
import { PAGE_SIZE, type PageHasher, type PageStore, type Pin } from '../../page-store.ts';
import { createCachedPageStore, openCachedPageStore } from './store.ts';

/** A page holds one value, in its first word. */
function valueIn(bytes: Uint8Array | null): number {
  return bytes === null ? 0 : new ByteReader(bytes).u32();
}

const hash: PageHasher = (page, bytes) => {
  const value = valueIn(bytes);
  return value === 0 ? { lo: 0, hi: 0 } : { lo: value, hi: Math.imul(page, value) };
};

const SECTION = [Uint8Array.of(1, 2), Uint8Array.of(3, 4, 5)] as const;

class Database {
  readonly #later = new Later();
  readonly folder = createMemoryFolder({ crashable: false, later: this.#later.push });
  bytesRead = 0;
  snapshots = this.#snapshots();
  store: PageStore = createCachedPageStore(this.#options());
  #epoch = 0;

  #snapshots(): SnapshotStore {
    const open: FileFolder['open'] = (name, options) => {
      const handle = this.folder.open(name, options);
      const read = handle.read.bind(handle);
      handle.read = (out, position) => {
        this.bytesRead += out.length;
        return read(out, position);
      };
      return handle;
    };
    const folder = new Proxy(this.folder, {
      get(target, name) {
        const value = name === 'open' ? open : Reflect.get(target, name);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
    return createSnapshotStore({ folder, checksOnRead: true });
  }

  #options(): Parameters<typeof createCachedPageStore>[0] {
    const backing = openFileBacking(this.folder);
    return { cacheBytes: 8 * PAGE_SIZE, backing, hash, mappedGroups: 2 };
  }

  put(page: number, value: number): void {
    const bytes = new Uint8Array(PAGE_SIZE);
    new DataView(bytes.buffer).setUint32(0, value, true);
    const { lo, hi } = hash(page, bytes);
    this.store.write(page, bytes, lo, hi);
  }

  get(page: number): number {
    const bytes = new Uint8Array(4);
    this.store.read(Infinity, (page - 1) * PAGE_SIZE, bytes);
    return valueIn(bytes);
  }

  /** Writes `value` to the pages from 1 to `last`, and takes a checkpoint. */
  fill(last: number, value: number): this {
    for (let page = 1; page <= last; page++) this.put(page, value);
    expect(this.checkpoint()).toBeNull();
    return this;
  }

  checkpoint(mergeBytes = 0): Error | null {
    this.store.commit();
    const pin = this.store.pin();
    const since = this.snapshots.newest?.index ?? 0;
    const { pageCount, hash: pageHash } = pin;
    const rest = { term: 1, membership: EMPTY_MEMBERSHIP, engine: '', wall: 0, elapsed: 0 };
    const cut: CheckpointCut = {
      meta: { index: since + 1, pageCount, pageHash, ...rest },
      since,
      pages: pin.changedSince(this.#epoch),
      page(page) {
        const { lo: hashLo, hi: hashHi } = pin.pageHash(page);
        return { bytes: pin.page(page), hashLo, hashHi };
      },
      sections: [{ section: 's', entries: () => [SECTION] }],
      release() {},
    };
    let failure: Error | null = null;
    this.snapshots.write(cut, this.#later.push, (error) => (failure = error), mergeBytes);
    this.#later.drain();
    if (failure === null) {
      this.store.adopt!(pin.epoch, this.snapshots.images!()!.files);
      this.#epoch = pin.epoch;
    }
    pin.release();
    return failure;
  }

  /** Returns whether it fell back to the previous checkpoint. */
  restart(): boolean {
    this.store.close();
    this.snapshots = this.#snapshots();
    const { content, fellBack } = this.snapshots.open()!;
    expect([...content.entries('s')]).toEqual([SECTION]);
    content.close();
    const images = this.snapshots.images!()!;
    const { pageCount, pageHash } = images.meta;
    this.store = openCachedPageStore({ ...images, pageCount, hash: pageHash }, this.#options());
    this.#epoch = this.store.epoch;
    return fellBack;
  }

  /** Flips a bit of data file `number`. A negative offset counts from its end. */
  flip(number: number, offset: number): void {
    this.folder.damage(`checkpoint-${number}.data`, (content) => {
      content[offset < 0 ? content.length + offset : offset]! ^= 1;
    });
  }

  /** Rewrites the files as releases 0.1 and 0.2 wrote them. */
  removeSummaries(): void {
    const whole = (name: string): Uint8Array => readWhole(this.folder, name, Infinity)!;
    const names = this.folder.list();
    for (const name of names.filter((one) => one.endsWith('.data'))) {
      const bytes = whole(name);
      const offset = new ByteReader(bytes, bytes.length - 16).u53();
      const directory = new ByteReader(bytes, offset);
      const [, , indexCount] = [directory.uint(), directory.uint(), directory.uint()];
      const out = new ByteWriter();
      out.raw(bytes.subarray(0, offset - summaryBytes(16 * indexCount)));
      const moved = out.length;
      out.raw(bytes.subarray(offset, -16));
      out.u53(moved);
      out.raw(bytes.subarray(-8));
      replaceFile(this.folder, name, out.view());
    }
    for (const name of names.filter((one) => one.endsWith('.manifest'))) {
      const manifest = decodeManifest(whole(name))!;
      const files = manifest.files.map((file) => {
        const bytes = whole(file.name);
        const length = Math.ceil(bytes.length / CHECKPOINT_BLOCK_BYTES);
        const blocks = Uint32Array.from({ length }, (_, i) =>
          crc32c(bytes.subarray(i * CHECKPOINT_BLOCK_BYTES, (i + 1) * CHECKPOINT_BLOCK_BYTES)),
        );
        return { name: file.name, bytes: bytes.length, blocks };
      });
      replaceFile(this.folder, name, encodeManifest({ ...manifest, files }));
    }
  }
}

function contentOf(pin: Pin): number[] {
  return Array.from({ length: pin.pageCount }, (_, i) => valueIn(pin.page(i + 1)));
}

test.each(seeds(1))('agrees with a model while few pages are touched: seed %i', (seed) => {
  const random = generator(seed);
  const database = new Database().fill(1500, 7);
  let values: number[] = Array(1500).fill(7);
  let held: { pin: Pin; values: number[] } | null = null;
  for (let round = 0; round < 60; round++) {
    if (held === null && random(2) === 0) database.restart();
    const { store } = database;
    if (random(6) === 0) held ??= { pin: store.pin(), values };
    const pending = [...values];
    if (random(8) === 0) store.truncate((pending.length -= random(Math.min(400, values.length))));
    for (let left = random(4); left > 0; left--) {
      const page = 1 + random(1600);
      while (pending.length < page) pending.push(0);
      database.put(page, (pending[page - 1] = random(5) === 0 ? 0 : 1 + random(1000)));
    }
    if (random(5) === 0) store.abort();
    else values = pending;
    expect(database.checkpoint(random(3) === 0 ? Infinity : 0)).toBeNull();
    const page = 1 + random(values.length);
    expect(database.get(page)).toBe(values[page - 1]);
    if (held !== null && random(3) === 0) {
      expect(contentOf(held.pin)).toEqual(held.values);
      held.pin.release();
      held = null;
    }
  }
  expect(contentOf(database.store.pin())).toEqual(values);
  // An eager store recomputes the hash from all pages.
  const { meta, files } = database.snapshots.images!()!;
  const backing = openFileBacking(database.folder, 'other');
  const images = { files, pageCount: meta.pageCount, hash: database.store.hash() };
  openCachedPageStore(images, { cacheBytes: 0, backing }).close();
});

test('a start, a read and a small checkpoint read the same few bytes at any size', () => {
  const [small, large] = [600, 6000].map((pages) => {
    const database = new Database().fill(pages, 7);
    database.bytesRead = 0;
    database.restart();
    expect(database.get(pages - 100)).toBe(7);
    expect(database.store.occupiedBytes).toBe(pages * PAGE_SIZE);
    database.fill(1, 8);
    return database.bytesRead;
  });
  expect(small).toBeLessThan(40_000);
  expect(large! - small!).toBeLessThan(8000);
});

test('a scan frees the page table behind it', () => {
  const database = new Database().fill(1500, 7);
  database.restart();
  for (let page = 1; page <= 1500; page++) expect(database.get(page)).toBe(7);
  database.bytesRead = 0;
  expect(database.get(1)).toBe(7);
  expect(database.bytesRead).toBe(2 * PAGE_SIZE);
  expect(database.store.occupiedBytes).toBe(1500 * PAGE_SIZE);
});

test('pages that were truncated stay zero while the checkpoint still has them', () => {
  const database = new Database().fill(1500, 7);
  database.restart();
  database.store.truncate(1100);
  database.store.commit();
  database.put(1500, 8);
  database.store.commit();
  expect([1, 300, 600, 900, 1200].map((page) => database.get(page))).toEqual([7, 7, 7, 7, 0]);
});

describe.each([
  ['with summaries', false],
  ['without summaries, as in earlier releases', true],
])('corruption of files %s', (_, isOld) => {
  /** A base of 300 pages, and a delta. By default its first block has only pages. */
  function twoCheckpoints(changed = 70): Database {
    const database = new Database().fill(300, 7).fill(changed, 8);
    database.store.close();
    if (isOld) database.removeSummaries();
    expect(database.restart()).toBe(false);
    return database;
  }

  test('no flipped bit in the metadata of a delta gives wrong data', () => {
    const database = twoCheckpoints(3);
    const { bytes } = database.snapshots.read()!.files[1]!;
    let detected = 0;
    for (let offset = 3 * PAGE_SIZE; offset < bytes; offset++) {
      database.flip(2, offset);
      let seen: number[] | undefined;
      let fellBack = database.restart();
      try {
        seen = [1, 3, 4].map((page) => database.get(page));
      } catch (error) {
        expect(error).toBeInstanceOf(QuorliteError);
        expect(database.store.failure).toBe(error);
        fellBack = database.restart();
        expect(fellBack).toBe(true);
      }
      if (seen) expect(seen, `offset ${offset}`).toEqual(fellBack ? [7, 7, 7] : [8, 8, 7]);
      if (fellBack) detected++;
      database.flip(2, offset);
    }
    expect(detected).toBe(bytes - 3 * PAGE_SIZE);
  });

  test('a corrupt page of the newest delta fails the store, and the next start falls back', () => {
    const database = twoCheckpoints();
    database.flip(2, PAGE_SIZE);
    expect(database.restart()).toBe(false);
    expect(database.get(1)).toBe(8);
    expect(() => database.get(2)).toThrow(expect.objectContaining({ code: 'STORAGE_FAILED' }));
    expect(database.restart()).toBe(true);
    expect(database.get(2)).toBe(7);
    database.fill(3, 9);
    expect([database.restart(), database.get(2)]).toEqual([false, 9]);
  });

  test('a corrupt page of the shared base has no fallback, and only its block is checked', () => {
    const database = twoCheckpoints();
    database.flip(1, 99 * PAGE_SIZE);
    expect(() => database.get(100)).toThrow(expect.objectContaining({ code: 'STORAGE_FAILED' }));
    database.bytesRead = 0;
    expect(() => database.restart()).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
    expect(database.bytesRead).toBeLessThan(3 * CHECKPOINT_BLOCK_BYTES);
  });

  test('corruption that only a merge reads stops the node too', () => {
    const database = twoCheckpoints();
    database.flip(2, 0);
    for (let page = 71; page <= 300; page++) database.put(page, 9);
    expect(database.checkpoint(Infinity)).toMatchObject({ code: 'CORRUPT' });
    expect(database.snapshots.failure).toMatchObject({ code: 'CORRUPT' });
    expect(database.restart()).toBe(true);
  });
});
