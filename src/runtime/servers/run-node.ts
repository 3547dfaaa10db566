/**
 * The startup sequence on Node, Deno and Bun: configuration, engine, storage, listeners, node, API
 * and embedded client.
 */

import type { Engine } from '../../../wasm/engine.ts';
import type { OriginPolicy } from '../../api/access/origins.ts';
import { sendWebhooks } from '../../api/modules/webhooks/delivery.ts';
import type { BackupSetup } from '../../backup/setup.ts';
import { createClient } from '../../client/client.ts';
import { createEmbeddedDriver } from '../../client/embedded-driver.ts';
import { yieldingDriver } from '../../client/yielding-driver.ts';
import { basePathOf } from '../../config/address.ts';
import { isProtected, unprotectedMount } from '../../config/protections.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { ServerOffline } from '../../features/devices/servers/open-offline.ts';
import { openPulls } from '../../features/devices/sharing/node/pulls.ts';
import { provideFileImporter } from '../../features/import-export/servers/importer.ts';
import type { NodeService } from '../../node/contract.ts';
import { engineChangeCode } from '../../node/engine-change/code.ts';
import type { Node } from '../../node/node.ts';
import type { OpenBackups } from '../../node/node-options.ts';
import { onAppliedOf } from '../../node/observers/on-applied.ts';
import { peerCode } from '../../node/peers/peer-code.ts';
import { threadPoolOver } from '../../node/reads/thread-pool.ts';
import { DamagedStorage } from '../../node/recovery/damaged-storage.ts';
import { applyThreadOver } from '../../node/replica/apply-thread.ts';
import { openInspectedNode } from '../../node/service.ts';
import { withLocalTimeZone } from '../../node/time-zone-service.ts';
import type { Observing } from '../../observer/observing.ts';
import type { Dialer, Link } from '../../platform/links.ts';
import type { AvailableEngines } from '../../state-machine/contract.ts';
import type { Transport } from '../../transport/contract.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import { QuorliteError } from '../../util/error.ts';
import { TimerScope } from '../../util/timer-scope.ts';
import { refusalOf } from '../../wire/problem.ts';
import { openMonitor } from '../monitoring.ts';
import { acceptsPeers, nodeSettings } from '../node-settings.ts';
import { makePublic } from '../public-service.ts';
import { createLifecycle } from '../shutdown.ts';
import { SIGN_IN, type SignIn } from '../sign-in.ts';
import { heal } from './auto-heal.ts';
import { allClosed } from './closing.ts';
import { withDirectoryPaths } from './directory-path.ts';
import type { ServerDriver } from './driver.ts';
import { loadEngines } from './engine.ts';
import { EventGuard } from './event-guard.ts';
import { filesClosed, rawFolder } from './files.ts';
import { LazyApi } from './lazy-api.ts';
import type { ListenOptions, NodeServer } from './listening.ts';
import { withMigrationFolders } from './migration-folder.ts';
import { RESTORING } from './move-aside.ts';
import { type OperationsOptions, setUpOperations } from './operations.ts';
import { ProcessLog } from './process-log.ts';
import { withScratch } from './reader-threads.ts';
import { Reloader } from './reload.ts';
import { environmentOf } from './request-connection.ts';
import type { StartedNode } from './reuse.ts';
import type { OfflineNode, RunningNode, StartOptions } from './running-node.ts';
import { startOrReuse } from './start-or-reuse.ts';
import { type OpenStorage, openStorage } from './storage.ts';
import { addThreadAddress, removeThreadAddresses } from './thread-addresses.ts';
import type { UpgradeOptions } from './upgrade-rules.ts';

/** A new process has compiled no code yet, so it replays small entries several times slower than they were applied. */
const COLD_REPLAY_ENTRIES = 1000;

/** The policy for the upgrades of a mounted node that is not protected. */
const REFUSE_ALL: OriginPolicy = {
  open: true,
  admit() {
    throw unprotectedMount();
  },
};

export function runNode(options: StartOptions, driver: ServerDriver): Promise<RunningNode> {
  return startOrReuse(options, (own, resolved) => startUp(own, resolved, driver));
}

