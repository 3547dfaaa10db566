/** Compares checkpoints with tiered merges against a simple model. */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ciOrCampaign } from '../../../test/support/campaign.ts';
import { Later, opened } from '../../../test/support/checkpoint-runs.ts';
import { transfer, World } from '../../../test/support/conformance/snapshot-store.ts';
import { change, worldChanges } from '../../../test/support/world-changes.ts';
import type { CheckpointContent, SnapshotStore } from '../contract.ts';
import { createMemoryFolder } from '../memory-folder.ts';

const PAGES = 60;
/** A file of one page is of the lowest level, one of four is not. */
const LEVEL_BYTES = 12_000;

const step = fc.oneof(
  { weight: 15, arbitrary: worldChanges(PAGES) },
  { weight: 8, arbitrary: fc.record({ do: fc.constant('checkpoint' as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('reopen' as const) }) },
);

/** A store and its model, with a base much larger than the changes. */
class Kept {
  readonly later = new Later();
  readonly folder = createMemoryFolder({ later: this.later.push });
  store: SnapshotStore = opened(this.folder, LEVEL_BYTES);
  readonly world = new World();

  constructor() {
    for (let page = 1; page <= PAGES; page++) this.world.page(page, page);
    for (let key = 0; key < 10; key++) this.world.set('keys', `${key}`, `first ${key}`);
    this.checkpoint();
  }

  checkpoint(): void {
    let outcome: Error | null | undefined;
    this.store.write(this.world.cut(this.store.newest?.index ?? 0), this.later.push, (error) => {
      outcome = error;
    });
    this.later.drain();
    expect(outcome).toBeNull();
  }

  reopen(): CheckpointContent {
    this.store = opened(this.folder, LEVEL_BYTES);
    return this.store.open()!.content;
  }

  files(): number {
    const reader = this.store.read()!;
    reader.close();
    return reader.files.length;
  }
}

describe('deltas merged level by level', () => {
  it('preserve written, truncated, deleted and recreated data (property)', async () => {
    const numRuns = ciOrCampaign(8, 25);
    let partial = 0;
    await fc.assert(
      fc.property(fc.array(step, { minLength: 60, maxLength: 150 }), (steps) => {
        const kept = new Kept();
        const { world } = kept;
        for (const it of steps) {
          if (it.do === 'reopen') kept.reopen().close();
          else if (it.do !== 'checkpoint') change(world, it);
          else {
            const before = kept.files();
            kept.checkpoint();
            if (kept.files() > 1 && kept.files() < before + 1) partial++;
            const content = kept.store.open()!.content;
            world.expectIn(content);
            content.close();
          }
        }
        kept.checkpoint();
        const content = kept.reopen();
        world.expectIn(content);
        content.close();
      }),
      { numRuns, endOnFailure: true },
    );
    // The test is meaningful only if some merges excluded the base.
    expect(partial).toBeGreaterThan(0.8 * numRuns);
  });

  it('a page that was truncated and recreated is all zero', () => {
    const kept = new Kept();
    // The cut of a real page store lists pages that come back; a merge must not rely on it.
    kept.world.resize(PAGES - 8);
    kept.checkpoint();
    for (let round = 0; round < 4; round++) {
      kept.world.pageCount = PAGES;
      kept.world.page(1, round + 1);
      for (let page = PAGES - 7; page <= PAGES; page++) kept.world.pages.delete(page);
      kept.checkpoint();
    }
    expect(kept.files()).toBeLessThan(4);
    const content = kept.reopen();
    kept.world.expectIn(content);
    content.close();
  });

  it('are sent to a peer unmerged', () => {
    const kept = new Kept();
    for (let round = 1; round <= 7; round++) {
      kept.world.page(round, round + 1);
      kept.world.set('keys', `${round}`, null);
      kept.checkpoint();
    }
    expect(kept.files()).toBeGreaterThan(2);
    const other = new Later();
    const target = opened(createMemoryFolder({ later: other.push }));
    const reader = kept.store.read()!;
    const receiver = target.receive(reader.manifest)!;
    transfer(reader, receiver, 30_000);
    receiver.finish((error) => expect(error).toBeNull());
    other.drain();
    reader.close();
    const { content } = target.open()!;
    kept.world.expectIn(content);
    content.close();
  });

  it('leave few files open and little space wasted', () => {
    const kept = new Kept();
    for (let round = 0; round < 200; round++) {
      kept.world.page((round % PAGES) + 1, round % 250);
      kept.checkpoint();
      expect(kept.files()).toBeLessThanOrEqual(8);
    }
    expect(kept.folder.list().length).toBeLessThan(20);
  });
});
