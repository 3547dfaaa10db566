/**
 * What a node and its thread that applies entries say to each other. Pages go through shared memory as for threads that read
 * (`wasm/reader-thread/protocol.ts`), and changed ones come back through it.
 */
import type { EngineParts } from '../../../wasm/engine.ts';
import type { EntryResult, EntryWork } from '../../state-machine/database/entry-work.ts';
import type { ThreadResult, ViewWork } from '../../state-machine/interactive/view-contract.ts';

/** What such a thread is told: first what it is made of, then an entry at a time. */
export type ToApplier =
  | {
      readonly op: 'load-applier';
      readonly engine: EngineParts;
      readonly control: SharedArrayBuffer;
      readonly slot: SharedArrayBuffer;
      /** Where batches of changed pages stand. */
      readonly outbox: SharedArrayBuffer;
    }
  | {
      readonly op: 'apply';
      /** Never 0. */
      readonly id: number;
      readonly work: EntryWork | ViewWork;
      /** The newest commit and its pages. */
      readonly epoch: number;
      readonly pageCount: number;
      /** Pages that changed since the thread had the last entry; null when none that it has may be used. */
      readonly stale: Int32Array | null;
    };

/** What it says. */
export type FromApplier =
  | { readonly op: 'ready' }
  /** Sleeps until `count` pages from `first` on are answered, at least the first of them. */
  | { readonly op: 'pages'; readonly first: number; readonly count: number }
  /** So many changed pages stand in the next batch. */
  | { readonly op: 'written'; readonly count: number }
  | { readonly op: 'truncated'; readonly pages: number }
  /** What was written since the entry began is dropped. */
  | { readonly op: 'aborted' }
  | { readonly op: 'applied'; readonly result: EntryResult | ThreadResult }
  /** Nothing came of it. */
  | { readonly op: 'failed'; readonly reason: string };
