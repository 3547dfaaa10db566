/** Builds this node's hello. */

import type { Hello } from '../../transport/contract.ts';
import { helloEngines } from '../members/engine-switch.ts';
import { ownLevels } from '../members/feature-levels.ts';
import type { Node } from '../node.ts';

/** Protocol versions that this release speaks. */
export const PROTOCOL: readonly [number, number] = [1, 2];

const NOTE_CHARS = 500;

export function ownHello(node: Node): Hello {
  const { storage, node: number, url, role, nodes } = node.options;
  return {
    cluster: node.pristine ? 0 : node.identity.cluster,
    replica: node.self,
    node: number,
    url,
    boot: node.identity.boot,
    lineage: node.identity.lineage,
    recovering: node.recovering,
    sync: storage.sync.mode,
    index: node.replica.raft.lastIndex,
    pristine: node.pristine,
    ...helloEngines(node.options, node.identity),
    protocol: PROTOCOL,
    nodes: [...nodes.keys()].sort((a, b) => a - b),
    role,
    engineBytes: node.options.engineBytes,
    cpuMs: node.options.cpuMs,
    large: node.options.large,
    server: node.options.server,
    wakeMs: node.options.wakeMs,
    leaderPriority: node.options.leaderPriority,
    levels: ownLevels(node),
    note: ownNote(node),
    spareBytes: node.disk.advertised,
    diskMs: node.replica.diskHealth.advertisedMs,
  };
}

/** A warning about this node's data for operators, or ''. */
export function ownNote({ options, peering: company }: Node): string {
  const damage = options.storage.damage?.() ?? '';
  const lost = damage && `restarted without its data: ${damage}`;
  return [lost, company?.installer.problem].filter(Boolean).join('; ').slice(0, NOTE_CHARS);
}
