/** Fetches a compiled module from a URL, and says how long that may take where all else stands still meanwhile. */
import { QuorliteError } from '../../src/wire/error.ts';

/** For who cannot wait for a promise everything else stands still meanwhile, milliseconds. */
const LONGEST_WAIT_MS = 10_000;

/** Fetches and compiles a module. Rejects with `NOT_READY`, which names the URL, when it does not answer with one. */
export async function fetchModule(
  url: string | URL,
  cache: 'default' | 'no-cache' = 'default',
): Promise<WebAssembly.Module> {
  try {
    const response = await fetch(url, cache === 'default' ? {} : { cache });
    if (!response.ok) throw answered(response.status);
    return await WebAssembly.compile(await response.arrayBuffer());
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuorliteError(
      'NOT_READY',
      `a file of the SQL engine could not be loaded: ${url} (${reason})`,
      {
        hint: 'check that the server is reachable and serves this file, then retry',
        cause,
      },
    );
  }
}

function answered(status: number): Error {
  return new Error(`the server returned ${status}`);
}

/** Workers may wait for a file without a promise; pages may not. */
export function mayBlock(): boolean {
  return typeof XMLHttpRequest === 'function' && !('document' in globalThis);
}

/** Fetches a file in this very moment; not for pages. */
export function fetchNow(url: string): ArrayBuffer {
  const request = new XMLHttpRequest();
  request.open('GET', url, false);
  request.responseType = 'arraybuffer';
  request.timeout = LONGEST_WAIT_MS;
  request.send();
  if (request.status !== 200) throw answered(request.status);
  return request.response as ArrayBuffer;
}
