/** What a view of an interactive transaction is asked and answers, as it is carried to a thread and back. */
import type { QuorliteError } from '../../wire/error.ts';
import type { ClusterSettings } from '../settings.ts';
import type { Answer, Recorded } from './transcript.ts';

/** How a view takes up a transaction. */
export interface Opening {
  readonly seed: Uint8Array;
  /** The tables that it may touch; '' for all. */
  readonly scope: string;
  readonly settings: ClusterSettings;
  readonly level: number;
  /** Equal for pages that have the same schema. */
  readonly schemaAt: number;
  /** It holds the write lock. */
  readonly mayWrite: boolean;
  /** Of all its statements together. */
  readonly steps: number;
  /** A thread takes over what would take long. */
  readonly mayLeave: boolean;
  /** Else a statement may take all `steps` if this is set, and `hardSteps` if not. */
  readonly slow: boolean;
  /** What it has run so far, which has to answer the same again. */
  readonly past: readonly Recorded[];
}

/** A statement to run; without `opening`, in the transaction of the one before. */
export interface ViewWork {
  readonly opening: Opening | null;
  readonly statement: Recorded;
}

/** What came of it. After all but `answered` the view has left the transaction. */
export type ViewResult =
  | {
      readonly type: 'answered';
      readonly answer: Answer;
      readonly digest: number;
      readonly hasWritten: boolean;
      /** It set a savepoint or a PRAGMA. */
      readonly isSetting: boolean;
    }
  | { readonly type: 'ended'; readonly answer: QuorliteError }
  | { readonly type: 'writes' | 'takesLong'; readonly answer?: undefined };

/** The same from a thread, with the answer as the bytes of an outcome. */
export interface ThreadResult {
  readonly rest: Omit<ViewResult, 'answer'>;
  readonly outcomes: Uint8Array;
}