export async function startUp(
  config: StartOptions & { readonly [SIGN_IN]?: SignIn },
  resolved: ResolvedConfig,
  plain: ServerDriver,
): Promise<StartedNode> {
  const { log, id } = resolved;
  const logger = log instanceof ProcessLog ? log : new ProcessLog(resolved, { node: id });
  const guard = new EventGuard(logger);
  const guarded = guard.platform(plain.platform);
  const timers = new TimerScope(guarded.timers);
  const platform = { ...guarded, timers };
  for (const warning of resolved.warnings) logger.warn(warning);
  const monitor = openMonitor(resolved, platform);
  const driver = resolved.tls
    ? await (await import('../tls/secure-driver.ts')).secureDriver(plain, resolved, logger)
    : plain;
  const reloader = new Reloader(config, resolved, logger, driver.certificates);
  const { offline, shared, user, [SIGN_IN]: signIn } = config;
  const common = { resolved, platform, logger, monitor, reloader, offline, shared, user, signIn };
  const backups =
    resolved.backup && (await (await import('./optional-code.ts')).setUpBackups(resolved.backup));
  const engines = await loadEngines(resolved);
  const storage = await openStorage(
    resolved,
    platform,
    checksPages(resolved, engines.engine),
    monitor.syncs,
    guard,
  );
  const servers: NodeServer[] = [];
  try {
    const opened = { timers, guard, driver, storage, servers, backups };
    return await compose({ ...common, ...engines, ...opened });
  } catch (error) {
    removeThreadAddresses(servers);
    await Promise.all(servers.map((server) => server.close()));
    storage.close();
    await leaveNothingPending(timers, guard);
    throw error;
  }
}

/** The last step of a node that has stopped. Callbacks that run during the wait may set timers again. */
async function leaveNothingPending(timers: TimerScope, guard: EventGuard): Promise<void> {
  const expire = guard.wrap(() => timers.expire());
  expire();
  await allClosed();
  expire();
}

/** Whether a member reads checkpoint pages on demand, verifying each against its hash. */
function checksPages({ limits, observe, storage }: ResolvedConfig, engine: Engine): boolean {
  const inPlace = limits.pageCacheBytes > 0 && storage === 'file' && observe === null;
  return inPlace && engine.pageHash !== undefined;
}

interface Parts extends OperationsOptions, AvailableEngines {
  readonly driver: ServerDriver;
  readonly timers: TimerScope;
  readonly guard: EventGuard;
  readonly storage: OpenStorage;
  readonly servers: NodeServer[];
  readonly offline: boolean | undefined;
  readonly shared: boolean | 'partial' | undefined;
  readonly user: string | undefined;
  readonly signIn: SignIn | undefined;
  readonly backups: (BackupSetup & { readonly open: OpenBackups }) | null;
}

