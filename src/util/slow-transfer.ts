/** Time allowances for transfers whose progress cannot be observed, because `fetch` or a socket buffer hides it. */

/** 32 kbit/s. A slower transfer counts as stalled. */
export const SLOWEST_BYTES_PER_MS = 4;
/** A larger request is an upload: sending it may take a noticeable time. */
export const UPLOAD_BYTES = 16_384;
/** What a socket buffer may hold. */
const SOCKET_BYTES = 4_194_304;
const BYTES_PER_TIMEOUT = 1_048_576;

/** Stretches the idle timeout of a reader that may still be receiving what was sent to it. */
export class UnreadBytes {
  #bytes = 0;

  sent(bytes: number): void {
    this.#bytes = Math.min(this.#bytes, SOCKET_BYTES) + bytes;
  }

  stretch(idleMs: number): number {
    return Math.floor(idleMs * (1 + this.#bytes / BYTES_PER_TIMEOUT));
  }
}
