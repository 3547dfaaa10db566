/**
 * Package files embedded as strings, for applications that are bundled into one file. The build
 * fills in `FILES`; in the source tree it is empty.
 */
import { gunzipSync } from 'node:zlib';

/** Gzipped, in base64. */
export const FILES: { readonly [name: string]: string } = {};

/** Returns null if the file is not embedded. */
export function embeddedFile(name: string): Uint8Array<ArrayBuffer> | null {
  const text = FILES[name];
  return text === undefined ? null : Uint8Array.from(gunzipSync(Buffer.from(text, 'base64')));
}
