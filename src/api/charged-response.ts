/** Ties a streamed HTTP response to its token: it counts towards the token's shares, and ends with the token. */
import { ADMIN } from '../node/pools.ts';
import { byteStream } from '../util/byte-stream.ts';
import { type Outcome, QuorliteError } from '../util/error.ts';
import { memoryOf, type Rows } from '../wire/live.ts';
import type { Call, RequestEnvironment } from './context.ts';
import { onHangUp } from './http-types.ts';

/** After a token has ended, its streams get this long to send their last event. */
const LAST_EVENT_MS = 1000;
/** A server whose client has left cancels the body within this time. If the body failed first, it would log that as an error. */
const CANCEL_MS = 100;

/**
 * Charges rows that stay in memory until the client has read them. If they do not fit, throws
 * `RATE_LIMITED` or `OVERLOADED` for a read, and `RESULT_TOO_LARGE` for a statement that must not be retried.
 */
export function chargeRows(
  { api, claim }: Call<unknown>,
  rows: Rows | undefined,
  ran?: Outcome,
): void {
  if (claim.owner === ADMIN || rows === undefined || rows.length === 0) return;
  try {
    claim.add(api.gate.pools.responses, memoryOf(rows));
  } catch (error) {
    if (ran === undefined) throw error;
    throw new QuorliteError('RESULT_TOO_LARGE', (error as Error).message, {
      outcome: ran,
      hint: 'the statement ran; read earlier responses before you ask for more rows',
    });
  }
}

/** Closes the call's claim when the body has been read, the client has left, or the token has ended. */
export function chargedResponse(
  { caller, claim, request }: Call<unknown>,
  response: Response,
  outgoing?: RequestEnvironment['outgoing'],
): Response {
  const reader = response.body!.getReader();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let stopListening: (() => void) | undefined;
  let isCut = false;
  const unwatch = caller.onEnd(() => (timer = setTimeout(cut, LAST_EVENT_MS)));

  function release(): void {
    claim.close();
    clearTimeout(timer);
    stopListening?.();
    unwatch();
  }

  function cut(): void {
    isCut = true;
    release();
    reader.cancel().catch(() => {});
  }

  async function pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    const next = await reader.read().catch((error) => {
      release();
      throw error;
    });
    if (isCut) {
      // A truncated body must not look complete. The server cancels the body of a destroyed response.
      if (outgoing) return void outgoing.destroy();
      await new Promise((resolve) => setTimeout(resolve, CANCEL_MS));
      throw new QuorliteError('ABORTED', 'the response was cancelled');
    }
    if (!next.done) return controller.enqueue(next.value);
    release();
    controller.close();
  }

  stopListening = onHangUp(request, cut);
  return new Response(byteStream({ pull, cancel: cut }, { highWaterMark: 0 }), response);
}
