/** Keeps what arrives on a new connection until the code that serves it is loaded, and how much of it. */
import type { Link, LinkEvents } from './links.ts';

/** Bytes that are kept for a taker: who opens a link greets, then waits for the answer. */
const KEPT_BYTES = 64 * 1024;

/** Takes an accepted link; returns where its events go. */
export type TakeLink = (link: Link) => LinkEvents;

/**
 * Accepts `link` for a taker that comes later: what arrives meanwhile is handed on in order. Closes the link when there is
 * none after all, or when more comes than `mostBytes`, by default a greeting.
 */
export function acceptLate(
  link: Link,
  taker: Promise<TakeLink>,
  mostBytes: number = KEPT_BYTES,
): LinkEvents {
  let events: LinkEvents | null = null;
  let isClosed = false;
  let bytes = 0;
  const kept: Uint8Array[] = [];
  function close(reason: string): void {
    isClosed = true;
    kept.length = 0;
    link.close(reason);
  }
  taker.then(
    (take) => {
      if (isClosed) return;
      events = take(link);
      for (const message of kept.splice(0)) events.message(message);
    },
    () => {
      if (!isClosed) close('the handler for this connection cannot be loaded');
    },
  );
  return {
    opened: () => events?.opened(),
    message(message) {
      if (events !== null) events.message(message);
      else if (!isClosed) {
        bytes += message.length;
        if (bytes > mostBytes) close('too much data before the first response');
        else kept.push(message);
      }
    },
    drained: () => events?.drained?.(),
    closed(reason) {
      isClosed = true;
      kept.length = 0;
      events?.closed(reason);
    },
  };
}
