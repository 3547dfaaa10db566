/** Opens the real node on the disk and network of a virtual process. */
import type { Post } from '../../../api/modules/webhooks/post.ts';
import { DEFAULT_LIMITS } from '../../../config/limits.ts';
import { openPulls } from '../../../features/devices/sharing/node/pulls.ts';
import type { NodeService } from '../../../node/contract.ts';
import type { Node } from '../../../node/node.ts';
import type { NodeOptions } from '../../../node/node-options.ts';
import { peerCode } from '../../../node/peers/peer-code.ts';
import { openInspectedNode } from '../../../node/service.ts';
import { type Logger, silentLogger } from '../../../platform/logger.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import type { SyncMode } from '../../../storage/contract.ts';
import { createFileLogStore } from '../../../storage/file-log/file-log.ts';
import { createIdentityStore } from '../../../storage/identity.ts';
import { openFileBacking } from '../../../storage/page-backing/file.ts';
import { isSlowDisk } from '../../../storage/syncs.ts';
import type { Transport } from '../../../transport/contract.ts';
import { transportLimits } from '../../../transport/limits.ts';
import { createLinkTransport } from '../../../transport/link-transport.ts';
import { MAIN } from '../../../wire/databases.ts';
import type { VirtualRuntime } from '../virtual/contract.ts';

export const DATA_FOLDER = 'data';

export const SECRET = 'a secret that all nodes share';

/** Omitted options have the same defaults as in a real node. */
export interface VirtualNodeOptions {
  readonly node: number;
  /** The ids of the configured nodes, including its own. */
  readonly configured: readonly number[];
  readonly engine: NodeOptions['engine'];
  readonly sync: SyncMode;
  readonly segmentBytes: number;
  readonly secret?: string | undefined;
  /** The secret that clients must present. */
  readonly secretApi?: string | undefined;
  /** For the node of an earlier release, which runs its own delivery code. */
  readonly postWebhook?: Post | undefined;
  /** Wraps the node's transport. */
  readonly transport?: ((transport: Transport) => Transport) | undefined;
  readonly options: Partial<NodeOptions>;
}

export function urlOf(id: number): string {
  return `http://n${id}:4001`;
}

export function databaseUrl(id: number, database: string): string {
  return database === MAIN ? urlOf(id) : `${urlOf(id)}/databases/${database}`;
}

/** A running node: its service, and its internals for the checkers. */
export interface VirtualNode {
  readonly service: NodeService;
  readonly inside: Node;
}

/** Creates a transport that listens at the URL of `node`. It is not started yet. */
export function openVirtualTransport(
  runtime: VirtualRuntime,
  node: number,
  logger: Logger,
  secret: string = SECRET,
): Transport {
  const { dialer, platform } = runtime;
  const limits = transportLimits(DEFAULT_LIMITS);
  const transport = createLinkTransport({ dialer, platform, secret, logger, limits });
  runtime.listen(urlOf(node), (link, remote) => transport.accept(link, remote));
  return transport;
}

export function openVirtualStorage(
  runtime: VirtualRuntime,
  { sync, segmentBytes }: Pick<VirtualNodeOptions, 'sync' | 'segmentBytes'>,
): NodeOptions['storage'] {
  const { clock, timers, entropy } = runtime.platform;
  const folder = runtime.folder(DATA_FOLDER);
  folder.lock();
  const log = createFileLogStore({ folder, sync, clock, timers, entropy, segmentBytes });
  return {
    identity: createIdentityStore(folder),
    log,
    snapshots: createSnapshotStore({ folder, isSlow: () => isSlowDisk(log) }),
    sync,
    folder,
    openPages: () => openFileBacking(folder),
  };
}

/** Opens a node that listens for peers. Throws the errors of `openNode`. */
export function openVirtualNode(runtime: VirtualRuntime, given: VirtualNodeOptions): VirtualNode {
  const { node } = given;
  const { platform } = runtime;
  const logger = given.options.logger ?? silentLogger;
  const storage = openVirtualStorage(runtime, given);
  const link = openVirtualTransport(runtime, node, logger, given.secret);
  return openInspectedNode({
    node,
    url: urlOf(node),
    nodes: new Map(given.configured.map((id) => [id, urlOf(id)])),
    role: 'voter',
    expectExisting: false,
    foundWith: null,
    heartbeatMs: 150,
    electionMs: 1000,
    checkpoint: { bytes: 8 * 1024 * 1024, ms: 60_000 },
    limits: DEFAULT_LIMITS,
    platform,
    logger,
    engine: given.engine,
    peerCode,
    // The demo never changes its engine, and does not download that code.
    engineChangeCode: () => null,
    openPulls,
    transport: given.transport?.(link) ?? link,
    storage,
    ...given.options,
  });
}
