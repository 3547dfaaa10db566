/**
 * Tags tests with the features and runtimes that they verify. The support table is generated from
 * their results.
 */
import { FEATURES, RUNTIMES } from '../../scripts/support-table.mjs';

declare module 'vitest' {
  interface TaskMeta {
    proves?: readonly Proof[];
  }
}

/** A feature that a test verifies on a runtime. */
export interface Proof {
  readonly feature: string;
  readonly runtime: string;
}

/**
 * Returns options for a test or suite that verifies these features on these runtimes. Throws for a
 * name that is not in the support table.
 *
 * @example
 * test('restarts', { timeout: 60_000, ...proves('Read replicas', 'Node.js') }, async () => {});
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
