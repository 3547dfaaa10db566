/** What the device's replica shows about the uploads that the cluster has applied. */
import type { SqlValue } from '../../../../wasm/engine.ts';
import type { ReadableState } from '../../../state-machine/contract.ts';
import { HAS_UPLOADS, LAST_UPLOAD, UPLOAD_HORIZON } from '../../../wire/upload.ts';

const UNLIMITED = { deadlineMs: Infinity, maxRows: Infinity, maxBytes: Infinity };

/** Runs a small internal query to its end. */
export function readAll(
  state: ReadableState,
  sql: string,
  params: readonly SqlValue[] = [],
): SqlValue[][] {
  const request = { sql, params, ...UNLIMITED };
  const quick = state.readNow(request);
  if (quick) return quick.rows;
  const rows: SqlValue[][] = [];
  // A cursor that reaches its end, or fails, frees its reader.
  state.openRead(request).next(rows, Infinity, Infinity);
  return rows;
}

/** The progress of one user's epochs. It is valid until the replica applies another entry. */
export class UploadProgress {
  /** The cluster has forgotten the epochs up to this one. */
  readonly horizon: string;
  readonly #state: ReadableState | null;
  readonly #user: string;
  readonly #last = new Map<string, number>();

  constructor(state: ReadableState, user: string) {
    this.#state = readAll(state, HAS_UPLOADS).length > 0 ? state : null;
    this.#user = user;
    this.horizon = String((this.#state && readAll(state, UPLOAD_HORIZON)[0]?.[0]) ?? '');
  }

  /** The sequence number of the last write of `epoch` that the replica contains; 0 if there is none. */
  lastOf(epoch: string): number {
    // Some rows of the epoch at the horizon may be left, without its rejections.
    if (epoch <= this.horizon) return 0;
    let last = this.#last.get(epoch);
    if (last === undefined) {
      last = Number(
        (this.#state && readAll(this.#state, LAST_UPLOAD, [epoch, this.#user])[0]?.[0]) ?? 0,
      );
      this.#last.set(epoch, last);
    }
    return last;
  }
}
