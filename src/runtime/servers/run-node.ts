/** Runs a node on any runtime that is a server: configuration, folder, engine, transport, port, API, client. */

import type { Engine } from '../../../wasm/engine.ts';
import type { BackupSetup } from '../../backup/setup.ts';
import { createEmbeddedClient } from '../../client/embedded.ts';
import { provideImporter } from '../../client/importer.ts';
import { basePathOf } from '../../config/address.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { sendWebhooks } from '../../modules/webhooks/sender.ts';
import type { NodeService } from '../../node/contract.ts';
import type { OpenBackups } from '../../node/node-options.ts';
import { onAppliedOf } from '../../node/observers/asked-tables.ts';
import { threadPoolOver } from '../../node/reads/thread-pool.ts';
import { DamagedStorage } from '../../node/recovery/remedy.ts';
import { applyThreadOver } from '../../node/replica/apply-thread.ts';
import { openNode } from '../../node/service.ts';
import type { Observing } from '../../observer/observing.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Dialer, Link } from '../../platform/links.ts';
import type { Transport } from '../../transport/contract.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import { QuorliteError } from '../../wire/error.ts';
import { lifeOf } from '../ending.ts';
import { openMonitor } from '../monitoring.ts';
import { nodeSettings } from '../node-settings.ts';
import { resolveNodeConfig } from './config.ts';
import { environmentOf } from './connection-of.ts';
import type { Mount, ServerDriver } from './driver.ts';
import { loadEngine } from './engine.ts';
import { Entrance } from './entrance.ts';
import { loadImporter } from './importer.ts';
import type { ListenOptions, NodeServer } from './listening.ts';
import { withMigrationFolders } from './migration-folder.ts';
import { type OperatedParts, operate } from './operated.ts';
import { ProcessLog } from './process-log.ts';
import { Reloader } from './reload.ts';
import type { RunningNode } from './running-node.ts';
import { type OpenStorage, openStorage } from './storage.ts';
import type { UpgradeOptions } from './upgrade-rules.ts';

/** `startNode` on a runtime that is a server. */
export async function runNode(config: NodeConfig, plain: ServerDriver): Promise<RunningNode> {
  const resolved = resolveNodeConfig(config);
  const { platform } = plain;
  const { log, id } = resolved;
  const logger = log instanceof ProcessLog ? log : new ProcessLog(resolved, { node: id });
  for (const warning of resolved.warnings) logger.warn(warning);
  const monitor = openMonitor(resolved, platform);
  const driver = resolved.tls
    ? await (await import('../tls/secure-driver.ts')).secureDriver(plain, resolved, logger)
    : plain;
  const reloader = new Reloader(config, resolved, logger, driver.certificates);
  const operated = { resolved, platform, logger, monitor, reloader };
  const backups =
    resolved.backup && (await (await import('./backup-setup.ts')).setUpBackups(resolved.backup));
  const engine = await loadEngine(resolved.engine);
  const storage = await openStorage(
    resolved,
    platform,
    checksPages(resolved, engine),
    monitor.syncs,
  );
  const servers: NodeServer[] = [];
  try {
    return await compose({ ...operated, driver, engine, storage, servers, backups });
  } catch (error) {
    await Promise.all(servers.map((server) => server.close()));
    storage.close();
    throw error;
  }
}

/** Whether the pages of a member come from its checkpoints one by one, each compared with its hash. */
function checksPages({ limits, observe, storage }: ResolvedConfig, engine: Engine): boolean {
  const inPlace = limits.pageCacheBytes > 0 && storage === 'file' && observe === null;
  return inPlace && engine.pageHash !== undefined;
}

interface Parts extends OperatedParts {
  readonly driver: ServerDriver;
  readonly engine: Engine;
  readonly storage: OpenStorage;
  readonly servers: NodeServer[];
  readonly backups: (BackupSetup & { readonly open: OpenBackups }) | null;
}

