/** Mistakes in how a write takes effect once, and in what its caller is told. */
import type { Mutant } from '../mutant.ts';

/** See the file's comment. */
export const SESSIONS: readonly Mutant[] = [];
