/** The change feed's operations. SQL writes fill the feed. */
import type { ModuleOperation } from '../../module-operation.ts';

/**
 * After (a position, or null for the end of the log), tables (JSON, or null for all), waitMs, kind of `after`.
 * Returns a `BlockRow` for each later block that has one of the tables, then a row with the
 * position reached and the `series` for `logIndexOf` (`../positions.ts`), or nulls.
 */
export const CHANGES: ModuleOperation = {
  code: 72,
  name: 'changes.read',
  since: 2,
  role: 'read',
  listens: true,
};

/**
 * The feed's size in bytes, or 0. While `changeMs` is 0, this database alone then has a feed, which only the nodes can read.
 */
export const RETAIN_CHANGES: ModuleOperation = {
  code: 113,
  name: 'changes.retain',
  since: 6,
  role: 'admin',
};

/**
 * `body` starts at event `first` of entry `index`. The reader has already received `had` events of
 * that entry. `more` is 1 or 0.
 */
export type BlockRow = readonly [
  reached: null,
  index: number,
  first: number,
  had: number,
  time: number,
  more: number,
  body: Uint8Array,
];
