/**
 * From version 3.55, SQLite loads no triggers on a read-only connection. Readers need them, because they compile writes
 * to find the tables and columns that those use.
 */
import type { Instance } from './instance.ts';

/** The string constant that SQLite adds to its query of the schema. */
const FILTER = new TextEncoder().encode("WHERE type<>'trigger'\0");

/** Empties that string, if the build has it. */
export function keepTriggers({ u8, staticBytes }: Instance): void {
  const data = u8.subarray(0, staticBytes);
  for (let at = data.indexOf(FILTER[0]!); at >= 0; at = data.indexOf(FILTER[0]!, at + 1)) {
    if (!FILTER.every((byte, offset) => data[at + offset] === byte)) continue;
    data[at] = 0;
    return;
  }
}
