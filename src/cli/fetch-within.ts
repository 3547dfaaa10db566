/** Ends HTTP requests of the command line that take too long. */

/**
 * `fetch` that is aborted after `ms` milliseconds, its body included. Unlike `AbortSignal.timeout` the timer keeps the
 * process alive: a connection that hangs must end in an error, not in a silent exit.
 */
export async function fetchWithin<T>(
  url: string,
  ms: number,
  read: (answer: Response) => Promise<T>,
  init: RequestInit = {},
  send: typeof fetch = fetch,
): Promise<T> {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(new Error(`no response within ${ms} ms`)), ms);
  try {
    return await read(await send(url, { ...init, signal: controller.signal }));
  } finally {
    clearTimeout(timer);
  }
}
