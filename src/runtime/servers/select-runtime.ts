/** Selects the runtime: Node.js, Deno or Bun. */
import type { NodeConfig } from '../../config/node-config.ts';
import type { RunningNode } from './running-node.ts';

export async function loadStartNode(): Promise<(config?: NodeConfig) => Promise<RunningNode>> {
  if ('Deno' in globalThis) return (await import('../deno/start-node.ts')).startNode;
  if ('Bun' in globalThis) return (await import('../bun/start-node.ts')).startNode;
  return (await import('../node/start-node.ts')).startNode;
}
