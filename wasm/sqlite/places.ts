/**
 * Where the host finds what it looks at inside SQLite's module.
 * Made by `UPDATE_PLACES=1 npx vitest run wasm/sqlite/known.test.ts`.
 */
import type { KnownModule } from './probe.ts';

/** What probing finds in this release's file. */
export const SQLITE_PLACES: KnownModule = {
  hash: '9caf4c681085c5bfa0b402325f4195911bad5f8822e5901720158f3f169ef306',
  probed: {
    version: '3.55.0',
    counters: {
      changes: 104,
      totalChanges: 112,
      lastInsertRowid: 40,
      deferred: 536,
      deferredImmediate: 544,
    },
    wrapped: [
      {
        trampoline: 'like',
        original: 80,
        calls: [100040, 100080, 100000],
      },
      {
        trampoline: 'wrapped0',
        original: 335,
        calls: [98080],
      },
      {
        trampoline: 'wrapped1',
        original: 361,
        calls: [99360, 99400, 99440, 99480],
      },
      {
        trampoline: 'wrapped2',
        original: 456,
        calls: [103336, 103416, 103456],
      },
      {
        trampoline: 'wrapped3',
        original: 462,
        calls: [104096, 104136],
      },
      {
        trampoline: 'wrapped4',
        original: 454,
        calls: [103216, 103256],
      },
      {
        trampoline: 'wrapped5',
        original: 463,
        calls: [104176, 104216],
      },
    ],
    rowid: {
      data: 99152,
      call: 99160,
      original: 356,
    },
  },
};
