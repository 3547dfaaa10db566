/**
 * Sockets and threads of this process that were told to close, and have not finished. Their owners close them
 * synchronously, so `shutdown` and `close` wait here before they resolve.
 */
import { setImmediate } from 'node:timers/promises';

/** The longest wait for one of them. The other end of a socket may be frozen. */
const CLOSE_MS = 1_000;
/** `WebSocket.CLOSED`. */
const CLOSED = 3;

const closing = new Set<Promise<void>>();

/** `giveUp` is called if `finished` takes too long. */
export function trackClosing(finished: Promise<unknown>, giveUp?: () => void): void {
  const tracked = new Promise<void>((resolve) => {
    function end(): void {
      clearTimeout(timer);
      closing.delete(tracked);
      resolve();
    }
    const timer = setTimeout(() => {
      giveUp?.();
      end();
    }, CLOSE_MS);
    finished.then(end, end);
  });
  closing.add(tracked);
}

interface ClosingSocket {
  readonly readyState: number;
  addEventListener(type: 'close', listener: () => void): void;
  /** Missing in the standard class. */
  terminate?(): void;
}

export function trackClosingSocket(socket: ClosingSocket): void {
  if (socket.readyState === CLOSED) return;
  const closed = new Promise<void>((resolve) => socket.addEventListener('close', () => resolve()));
  trackClosing(closed, () => socket.terminate?.());
}

/** Resolves when all that is closing now has closed. */
export async function allClosed(): Promise<void> {
  await Promise.all(closing);
  // Lets the runtime release the handles, and runs the callbacks that were already scheduled.
  await setImmediate();
  // libuv closes handles after the immediates of an iteration, and `ws` reports an aborted handshake before that.
  await setImmediate();
}
