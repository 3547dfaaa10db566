/** JSON fields in binary messages. */
import { type ByteReader, malformed } from './bytes.ts';

/** Throws `BAD_REQUEST` for invalid JSON. */
export function readJsonText<T>(input: ByteReader): T {
  const text = input.text();
  try {
    return JSON.parse(text);
  } catch {
    throw malformed('JSON');
  }
}
