/** Mistakes in how the feature level rises, and in what is done below it. */
import type { Mutant } from '../mutant.ts';

/** See the file's comment. */
export const UPGRADES: readonly Mutant[] = [];