async function compose(parts: Parts): Promise<RunningNode> {
  const { driver, resolved, platform, logger, storage, servers } = parts;
  const entrance = new Entrance();
  const { reloader } = parts;
  const { originPolicy } = reloader;
  const upgrade = {
    origins: originPolicy,
    onRaft: resolved.observe
      ? undefined
      : (link: Link, remote: string) => entrance.raft(link, remote),
    onStream: entrance.stream.bind(entrance),
    raftMessageBytes: resolved.limits.maxFrameBytes,
    streamMessageBytes: resolved.limits.maxBodyBytes,
  };
  const basePath = basePathOf(resolved.advertise);
  // A proxy in front of our own port may pass the path of our URL on, or strip it.
  await bindAll(
    driver,
    resolved,
    entrance,
    {
      ...upgrade,
      basePaths: [...new Set(['', basePath])],
      onFull: () => logger.warn('refusing client connections: limits.maxConnections is reached'),
    },
    servers,
  );
  // Port 0 is known only now.
  const bound = servers[0]?.url ?? '';
  const url = resolved.listen?.port === 0 ? bound : resolved.advertise || bound;
  // Who listens is asked soon: the first request waits for nothing.
  if (servers.length > 0) await driver.faces();
  const { core, transport, observing } = await openCore(parts, url);
  const { service, embedded, operations } = operate(core, parts);
  const { messageBytes } = driver;
  const own = { ...parts, service, operations, originPolicy, basePath, messageBytes };
  entrance.open(async () => (await driver.faces()).openNodeFaces(own), transport);
  if (servers.length > 0) await entrance.prepare();
  const mount = driver.mount({
    ...upgrade,
    onRaft: resolved.listenRaft ? undefined : upgrade.onRaft,
    // Other paths of an existing server are not ours, whatever they end with.
    basePaths: [basePath],
  });
  return runningNode({
    url,
    service,
    embedded,
    reloader,
    platform,
    entrance,
    mount,
    servers,
    storage,
    observing,
  });
}

/** What is below the API: a member of a cluster, or somebody who follows one. */
async function openCore(given: Parts, url: string): Promise<Core> {
  const parts = given.backups?.config.restoreIfEmpty ? await restored(given, url) : given;
  await prepared(parts);
  if (parts.resolved.observe === null) return openMember(parts, url);
  const { openNodeObserver } = await import('./open-observer.ts');
  return { ...(await openNodeObserver(parts)), transport: null };
}

async function restored(parts: Parts, url: string): Promise<Parts> {
  const { restoreAtStart } = await import('./restore-folder.ts');
  const storage = await restoreAtStart({ ...parts, url }, parts.backups!, () =>
    openTransport(parts),
  );
  return { ...parts, storage };
}

/** Checks what is kept, with a turn for whoever asks whether this node is alive. What is damaged is told when it is opened. */
function prepared({ storage: { snapshots }, platform }: Parts): Promise<void> {
  return new Promise((resolve) => {
    if (snapshots.prepare === undefined) resolve();
    else
      snapshots.prepare(
        (work) => platform.timers.soon(work),
        () => resolve(),
      );
  });
}

interface Core {
  readonly core: NodeService;
  readonly transport: Transport | null;
  readonly observing: Observing | null;
}

async function openTransport(parts: Parts): Promise<Transport> {
  const { driver, resolved, platform, logger, servers } = parts;
  const openDialer = async () => driver.createDialer({ maxPayload: resolved.limits.maxFrameBytes });
  const isAlone = servers.length === 0 && resolved.nodes.every(({ id }) => id === resolved.id);
  return createLinkTransport({
    dialer: isAlone ? deferredDialer(openDialer) : await openDialer(),
    platform,
    secret: resolved.secretRaft,
    logger,
    limits: transportLimits(resolved.limits, driver.messageBytes),
  });
}

/** A single embedded node dials only if a member is added, so it starts without loading the network stack. */
function deferredDialer(openDialer: () => Promise<Dialer>): Dialer {
  return {
    dial(url, events) {
      let link: Link | null = null;
      let limit: number | null = null;
      let isClosed = false;
      openDialer()
        .then((dialer) => {
          if (isClosed) return;
          link = dialer.dial(url, events);
          link.limitIncoming?.(limit);
        })
        .catch((error) => {
          if (!isClosed) events.closed(String(error));
        });
      return {
        send: (bytes) => link?.send(bytes),
        get bufferedBytes() {
          return link?.bufferedBytes ?? 0;
        },
        limitIncoming(bytes) {
          limit = bytes;
          link?.limitIncoming?.(bytes);
        },
        close(reason) {
          isClosed = true;
          link?.close(reason);
        },
      };
    },
  };
}

