/** A store that leaves most checks for later: what it finds at the start, what later, and what it then falls back to. */
import { beforeEach, describe, expect, it } from 'vitest';
import { expectHolds, World } from '../../../test/conformance/snapshot-store.ts';
import { Later } from '../../../test/kit/checkpoint-runs.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { SnapshotStore } from '../contract.ts';
import { createFaultyFolder } from '../faulty-folder.ts';
import { createMemoryFolder, type MemoryFolder } from '../memory-folder.ts';
import { createSnapshotStore } from './snapshot-store.ts';

/** Pages of the base; of those, what the second checkpoint changes: less than half, so that it is a delta. */
const PAGES = 600;
const CHANGED = 250;

let later: Later;
let folder: MemoryFolder;
let world: World;
/** The world at the first checkpoint. */
let first: World;

beforeEach(() => {
  later = new Later();
  folder = createMemoryFolder({ later: later.push });
  world = new World();
  const store = open();
  for (let page = 1; page <= PAGES; page++) world.page(page, 1 + (page % 250));
  checkpoint(store);
  first = world.copy();
  for (let page = 1; page <= CHANGED; page++) world.page(page, 251);
  checkpoint(store);
});

function open(): SnapshotStore {
  return createSnapshotStore({ folder, checkBytes: 1 });
}

function checkpoint(store: SnapshotStore): void {
  let outcome: Error | null | undefined;
  store.write(world.cut(store.newest?.index ?? 0), later.push, (error) => {
    outcome = error;
  });
  later.drain();
  expect(outcome).toBeNull();
}

/** What the checks left for later tell. */
function checkRest(store: SnapshotStore): Error | null {
  let outcome: Error | null | undefined;
  store.checkRest!(later.push, (error) => {
    outcome = error;
  });
  later.drain();
  return outcome!;
}

/** Changes a byte of data file `number`: an image, or what leads to them. */
function spoil(number: number, where: 'image' | 'index'): void {
  folder.damage(`checkpoint-${number}.data`, (content) => {
    content[where === 'image' ? 5000 : content.length - 100]! ^= 1;
  });
}

describe('checks that a start leaves for later', () => {
  it('find nothing where nothing is wrong', () => {
    const store = open();
    expect(expectHolds(store, world).fellBack).toBe(false);
    expect(checkRest(store)).toBeNull();
    expect(checkRest(store)).toBeNull();
  });

  it('are not what leads to the pages: a damaged index is noticed at once', () => {
    spoil(2, 'index');
    expect(expectHolds(open(), first).fellBack).toBe(true);
  });

  it('and those of a start come in slices, before it opens anything', () => {
    const reads: string[] = [];
    const watched = createFaultyFolder(folder, ({ kind, file, length }) => {
      if (kind === 'read' && length > 4096) reads.push(file);
      return null;
    });
    const store = createSnapshotStore({ folder: watched, checkBytes: 1 });
    let isPrepared = false;
    store.prepare!(later.push, (error) => {
      isPrepared = error === null;
    });
    expect(isPrepared).toBe(false);
    later.drain();
    expect(isPrepared).toBe(true);
    const before = reads.length;
    expect(before).toBeGreaterThan(0);
    store.open()!.content.close();
    // The ends of both files are looked at, and nothing is checked again.
    expect(reads.length - before).toBeLessThan(before);
  });

  it('leave damage that is met before the start to the start', () => {
    spoil(2, 'index');
    const store = open();
    store.prepare!(later.push, (error) => expect(error).toBeNull());
    later.drain();
    expect(expectHolds(store, first).fellBack).toBe(true);
  });

  it('find a damaged page; the next start then falls back, although newer checkpoints stand on it', () => {
    spoil(2, 'image');
    const store = open();
    expect(store.open()!.fellBack).toBe(false);
    world.page(1, 7);
    checkpoint(store);
    expect([store.newest?.index, store.previousIndex]).toEqual([3, 1]);
    expect(checkRest(store)).toMatchObject({ code: 'CORRUPT' });
    store.doubt!();
    const restarted = open();
    expect(expectHolds(restarted, first).fellBack).toBe(true);
    // Until there is a newer one, every start must fall back.
    expect(expectHolds(open(), first).fellBack).toBe(true);
    world = first.copy();
    world.index = 5;
    world.page(3, 9);
    checkpoint(restarted);
    expect(expectHolds(open(), world).fellBack).toBe(false);
  });

  it('find a damaged page of the base, which nothing stands in for', () => {
    spoil(1, 'image');
    const store = open();
    expect(store.open()!.fellBack).toBe(false);
    expect(checkRest(store)).toMatchObject({ code: 'CORRUPT' });
    store.doubt!();
    expect(() => open().open()).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
  });

  it('end when they are told to', () => {
    const store = open();
    store.open();
    let outcome: Error | null = null;
    const stop = store.checkRest!(later.push, (error) => {
      outcome = error;
    });
    stop(new QuorliteError('SHUTTING_DOWN', 'enough'));
    expect(outcome).toMatchObject({ code: 'SHUTTING_DOWN' });
    later.drain();
  });
});
