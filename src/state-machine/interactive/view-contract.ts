/** Requests and results of a transaction view. They can be sent to and from a thread. */
import type { Counters } from '../../../wasm/engine.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { IdRanges, IdSupply, Shortages } from '../sequences/id-ranges.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import type { Answer, Recorded } from './transcript.ts';

/** What a transaction's earlier statements left behind besides their pages. */
export interface Progress {
  readonly steps: number;
  readonly counters: Counters;
}

/** The state that a view needs to start or resume a transaction. */
export interface Opening {
  readonly seed: Uint8Array;
  /** The tables that it may touch; '' for all. */
  readonly scope: string;
  readonly settings: ClusterSettings;
  readonly level: number;
  /** Equal for pages that have the same schema. */
  readonly schemaAt: number;
  /** What the transaction may change. A concurrent one changes rows without the write lock, but not the schema. */
  readonly mayWrite: 'nothing' | 'rows' | 'everything';
  /** Set if the pages already contain the statements before `past`. */
  readonly progress: Progress | null;
  /** Step budget for all statements together. */
  readonly steps: number;
  /** Whether a long statement may move to a thread. */
  readonly mayLeave: boolean;
  /**
   * Without a thread, a statement may use all `steps` if this is set, and `hardSteps` otherwise.
   */
  readonly slow: boolean;
  /** The earlier statements, which must give the same results when they are rerun. */
  readonly past: readonly Recorded[];
}

/** A statement to run. Without `opening`, it continues the current transaction. */
export interface ViewWork {
  readonly opening: Opening | null;
  readonly statement: Recorded;
  /** The view moves ids from here to the statements that draw them. */
  readonly supply: IdSupply;
}

/** After any result other than `answered`, the view has left the transaction. */
export type ViewResult =
  | {
      readonly type: 'answered';
      readonly answer: Answer;
      readonly digest: number;
      readonly anyIdDigest: number;
      readonly hasWritten: boolean;
      /** Whether the statement was a savepoint operation or a PRAGMA. */
      readonly isSetting: boolean;
      /** See `Statements.rolledBackTo`. */
      readonly rolledBackTo?: number;
    }
  | { readonly type: 'ended'; readonly answer: QuorliteError }
  /** The statement at `position`, which may be an earlier one, must get more ids. Then the work can be repeated. */
  | {
      readonly type: 'needsIds';
      readonly position: number;
      readonly shortages: Shortages;
      readonly answer?: undefined;
    }
  | { readonly type: 'writes' | 'takesLong'; readonly answer?: undefined };

/** A `ViewResult` from a thread, with `answer` encoded as an outcome. */
export interface ThreadResult {
  readonly rest: Omit<ViewResult, 'answer'>;
  readonly outcomes: Uint8Array;
  /** What is left of the supply. */
  readonly spareIds: IdRanges;
  /** The ids of the work's statements, by position. */
  readonly ids: ReadonlyMap<number, IdRanges>;
}
