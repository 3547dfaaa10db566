/** Mistakes in counters, locks, caches, topics and the change feed. */
import type { Mutant } from '../mutant.ts';

/** See the file's comment. */
export const MODULES: readonly Mutant[] = [];
