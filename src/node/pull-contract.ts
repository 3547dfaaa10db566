/** The one call of a device that passes through the core, because access control checks it. A part serves it. */

import type { QuorliteError } from '../util/error.ts';
import type { DatabaseId } from '../wire/databases.ts';
import type { Callback } from './contract.ts';

export interface PullCall {
  /** Default: `main`. */
  readonly database?: DatabaseId | undefined;
  readonly subject: string;
  /** The subject's key in `quorlite_uploads`. */
  readonly user: string;
  /** From `PullExchange.next`. */
  readonly body: Uint8Array;
  /** How long a pull without changes may wait. It then gets an empty response. */
  readonly waitMs: number;
  /** Called after each full time slice of its work. */
  readonly worked?: (() => void) | undefined;
}

export interface PullSource {
  /** While a runtime has set this, the node refuses all pulls and actions with its error. */
  refuseUsers?: (() => QuorliteError) | undefined;
  /** While a runtime has set this, the node refuses each action for which it returns an error, and uploads that contain one. */
  refuseAction?: ((name: string) => QuorliteError | null) | undefined;
  /** Returns one part of the response. Fails with `NOT_READY` without a valid definition, or if this node lags. */
  pull(call: PullCall, done: Callback<Uint8Array>): () => void;
}
