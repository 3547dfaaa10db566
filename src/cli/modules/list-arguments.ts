/** Parses the shell arguments of a listing, such as `tries: after=tries:ada`. */

import type { ListOptions } from '../../wire/module-operation.ts';
import { UsageError } from '../usage.ts';

const AFTER = 'after=';

/** Throws `UsageError`. */
export function readListWords(words: readonly string[], usage: string): ListOptions {
  const isAfter = (word: string): boolean => word.startsWith(AFTER);
  const [prefix, ...more] = words.filter((word) => !isAfter(word));
  const [after, ...others] = words.filter(isAfter);
  if (more.length + others.length > 0) {
    throw new UsageError(usage, 'quote arguments that contain spaces: "after=two words"');
  }
  return { prefix, after: after?.slice(AFTER.length), limit: 1000 };
}
