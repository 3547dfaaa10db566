/** Adds the SQLite build of earlier releases to a node's engines (decision 0050). */
import type { Engine } from '../../wasm/engine.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { AvailableEngines } from '../state-machine/contract.ts';

export type EngineConfig = Pick<ResolvedConfig, 'engine' | 'extraEngines'>;

/** In an earlier release, the name `sqlite` meant the previous engine. */
export function includesPrevious({ engine, extraEngines }: EngineConfig): boolean {
  return [engine, ...extraEngines].includes('sqlite');
}

export function withPrevious(
  { engine, extraEngines = [] }: AvailableEngines,
  previous: Engine,
): AvailableEngines {
  return { engine, extraEngines: [...extraEngines, previous] };
}
