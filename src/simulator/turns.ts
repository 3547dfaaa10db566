/** The cheapest way that a runtime has to let all promises go on that can: a turn of its loop. */

/** Turns of the loop. */
export interface Turns {
  /** Resolves when no microtask is left. One at a time. */
  next(): Promise<void>;
  close(): void;
}

/** Servers have `setImmediate`; pages put a timer off by milliseconds, and a message to themselves not. */
export function openTurns(): Turns {
  const { setImmediate: soon } = globalThis as { setImmediate?(run: () => void): unknown };
  if (soon !== undefined)
    return { next: () => new Promise((resolve) => soon(resolve)), close() {} };
  if (typeof MessageChannel === 'undefined') {
    return { next: () => new Promise((resolve) => setTimeout(resolve)), close() {} };
  }
  const { port1, port2 } = new MessageChannel();
  let wake = (): void => {};
  port1.addEventListener('message', () => wake());
  port1.start();
  return {
    next: () =>
      new Promise((resolve) => {
        wake = resolve;
        port2.postMessage(0);
      }),
    close: () => port1.close(),
  };
}