async function compose(parts: Parts): Promise<StartedNode> {
  const { driver, resolved, platform, logger, storage, servers, reloader, guard } = parts;
  const api = new LazyApi();
  const { originPolicy } = reloader;
  const takesPeers = resolved.observe === null && acceptsPeers(resolved);
  const upgrade = {
    origins: originPolicy,
    onRaft: takesPeers
      ? (link: Link, remote: string) => guard.link(api.raft(link, remote))
      : undefined,
    onStream: (...accepted: Parameters<LazyApi['stream']>) => guard.link(api.stream(...accepted)),
    raftMessageBytes: resolved.limits.maxFrameBytes,
    streamMessageBytes: resolved.limits.maxBodyBytes,
  };
  const basePath = basePathOf(resolved.advertise);
  // A reverse proxy may forward or strip the base path.
  await bindAll(parts, api, {
    ...upgrade,
    basePaths: withDirectoryPaths([...new Set(['', basePath])], resolved),
    onFull: () => logger.warn('refusing client connections: limits.maxConnections is reached'),
  });
  // With port 0, the URL is known only after binding.
  const bound = servers[0]?.url ?? '';
  const url = resolved.listen?.port === 0 ? bound : resolved.advertise || bound;
  for (const address of [bound, url]) addThreadAddress(servers, address);
  // A listening node loads its API eagerly, so that the first request does not wait.
  if (servers.length > 0) await driver.loadApiServers();
  const { core, transport, observing, offline } = await openCore(parts, url);
  const { service, embedded, operations } = setUpOperations(core, parts);
  const { messageBytes } = driver;
  const own = { ...parts, service, operations, originPolicy, basePath, messageBytes };
  api.open(async () => (await driver.loadApiServers()).openNodeApiServers(own), transport);
  if (servers.length > 0) await api.prepare();
  const mount = driver.mount({
    ...upgrade,
    origins: isProtected(resolved) ? originPolicy : REFUSE_ALL,
    onRaft: resolved.listenRaft ? undefined : upgrade.onRaft,
    // In an application's server, only the base path belongs to the node.
    basePaths: [basePath],
  });

  provideFileImporter();
  const local = withLocalTimeZone(offline?.extend(embedded) ?? embedded);
  async function openClients(): Promise<Pick<RunningNode, 'client'>> {
    if (offline === undefined) {
      // A JavaScript function may start a read, which cannot run inside the one that has called it.
      const mayReadNow = !resolved.functions;
      const direct = createEmbeddedDriver(local, platform, mayReadNow);
      const client = createClient(
        yieldingDriver(direct, (respond) => platform.timers.soon(respond)),
        {
          integers: 'auto',
          timeoutMs: undefined,
        },
      );
      return { client: withMigrationFolders(client) };
    }
    const clients = await offline.openClients(local);
    return { ...clients, online: withMigrationFolders(clients.online) } as OfflineNode;
  }
  const clients = await openClients();
  let closing: Promise<unknown> = Promise.resolve();
  const lifecycle = createLifecycle(service, {
    async disconnectClients() {
      // Closing the client first releases its locks immediately.
      await clients.client.close();
      await new Promise<void>((resolve) => api.close(resolve));
      mount.close();
      closing = Promise.all(servers.map((server) => server.close()));
    },
    async release() {
      removeThreadAddresses(servers);
      mount.terminate();
      await closing;
      await filesClosed(storage.folder);
      storage.close();
      await leaveNothingPending(parts.timers, guard);
    },
  });
  const node: RunningNode = {
    ...lifecycle,
    id: service.id,
    url,
    ...clients,
    service: makePublic(service),
    reload: (config) => reloader.reload(config),
    reloadFrom(read) {
      reloader.read = read;
    },
    onApplied: onAppliedOf(local),
    observing: observing && { ...observing, onApplied: onAppliedOf(local) },
    fetch(request, server) {
      if (!isProtected(resolved)) return refusalOf(request, unprotectedMount());
      return mount.upgrade?.(request, server) ?? api.fetch(request, environmentOf(request, server));
    },
    websocket: mount.websocket!,
    handleUpgrade(request, socket, head) {
      if (mount.handle !== undefined) return mount.handle(request, socket, head);
      throw new QuorliteError('NOT_SUPPORTED', 'handleUpgrade is available only on Node.js', {
        hint: 'pass WebSocket upgrade requests to node.fetch',
      });
    },
    [Symbol.asyncDispose]: lifecycle.shutdown,
  };
  return { node, openClients };
}

/** Opens the member or the observer. */
async function openCore(given: Parts, url: string): Promise<Core> {
  let parts = given;
  if (given.backups?.config.restoreIfEmpty || given.backups?.config.restoreRequired) {
    const { restoreAtStart } = await import('./optional-code.ts');
    const connect = () => openTransport(given);
    parts = { ...given, storage: await restoreAtStart({ ...given, url }, given.backups, connect) };
  }
  const folder = parts.storage.disk?.folder;
  if (folder && rawFolder(folder).exists(RESTORING))
    (await import('./optional-code.ts')).checkUnfinishedRestore(folder, parts.logger);
  await verifyCheckpoints(parts);
  if (parts.resolved.observe === null) return openMember(parts, url);
  const { openNodeObserver } = await import('./optional-code.ts');
  return { ...(await openNodeObserver(parts)), transport: null };
}

