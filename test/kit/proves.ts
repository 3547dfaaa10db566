/** Tests say what they show, and where: the support table is made of their results. */
import { FEATURES, RUNTIMES } from '../../scripts/support-table.mjs';

declare module 'vitest' {
  interface TaskMeta {
    proves?: readonly Proof[];
  }
}

/** A feature that a test shows on a runtime. */
export interface Proof {
  readonly feature: string;
  readonly runtime: string;
}

/**
 * Options of a test, or of all tests of a suite, whose passing shows a feature (or several) on these runtimes. Throws for
 * words that the table does not have.
 *
 * @example
 * test('comes back', { timeout: 60_000, ...proves('Read replicas', 'Node 20') }, async () => {});
 */
export function proves(
  feature: string | readonly string[],
  ...runtimes: readonly string[]
): { meta: { proves: readonly Proof[] } } {
  const features = typeof feature === 'string' ? [feature] : feature;
  const words = [...FEATURES, ...RUNTIMES];
  const unknown = [...features, ...runtimes].find((word) => !words.includes(word));
  if (unknown !== undefined) throw new Error(`the support table knows no '${unknown}'`);
  const proofs = features.flatMap((one) => runtimes.map((runtime) => ({ feature: one, runtime })));
  return { meta: { proves: proofs } };
}
