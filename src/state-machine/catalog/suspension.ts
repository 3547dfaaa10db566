/** Decides whether a schema is so far above its limit that its database is suspended. */
import type { ExceededLimit } from '../../wire/databases.ts';

/** The size of a schema at which setting the limit `schemaSteps` suspends its database (decision 0062). */
export function suspendingSteps(schemaSteps: number): number {
  return Math.max(4 * schemaSteps, 1000);
}

export function suspends({ limit, used, allowed }: ExceededLimit): boolean {
  return limit === 'schemaSteps' && used >= suspendingSteps(allowed);
}
