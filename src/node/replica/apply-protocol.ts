/**
 * The messages between a node and its apply thread. Pages travel in both directions through shared
 * memory, as for reader threads (`wasm/reader-thread/protocol.ts`).
 */
import type { EngineParts } from '../../../wasm/engine.ts';
import type { PageRequest, PageSnapshot } from '../../../wasm/reader-thread/protocol.ts';
import type { EntryResult, EntryWork, Progress } from '../../state-machine/database/offload.ts';
import type { ThreadResult, ViewWork } from '../../state-machine/interactive/view-contract.ts';

/** First one `load-applier`, then one `apply` at a time. */
export type ToApplier =
  | {
      readonly op: 'load-applier';
      readonly engine: EngineParts;
      readonly control: SharedArrayBuffer;
      readonly ring: SharedArrayBuffer;
      /** Holds the batches of changed pages. */
      readonly outbox: SharedArrayBuffer;
    }
  | ({
      readonly op: 'apply';
      /** Never 0. */
      readonly id: number;
      readonly work: EntryWork | ViewWork;
    } & PageSnapshot);

export type FromApplier =
  | { readonly op: 'ready' }
  | ({ readonly op: 'pages' } & PageRequest)
  /** The next batch holds this many changed pages. */
  | { readonly op: 'written'; readonly count: number }
  | { readonly op: 'truncated'; readonly pages: number }
  /** Discards the pages written since the entry began. */
  | { readonly op: 'aborted' }
  | { readonly op: 'progress'; readonly progress: Progress }
  | { readonly op: 'applied'; readonly result: EntryResult | ThreadResult }
  /** The thread could not apply the entry. */
  | { readonly op: 'failed'; readonly reason: string; readonly isDisk: boolean };
