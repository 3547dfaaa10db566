/** Buffers request bodies for routing and retries, within the bounds in `limits.ts`. */
import type { IncomingMessage } from 'node:http';
import type { ProxyContext } from '../context.ts';
import { ALL_KEPT_BYTES, KEPT_BYTES } from '../limits.ts';

/** A whole body, or its beginning while the rest remains unread in the request. */
export interface KeptBody {
  readonly bytes: Buffer;
  readonly isWhole: boolean;
}

/** The caller must subtract the length from `bufferedBytes` when it releases the body. */
export function keepBody(request: IncomingMessage, context: ProxyContext): Promise<KeptBody> {
  const announced = Number(request.headers['content-length']);
  return new Promise((resolve) => {
    const pieces: Buffer[] = [];
    let length = 0;
    function take(piece: Buffer): void {
      pieces.push(piece);
      length += piece.length;
      context.keptBytes += piece.length;
      if (length === announced) finish(true);
      else if (length > KEPT_BYTES || context.keptBytes > ALL_KEPT_BYTES) stop();
    }
    function stop(): void {
      request.pause();
      finish(false);
    }
    function finish(isWhole = true): void {
      request.off('data', take).off('end', finish).off('close', stop);
      resolve({ bytes: pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces), isWhole });
    }
    request.on('data', take).on('end', finish).on('close', stop);
  });
}
