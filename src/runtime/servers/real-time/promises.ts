/** Replaces `node:timers/promises` in `dist/node`, because test runners fake that module too. */
import type { TimerOptions } from 'node:timers';
import * as real from './globals.ts';

export function setImmediate<T>(value: T): Promise<T> {
  return new Promise((resolve) => real.setImmediate(resolve, value));
}

export function setTimeout<T>(ms: number, value: T, options: TimerOptions = {}): Promise<T> {
  const { signal, ref = true } = options;
  if (signal?.aborted) return Promise.reject(abortError(signal));
  return new Promise((resolve, reject) => {
    const timer = real.setTimeout(() => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    }, ms);
    function abort(): void {
      real.clearTimeout(timer);
      reject(abortError(signal!));
    }
    if (!ref) timer.unref();
    signal?.addEventListener('abort', abort, { once: true });
  });
}

function abortError(signal: AbortSignal): Error {
  const error = new Error('The operation was aborted', { cause: signal.reason });
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' });
}