/** Opens the member, and once more with an empty storage when its data is damaged and that is what helps. */
async function openMember(parts: Parts, url: string): Promise<Core> {
  const { storage, resolved } = parts;
  const open = (place: OpenStorage): Promise<Core> => openMemberOn(place, parts, url);
  try {
    return await open(storage);
  } catch (error) {
    const { disk } = storage;
    if (!(error instanceof DamagedStorage) || !error.shared || disk === undefined) throw error;
    if (!resolved.autoHeal) throw error;
    const options = { ...parts, url, openTransport: () => openTransport(parts) };
    const { heal } = await import('./heal.ts');
    return heal(options, disk, error, open);
  }
}

async function openMemberOn(storage: OpenStorage, parts: Parts, url: string): Promise<Core> {
  const { driver, resolved, platform, logger, engine } = parts;
  const transport = await openTransport(parts);
  const core = openNode({
    sendWebhooks,
    openBackups: parts.backups?.open,
    monitor: parts.monitor,
    ...nodeSettings(resolved),
    url,
    nodes: new Map(
      resolved.nodes.map((node) => [node.id, node.id === resolved.id ? url : node.url]),
    ),
    platform,
    logger,
    engine,
    large: storage.openPages !== undefined && resolved.limits.pageCacheBytes > 0,
    storage,
    transport,
    openThreads: threadPoolOver(driver.threads),
    openApplyThread: applyThreadOver(driver.threads),
  });
  return { core, transport, observing: null };
}

async function bindAll(
  driver: ServerDriver,
  resolved: ResolvedConfig,
  entrance: Entrance,
  upgrade: UpgradeOptions & Pick<ListenOptions, 'onFull'>,
  servers: NodeServer[],
): Promise<void> {
  const { listen, listenRaft, limits } = resolved;
  const secrets = {
    raft: resolved.secretRaft !== null || resolved.observe !== null,
    api: resolved.secretApi !== null,
  };
  if (listen) {
    const onRaft = listenRaft ? undefined : upgrade.onRaft;
    const options = { ...listen, ...upgrade, onRaft, app: entrance, secrets, limits };
    servers.push(await driver.listen(options));
  }
  if (listenRaft) {
    const options = { ...listenRaft, ...upgrade, onStream: undefined, secrets, limits };
    servers.push(await driver.listen(options));
  }
}

function runningNode(parts: {
  url: string;
  service: NodeService;
  embedded: NodeService;
  reloader: Reloader;
  platform: Platform;
  entrance: Entrance;
  mount: Mount;
  servers: readonly NodeServer[];
  storage: OpenStorage;
  observing: Observing | null;
}): RunningNode {
  const { observing, embedded, reloader } = parts;
  const { url, service, platform, entrance, mount, servers, storage } = parts;
  provideImporter(loadImporter);
  const client = withMigrationFolders(createEmbeddedClient(embedded, { platform }));
  let closing: Promise<unknown> = Promise.resolve();
  const life = lifeOf(service, {
    async letGo() {
      // The locks of this process are free at once.
      await client.close();
      await new Promise<void>((resolve) => entrance.close(resolve));
      mount.close();
      closing = Promise.all(servers.map((server) => server.close()));
    },
    async release() {
      mount.terminate();
      await closing;
      storage.close();
    },
  });
  return {
    ...life,
    id: service.id,
    url,
    client,
    service,
    reload: (config) => reloader.reload(config),
    reloadFrom(read) {
      reloader.read = read;
    },
    onApplied: onAppliedOf(service),
    observing,
    fetch: (request, server) =>
      mount.upgrade?.(request, server) ?? entrance.fetch(request, environmentOf(request, server)),
    websocket: mount.websocket!,
    handleUpgrade(request, socket, head) {
      if (mount.handle !== undefined) return mount.handle(request, socket, head);
      throw new QuorliteError('NOT_SUPPORTED', 'handleUpgrade is available only on Node.js', {
        hint: 'pass WebSocket upgrade requests to node.fetch',
      });
    },
    [Symbol.asyncDispose]: life.shutdown,
  };
}
