/** Mistakes in how the log and the identity are written, synced and read after a crash. */
import type { Mutant } from '../mutant.ts';

/** See the file's comment. */
export const LOG: readonly Mutant[] = [];
