/** The cheapest way that a runtime has to let all promises go on that can: a turn of its loop. */

/** What outlasts a chain of so many promises is no promise's own step. */
const CHAIN = 1000;

/** Turns of the loop. */
export interface Turns {
  /** Resolves when no microtask is left. One at a time. */
  next(): Promise<unknown>;
  close?(): void;
}

/**
 * Each way is tried, the cheapest first. Servers have `setImmediate`. Pages and workerd put a timer off by milliseconds. A
 * message to itself is a turn for a page, and a microtask in workerd, which takes a turn to read a body.
 */
export async function openTurns(): Promise<Turns> {
  for (const open of [immediates, messages, bodies]) {
    const turns = open();
    if (turns !== null && (await outlastsChain(turns))) return turns;
    turns?.close?.();
  }
  return { next: () => new Promise((resolve) => setTimeout(resolve)) };
}

async function outlastsChain(turns: Turns): Promise<boolean> {
  let links = 0;
  async function chain(): Promise<void> {
    for (; links < CHAIN; links++) await null;
  }
  void chain();
  await turns.next();
  return links === CHAIN;
}

function immediates(): Turns | null {
  const { setImmediate: soon } = globalThis as { setImmediate?(run: () => void): unknown };
  return soon ? { next: () => new Promise<void>((resolve) => soon(resolve)) } : null;
}

function messages(): Turns | null {
  if (typeof MessageChannel === 'undefined') return null;
  const { port1, port2 } = new MessageChannel();
  let wake = (): void => {};
  port1.addEventListener('message', () => wake());
  port1.start();
  return {
    next: () =>
      new Promise<void>((resolve) => {
        wake = resolve;
        port2.postMessage(0);
      }),
    close: () => port1.close(),
  };
}

function bodies(): Turns {
  return { next: () => new Response('.').text() };
}