/**
 * Verifies the checkpoints, yielding so that liveness probes are served. Corruption is reported
 * later, when the node opens.
 */
function verifyCheckpoints({ storage: { snapshots }, platform }: Parts): Promise<void> {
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
  readonly offline?: ServerOffline | undefined;
}

async function openTransport(parts: Parts): Promise<Transport> {
  const { driver, resolved, platform, logger, servers } = parts;
  const openDialer = async () => driver.createDialer({ maxPayload: resolved.limits.maxFrameBytes });
  const isAlone = servers.length === 0 && resolved.nodes.every(({ id }) => id === resolved.id);
  const dialer = isAlone ? deferredDialer(openDialer) : await openDialer();
  const transport = createLinkTransport({
    dialer: { dial: (url, events) => dialer.dial(url, parts.guard.link(events)) },
    platform,
    secret: resolved.secretRaft,
    alternateSecret: resolved.secretRaftAlternate,
    logger,
    limits: transportLimits(resolved.limits, driver.messageBytes),
  });
  parts.reloader.transport = transport;
  return transport;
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

/** Opens the member. If its data is corrupt and `autoHeal` applies, retries with empty storage. */
async function openMember(parts: Parts, url: string): Promise<Core> {
  const { storage, resolved } = parts;
  const open = (target: OpenStorage): Promise<Core> => openMemberOn(target, parts, url);
  try {
    return await open(storage);
  } catch (error) {
    const { disk } = storage;
    if (!(error instanceof DamagedStorage) || !error.shared || disk === undefined) throw error;
    if (!resolved.autoHeal) throw error;
    const options = { ...parts, url, openTransport: () => openTransport(parts) };
    return heal(options, disk, error, open);
  }
}

async function openMemberOn(storage: OpenStorage, parts: Parts, url: string): Promise<Core> {
  const { driver, resolved, platform, logger, engine, extraEngines, guard } = parts;
  const transport = await openTransport(parts);
  const threads = guard.threads(withScratch(driver.threads, resolved));
  const { service: core, inside } = openInspectedNode({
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
    extraEngines,
    server: true,
    coldReplayEntries: storage.disk && COLD_REPLAY_ENTRIES,
    large: storage.openPages !== undefined && resolved.limits.pageCacheBytes > 0,
    storage,
    peerCode,
    engineChangeCode,
    openPulls,
    transport,
    openThreads: threadPoolOver(threads),
    openApplyThread: applyThreadOver(threads),
  });
  guard.stopWith((error) => inside.replica.fail(error));
  await failIfRefused(inside, storage);
  return { core, transport, observing: null };
}

/**
 * A node that would bootstrap alone is checking its backup store now. If that refuses, a node in memory keeps running,
 * because it can be restored only then.
 */
async function failIfRefused({ joining, service }: Node, storage: OpenStorage): Promise<void> {
  await joining.backupCheck.running;
  const { refusal } = joining;
  if (refusal === null || storage.disk === undefined) return;
  await new Promise((resolve) => service.shutdown(resolve));
  await filesClosed(storage.folder);
  throw refusal;
}

async function bindAll(
  { driver, resolved, servers }: Parts,
  api: LazyApi,
  upgrade: UpgradeOptions & Pick<ListenOptions, 'onFull'>,
): Promise<void> {
  const { listen, listenRaft, limits } = resolved;
  const secrets = {
    raft: resolved.secretRaft !== null || resolved.observe !== null,
    api: resolved.secretApi !== null,
  };
  if (listen) {
    const onRaft = listenRaft ? undefined : upgrade.onRaft;
    const options = { ...listen, ...upgrade, onRaft, app: api, secrets, limits };
    servers.push(await driver.listen(options));
  }
  if (listenRaft) {
    const options = { ...listenRaft, ...upgrade, onStream: undefined, secrets, limits };
    servers.push(await driver.listen(options));
  }
}
