/** The one operation of the change feed, which reads it: what is in the feed comes of SQL. */
import type { ModuleOperation } from '../../wire/module-operation.ts';

/**
 * After (a position; null: the end of the log), tables (JSON; null: all), waitMs. Answers a `BlockRow` for each block behind the position
 * that has one of the tables, and then a row with the position that was reached.
 */
export const CHANGES: ModuleOperation = {
  code: 72,
  name: 'changes.read',
  since: 2,
  role: 'read',
  listens: true,
};

/** `body` begins with event `first` of the entry `index`, of whose events the reader has had `had`. `more` is 1 or 0. */
export type BlockRow = readonly [
  reached: null,
  index: number,
  first: number,
  had: number,
  time: number,
  more: number,
  body: Uint8Array,
];
