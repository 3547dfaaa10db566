/**
 * Deferred verification: the corruption found at startup, the corruption found later, and the
 * fallback.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { Later } from '../../../test/support/checkpoint-runs.ts';
import { expectHolds, World } from '../../../test/support/conformance/snapshot-store.ts';
import { QuorliteError } from '../../util/error.ts';
import type { SnapshotStore } from '../contract.ts';
import { createFaultyFolder } from '../faulty-folder.ts';
import { createMemoryFolder, type MemoryFolder } from '../memory-folder.ts';
import { createSnapshotStore } from './snapshot-store.ts';

/**
 * Pages in the base, and pages that the second checkpoint changes: fewer than half, so it is a
 * delta.
 */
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

/** Runs the deferred checks and returns their error. */
function checkRest(store: SnapshotStore): Error | null {
  let outcome: Error | null | undefined;
  store.checkRest!(later.push, (error) => {
    outcome = error;
  });
  later.drain();
  return outcome!;
}

/** Corrupts one byte of data file `number`, in a page image or in the index. */
function spoil(number: number, where: 'image' | 'index'): void {
  folder.damage(`checkpoint-${number}.data`, (content) => {
    content[where === 'image' ? 5000 : content.length - 100]! ^= 1;
  });
}

describe('deferred checkpoint checks', () => {
  it('pass on intact files', () => {
    const store = open();
    expect(expectHolds(store, world).fellBack).toBe(false);
    expect(checkRest(store)).toBeNull();
    expect(checkRest(store)).toBeNull();
  });

  it('exclude the index, whose corruption is found at startup', () => {
    spoil(2, 'index');
    expect(expectHolds(open(), first).fellBack).toBe(true);
  });

  it('prepare runs the startup checks in slices, and open does not repeat them', () => {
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
    // Only the tails of both files are read again.
    expect(reads.length - before).toBeLessThan(before);
  });

  it('corruption found by prepare is reported by open', () => {
    spoil(2, 'index');
    const store = open();
    store.prepare!(later.push, (error) => expect(error).toBeNull());
    later.drain();
    expect(expectHolds(store, first).fellBack).toBe(true);
  });

  it('find a corrupt page, and the next start falls back past the checkpoints that depend on it', () => {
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

  it('find a corrupt page in the base, which has no fallback', () => {
    spoil(1, 'image');
    const store = open();
    expect(store.open()!.fellBack).toBe(false);
    expect(checkRest(store)).toMatchObject({ code: 'CORRUPT' });
    store.doubt!();
    expect(() => open().open()).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
  });

  it('stop when cancelled', () => {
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
