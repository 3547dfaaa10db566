/** Adds the SQLite build of earlier releases to a node's engines (decision 0050). */
import type { Engine } from '../../wasm/engine.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { HeldEngines } from '../state-machine/contract.ts';
import * as Since from '../wire/since.ts';

export type EngineConfig = Pick<ResolvedConfig, 'engine' | 'extraEngines'> & {
  readonly featureLevel?: number | undefined;
};

/** In an earlier release, the name `sqlite` meant the previous engine. */
export function includesPrevious({ engine, extraEngines }: EngineConfig): boolean {
  return [engine, ...extraEngines].includes('sqlite');
}

export function staysOnPrevious({ engine, featureLevel = Infinity }: EngineConfig): boolean {
  return engine === 'sqlite' && featureLevel < Since.currentSqlite;
}

export function withPrevious(
  config: EngineConfig,
  { engine, extraEngines = [] }: HeldEngines,
  previous: Engine,
): HeldEngines {
  return staysOnPrevious(config)
    ? { engine: previous, extraEngines: [engine, ...extraEngines] }
    : { engine, extraEngines: [...extraEngines, previous] };
}
