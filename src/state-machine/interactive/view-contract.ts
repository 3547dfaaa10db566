/** Requests and results of a transaction view. They can be sent to and from a thread. */
import type { QuorliteError } from '../../wire/error.ts';
import type { ClusterSettings } from '../settings.ts';
import type { Answer, Recorded } from './transcript.ts';

/** The state that a view needs to start or resume a transaction. */
export interface Opening {
  readonly seed: Uint8Array;
  /** The tables that it may touch; '' for all. */
  readonly scope: string;
  readonly settings: ClusterSettings;
  readonly level: number;
  /** Equal for pages that have the same schema. */
  readonly schemaAt: number;
  /** Whether the transaction holds the write lock. */
  readonly mayWrite: boolean;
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
}

/** After any result other than `answered`, the view has left the transaction. */
export type ViewResult =
  | {
      readonly type: 'answered';
      readonly answer: Answer;
      readonly digest: number;
      readonly hasWritten: boolean;
      /** Whether the statement was a savepoint operation or a PRAGMA. */
      readonly isSetting: boolean;
    }
  | { readonly type: 'ended'; readonly answer: QuorliteError }
  | { readonly type: 'writes' | 'takesLong'; readonly answer?: undefined };

/** A `ViewResult` from a thread, with `answer` encoded as an outcome. */
export interface ThreadResult {
  readonly rest: Omit<ViewResult, 'answer'>;
  readonly outcomes: Uint8Array;
}
