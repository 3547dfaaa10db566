/** Probes a SQLite build unless the package ships it. Those probe results are recorded by hash. */
import { idleInstance } from './idle-instance.ts';
import type { EngineModules } from './instance.ts';
import { SQLITE_PLACES } from './places.ts';
import { PREVIOUS_PLACES } from './previous-places.ts';
import type { Probed } from './probe.ts';

export function recordedProbe(hash: string): Probed | undefined {
  return [SQLITE_PLACES, PREVIOUS_PLACES].find((known) => known.hash === hash)?.probed;
}

/**
 * Adds `probed` to `options` for an unknown build. For a known one, `installWrapped` verifies every
 * address before it patches it.
 */
export async function withProbed<T extends EngineModules & { readonly hash: string }>(
  options: T,
): Promise<T & { readonly probed?: Probed }> {
  if (recordedProbe(options.hash) !== undefined) return options;
  const { probe } = await import('./probe.ts');
  return { ...options, probed: probe(idleInstance(options)) };
}
