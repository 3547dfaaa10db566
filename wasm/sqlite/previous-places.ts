/** The former content of `places.ts`. */
import type { KnownModule } from './probe.ts';

/** What probing finds in the file of releases 0.1 to 0.5. */
export const PREVIOUS_PLACES: KnownModule = {
  hash: 'b8a92a19f441a90ff2339fe988fbe317c4adf3ed844096f12aee04aa72d58257',
  probed: {
    version: '3.54.1',
    counters: {
      changes: 104,
      totalChanges: 112,
      lastInsertRowid: 40,
      deferred: 528,
      deferredImmediate: 536,
    },
    wrapped: [
      {
        trampoline: 'like',
        original: 78,
        calls: [98712, 98752, 98672],
      },
      {
        trampoline: 'wrapped0',
        original: 332,
        calls: [96752],
      },
      {
        trampoline: 'wrapped1',
        original: 358,
        calls: [98032, 98072, 98112, 98152],
      },
      {
        trampoline: 'wrapped2',
        original: 452,
        calls: [101976, 102056, 102096],
      },
      {
        trampoline: 'wrapped3',
        original: 458,
        calls: [102736, 102776],
      },
      {
        trampoline: 'wrapped4',
        original: 450,
        calls: [101856, 101896],
      },
      {
        trampoline: 'wrapped5',
        original: 459,
        calls: [102816, 102856],
      },
    ],
    rowid: {
      data: 97824,
      call: 97832,
      original: 353,
    },
  },
};
