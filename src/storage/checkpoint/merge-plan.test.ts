/** The merge plan bounds the number of files, their size and the write amplification. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CHECKPOINT_DELTA_SHARE, CHECKPOINT_FAN_IN } from '../limits.ts';
import { firstOfDue, firstToMerge } from './merge-plan.ts';

const UNIT = 1024;

/** A model of a checkpoint's files, as sets of page numbers. */
class Files {
  /** Oldest first. */
  layers: Set<number>[] = [];
  written = 0;

  checkpoint(changed: ReadonlySet<number>): void {
    const sizes = this.layers.map((pages) => pages.size * UNIT);
    const from = firstToMerge(sizes, changed.size * UNIT, UNIT * 4);
    const merged = new Set(changed);
    for (const layer of this.layers.splice(from)) for (const page of layer) merged.add(page);
    this.layers.push(merged);
    this.written += merged.size;
  }
}

function pages(first: number, count: number): Set<number> {
  return new Set(Array.from({ length: count }, (_, i) => first + i));
}

/** The most deltas that a base of `count` pages can have. */
function deltasMost(count: number): number {
  const share = count * CHECKPOINT_DELTA_SHARE;
  const levels = 1 + Math.max(0, Math.ceil(Math.log(share / 4) / Math.log(CHECKPOINT_FAN_IN)));
  return levels * (CHECKPOINT_FAN_IN - 1);
}

describe('the merge plan', () => {
  it('merges four files of one level, cascades, and rewrites the base when the deltas outgrow it', () => {
    const plan = (...sizes: number[]) => firstToMerge(sizes, 10, 16);
    expect(plan()).toBe(0);
    expect(plan(1000)).toBe(1);
    expect(plan(1000, 10, 10)).toBe(3);
    expect(plan(1000, 10, 10, 10)).toBe(1);
    expect(plan(1000, 40, 40, 10, 10)).toBe(5);
    expect(plan(1000, 40, 40, 10, 10, 10)).toBe(3);
    expect(plan(1000, 40, 40, 40, 10, 10, 10)).toBe(1);
    expect(plan(1000, 200, 200, 90)).toBe(4);
    expect(plan(1000, 200, 200, 91)).toBe(0);
  });

  it('includes smaller adjacent files, and repairs an unordered sequence', () => {
    expect(firstToMerge([10_000, 900, 10, 10], 300, 16)).toBe(2);
    expect(firstToMerge([10_000, 10, 300, 10, 10], 300, 16)).toBe(3);
    expect(firstToMerge([10_000, 10, 10, 10, 300], 10, 16)).toBe(1);
  });

  it('skips merges that exceed the byte limit', () => {
    const plan = (mostBytes: number, ...sizes: number[]) => firstToMerge(sizes, 10, 16, mostBytes);
    expect(plan(0)).toBe(0);
    expect(plan(0, 15)).toBe(1);
    expect(plan(15, 15)).toBe(0);
    expect(plan(29, 1000, 10, 10, 10)).toBe(4);
    expect(plan(30, 1000, 10, 10, 10)).toBe(1);
    expect(plan(30, 1000, 40, 40, 40, 10, 10, 10)).toBe(4);
    // An infinite base represents the files that are being merged.
    expect(plan(1000, Number.POSITIVE_INFINITY, 500)).toBe(2);
  });

  it('finds the merges that are due without new changes', () => {
    expect(firstOfDue([])).toBeNull();
    expect(firstOfDue([1000], 16)).toBeNull();
    expect(firstOfDue([1000, 10, 10, 10], 16)).toBeNull();
    expect(firstOfDue([1000, 10, 10, 10, 10], 16)).toBe(1);
    expect(firstOfDue([1000, 400, 101], 16)).toBe(0);
    expect(firstOfDue([1400, 400, 101], 16)).toBeNull();
  });

  it('bounds the number of files and the wasted space for any workload (property)', async () => {
    const cut = fc.record({ first: fc.nat(1900), count: fc.integer({ min: 0, max: 100 }) });
    const mostly = fc.record({ first: fc.nat(1900), count: fc.integer({ min: 0, max: 4 }) });
    const cuts = fc.array(
      fc.oneof({ weight: 1, arbitrary: cut }, { weight: 4, arbitrary: mostly }),
      {
        maxLength: 300,
      },
    );
    await fc.assert(
      fc.property(cuts, (changes) => {
        const files = new Files();
        files.checkpoint(pages(0, 2000));
        for (const { first, count } of changes) {
          files.checkpoint(pages(first, count));
          expect(files.layers.length - 1).toBeLessThanOrEqual(deltasMost(2000));
          const [base, ...deltas] = files.layers.map((layer) => layer.size);
          const sum = deltas.reduce((total, size) => total + size, 0);
          expect(sum).toBeLessThanOrEqual(base! * CHECKPOINT_DELTA_SHARE);
        }
      }),
      { numRuns: 60 },
    );
  });

  it.each([2000, 32_000])('writes a page once per level: %i pages', (count) => {
    const files = new Files();
    files.checkpoint(pages(0, count));
    files.written = 0;
    const rounds = count / 4;
    // Each page is changed twice, eight at a time, in an order that never repeats within a round.
    for (let round = 0; round < rounds; round++) {
      files.checkpoint(pages((round * 8 * 127) % count, 8));
    }
    const levels = Math.log(count / 8) / Math.log(CHECKPOINT_FAN_IN);
    // The base is rewritten whenever the deltas reach half its size.
    expect(files.written / (rounds * 8)).toBeLessThan(levels + 1 / CHECKPOINT_DELTA_SHARE + 1);
  });

  it('does not promote a hot set of pages to higher levels', () => {
    const files = new Files();
    files.checkpoint(pages(0, 4000));
    files.written = 0;
    for (let round = 0; round < 200; round++) files.checkpoint(pages(100, 50));
    expect(files.written / (200 * 50)).toBeLessThan(1.1);
  });
});
