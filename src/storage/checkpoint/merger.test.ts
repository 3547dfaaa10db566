/** Background merges that run while checkpoints are written. */
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { Later, opened } from '../../../test/support/checkpoint-runs.ts';
import { expectHolds, transfer, World } from '../../../test/support/conformance/snapshot-store.ts';
import { change, worldChanges } from '../../../test/support/world-changes.ts';
import { QuorliteError } from '../../util/error.ts';
import type { SnapshotStore } from '../contract.ts';
import { createFaultyFolder } from '../faulty-folder.ts';
import { createMemoryFolder, type MemoryFolder } from '../memory-folder.ts';

const PAGES = 40;
/** A file of one page is of the lowest level, one of four is not. */
const LEVEL_BYTES = 12_000;

let later: Later;
let merging: Later;
let folder: MemoryFolder;
let store: SnapshotStore;
let world: World;
/** The results of finished merges. */
let ended: (Error | null)[];

beforeEach(begin);

/** A base that has many pages. */
function begin(): void {
  later = new Later();
  merging = new Later();
  folder = createMemoryFolder({ later: later.push });
  store = opened(folder, LEVEL_BYTES);
  world = new World();
  ended = [];
  for (let page = 1; page <= PAGES; page++) world.page(page, page);
  for (let key = 0; key < 10; key++) world.set('keys', `${key}`, `first ${key}`);
  checkpoint();
}

function checkpoint(mergeBytes = 0): void {
  let outcome: Error | null | undefined;
  store.write(
    world.cut(store.newest?.index ?? 0),
    later.push,
    (error) => {
      outcome = error;
    },
    mergeBytes,
  );
  later.drain();
  // The checkpoint waits for the merge if too much was written meanwhile.
  if (outcome === undefined) finishMerge();
  later.drain();
  expect(outcome).toBeNull();
}

/** Begins a merge; null when nothing is due. */
function merge(): ((reason: QuorliteError) => void) | null {
  return store.merge!(merging.push, (error) => ended.push(error));
}

function finishMerge(): void {
  while (merging.step()) later.drain();
}

/** Changes more than half of the pages, so that the base is due. */
function outgrow(fill: number): void {
  for (let page = 1; page <= PAGES / 2 + 2; page++) world.page(page, fill);
}

function names(): string[] {
  const reader = store.read()!;
  reader.close();
  return reader.files.map(({ name }) => name);
}

const step = fc.oneof(
  { weight: 15, arbitrary: worldChanges(PAGES) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('checkpoint' as const) }) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('merge a little' as const) }) },
);

describe('background merges', () => {
  it('preserve the data checkpointed before, during and after them (property)', async () => {
    let beside = 0;
    await fc.assert(
      fc.property(fc.array(step, { minLength: 60, maxLength: 120 }), (steps) => {
        begin();
        let since = 0;
        for (const it of steps) {
          if (it.do === 'checkpoint') {
            checkpoint(since % 3 === 0 ? 20_000 : 0);
            since++;
            if (merge() !== null) since = 0;
          } else if (it.do !== 'merge a little') {
            change(world, it);
          } else {
            const count = ended.length;
            merging.step();
            later.drain();
            if (ended.length > count && since > 0) beside++;
          }
        }
        checkpoint();
        finishMerge();
        expect(ended.every((error) => error === null)).toBe(true);
        expectHolds(store, world);
        expect(expectHolds(opened(folder, LEVEL_BYTES), world).fellBack).toBe(false);
      }),
      { numRuns: 20, endOnFailure: true },
    );
    expect(beside).toBeGreaterThan(20);
  });

  it('replace their input files, ahead of newer deltas', () => {
    outgrow(101);
    checkpoint();
    const old = names();
    expect(merge()).not.toBeNull();
    expect(merge()).toBeNull();
    world.page(3, 102);
    checkpoint();
    const newer = names().at(-1)!;
    expect(names()).toEqual([...old, newer]);
    finishMerge();
    expect(ended).toEqual([null]);
    expect(names()).toEqual([expect.not.stringMatching(old.join('|')), newer]);
    expect([store.newest?.index, store.previousIndex]).toEqual([3, 2]);
    expectHolds(store, world);
    // The previous checkpoint's files stay until there is a newer checkpoint.
    expect(folder.list()).toEqual(expect.arrayContaining(old));
    checkpoint();
    expect(folder.list()).toEqual(expect.not.arrayContaining(old));
  });

  it('leave no files when cancelled', () => {
    outgrow(101);
    checkpoint();
    const files = folder.list();
    const stop = merge()!;
    for (let i = 0; i < 2; i++) merging.step();
    stop(new QuorliteError('SHUTTING_DOWN', 'enough'));
    finishMerge();
    expect(ended).toEqual([expect.objectContaining({ message: 'enough' })]);
    expect(folder.list()).toEqual(files);
    expect(merge()).not.toBeNull();
    finishMerge();
    expectHolds(store, world);
  });

  it('are cancelled when a snapshot replaces their input', () => {
    outgrow(101);
    checkpoint();
    merge();
    merging.step();
    const peer = opened(createMemoryFolder({ later: later.push }));
    peer.write(world.cut(0), later.push, () => {});
    later.drain();
    const reader = peer.read()!;
    const receiver = store.receive(reader.manifest)!;
    transfer(reader, receiver, 100_000);
    receiver.finish((error) => expect(error).toBeNull());
    later.drain();
    finishMerge();
    expect(ended).toEqual([null]);
    expectHolds(store, world);
    expect(folder.list()).toHaveLength(2);
  });

  it('delay the next checkpoint once newer files exceed their input', () => {
    outgrow(101);
    checkpoint();
    merge();
    for (let fill = 1; fill <= 2; fill++) {
      for (let page = 1; page <= PAGES; page++) world.page(page, fill);
      checkpoint();
    }
    let outcome: Error | null | undefined;
    store.write(world.cut(store.newest!.index), later.push, (error) => {
      outcome = error;
    });
    later.drain();
    expect(outcome).toBeUndefined();
    finishMerge();
    later.drain();
    expect([outcome, ended]).toEqual([null, [null]]);
    expectHolds(store, world);
  });

  it('do not start without enough free space', () => {
    outgrow(101);
    checkpoint();
    store = opened({ ...createFaultyFolder(folder, () => null), freeBytes: () => 1000 });
    const files = folder.list();
    expect(merge()).not.toBeNull();
    finishMerge();
    expect(ended).toEqual([expect.objectContaining({ code: 'STORAGE_FAILED' })]);
    expect(folder.list()).toEqual(files);
  });
});
