/** Mistakes in transactions and migrations, and in what makes SQL the same on all replicas. */
import type { Mutant } from '../mutant.ts';

/** See the file's comment. */
export const TRANSACTIONS: readonly Mutant[] = [];
