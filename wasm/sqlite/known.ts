/** Probes a SQLite build unless it is this release's, whose probe results are recorded by hash. */
import { idleInstance } from './idle-instance.ts';
import type { EngineModules } from './instance.ts';
import { SQLITE_PLACES } from './places.ts';
import type { Probed } from './probe.ts';

/**
 * Adds `probed` to `options` for an unknown build. For a known one, `installWrapped` verifies every
 * address before it patches it.
 */
export async function withProbed<T extends EngineModules & { readonly hash: string }>(
  options: T,
): Promise<T & { readonly probed?: Probed }> {
  if (options.hash === SQLITE_PLACES.hash) return options;
  const { probe } = await import('./probe.ts');
  return { ...options, probed: probe(idleInstance(options)) };
}
