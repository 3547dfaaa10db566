/** Builds this node's hello. */

import type { Identity } from '../../storage/contract.ts';
import type { Hello } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { helloEngines } from '../members/engine-switch.ts';
import { ownLevels } from '../members/feature-levels.ts';
import type { PartOptions } from '../part-options.ts';
import type { Replica } from '../replica/replica.ts';
import type { SnapshotExchange } from '../snapshots/exchange.ts';
import type { DiskGuard } from '../space/disk-guard.ts';

/** Protocol versions that this release speaks. */
export const PROTOCOL: readonly [number, number] = [1, 1];

const NOTE_CHARS = 500;

/** What the exchange of hellos needs from its node. */
interface HelloNode {
  readonly options: Pick<
    PartOptions,
    | 'cpuMs'
    | 'engine'
    | 'engineBytes'
    | 'extraEngines'
    | 'featureLevel'
    | 'large'
    | 'leaderPriority'
    | 'node'
    | 'nodes'
    | 'role'
    | 'server'
    | 'storage'
    | 'url'
    | 'wakeMs'
  >;
  readonly self: ReplicaId;
  readonly replica: Pick<Replica, 'diskHealth' | 'raft' | 'stateMachine'>;
  readonly disk: Pick<DiskGuard, 'advertised'>;
  readonly identity: Identity;
  readonly pristine: boolean;
  readonly recovering: boolean;
  readonly peering: SnapshotExchange | null;
}

export function ownHello(node: HelloNode): Hello {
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

/** What `ownNote` needs from its node. */
interface NoteNode {
  readonly options: Pick<PartOptions, 'storage'>;
  readonly peering: SnapshotExchange | null;
}

/** A warning about this node's data for operators, or ''. */
export function ownNote({ options, peering: company }: NoteNode): string {
  const damage = options.storage.damage?.() ?? '';
  const lost = damage && `restarted without its data: ${damage}`;
  return [lost, company?.installer.problem].filter(Boolean).join('; ').slice(0, NOTE_CHARS);
}
