/** The first step of `startNode` on a server: resolves the configuration, and looks for a node to reuse. */
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { resolverFor } from './environment.ts';
import { reuseNode, type StartedNode } from './reuse.ts';
import type { RunningNode, StartOptions } from './running-node.ts';

export async function startOrReuse(
  options: StartOptions,
  start: (resolved: ResolvedConfig) => Promise<StartedNode>,
): Promise<RunningNode> {
  const resolved = resolverFor(options)(options);
  if (options.reuse) return reuseNode(options, resolved, () => start(resolved));
  return (await start(resolved)).node;
}
