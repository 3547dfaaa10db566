/** JSON within bytes, which is malformed like any other field when it is none. */
import { type ByteReader, malformed } from './bytes.ts';

/** Reads a text of JSON. */
export function readJsonText<T>(input: ByteReader): T {
  const text = input.text();
  try {
    return JSON.parse(text);
  } catch {
    throw malformed('JSON');
  }
}
