/** Downloads and compiles WebAssembly modules. */
import { QuorliteError } from '../../src/util/error.ts';

/** Downloads and compiles a module. Rejects with `NOT_READY`, naming the URL, if either step fails. */
export function fetchModule(url: string | URL): Promise<WebAssembly.Module> {
  return loading(url, async () => WebAssembly.compile(await download(url)));
}

export async function download(url: string | URL, init: RequestInit = {}): Promise<ArrayBuffer> {
  const response = await fetch(url, init);
  if (!response.ok) throw new Error(`the server returned ${response.status}`);
  return response.arrayBuffer();
}

/** Runs `load`, and converts its failure to a `NOT_READY` error that names `url`. */
export async function loading<T>(url: string | URL, load: () => Promise<T>): Promise<T> {
  try {
    return await load();
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuorliteError(
      'NOT_READY',
      `a file of the SQL engine could not be loaded: ${url} (${reason})`,
      { hint: 'check that the server is reachable and serves this file, then retry', cause },
    );
  }
}
