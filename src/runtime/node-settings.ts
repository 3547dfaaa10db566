/** Maps a configuration to the node options that are the same on every runtime. */
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeOptions } from '../node/node-options.ts';

export function nodeSettings(
  resolved: ResolvedConfig,
): Pick<
  NodeOptions,
  | 'node'
  | 'role'
  | 'expectExisting'
  | 'foundWith'
  | 'featureLevel'
  | 'heartbeatMs'
  | 'electionMs'
  | 'checkpoint'
  | 'limits'
> {
  const { id, role, expectExisting, foundWith, featureLevel } = resolved;
  const { heartbeatMs, electionMs, checkpoint, limits } = resolved;
  return {
    node: id,
    role,
    expectExisting,
    foundWith,
    featureLevel,
    heartbeatMs,
    electionMs,
    checkpoint,
    limits,
  };
}
