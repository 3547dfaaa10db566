/**
 * Assembles a node in the current web page or worker: storage, core and the server side of the
 * client protocol.
 */
import type { Engine } from '../../../wasm/engine.ts';
import { fetchSqliteEngine } from '../../../wasm/load/browser.ts';
import { download, loading } from '../../../wasm/load/fetch-module.ts';
import { loadOtherBuild } from '../../../wasm/load/other-build.ts';
import { ApiSecrets } from '../../api/access/credentials/api-secrets.ts';
import { streamLimits } from '../../api/stream/limits.ts';
import { createStreamServer } from '../../api/stream/server.ts';
import { proofsOfSecrets } from '../../api/stream/token-proofs.ts';
import type { EngineSource } from '../../config/node-config.ts';
import type { NodeService } from '../../node/contract.ts';
import { openPeering } from '../../node/peers/peering.ts';
import type { OpenThreads } from '../../node/reads/thread-pool.ts';
import { openNode } from '../../node/service.ts';
import type { OfflineService } from '../../offline/service.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import type { Logger } from '../../platform/logger.ts';
import type { HeldEngines } from '../../state-machine/contract.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import { QuorliteError } from '../../util/error.ts';
import { loggedService, openLog } from '../logging.ts';
import { nodeSettings, observerSettings } from '../node-settings.ts';
import { createLifecycle, type Lifecycle } from '../shutdown.ts';
import type { ResolvedBrowserConfig } from './config.ts';
import {
  browserClientRuntime,
  createBrowserDialer,
  isTabUrl,
  tabClientAddress,
  tabRaftAddress,
} from './links/dialer.ts';
import { TabLinks } from './links/tab-links.ts';
import { createBrowserPlatform } from './platform.ts';
import { openBrowserThreads } from './reader-threads.ts';
import type { OpenedStorage } from './storage/contract.ts';
import { acceptGated, gatedDialer } from './storage/gated-links.ts';
import { nodeAddress } from './storage/locations.ts';
import { openStorage } from './storage/open-storage.ts';
import { publishApplied } from './tabs/applied-channel.ts';

export interface HostedNode extends Lifecycle {
  readonly id: number;
  readonly service: NodeService;
  /** Accepts a client's link. */
  accept(link: Link, remote: string): LinkEvents;
}

/**
 * The caller must hold the storage's lock. Rejects with `STORAGE_FAILED`, `CORRUPT` or
 * `NOT_SUPPORTED`.
 */
export async function runNode(
  config: ResolvedBrowserConfig,
  engines: HeldEngines,
): Promise<HostedNode> {
  const resolved = config.node;
  const platform = createBrowserPlatform();
  const logger = openLog(resolved, platform, {
    format: 'pretty',
    write: (line) => globalThis.console.log(line),
  });
  const observerCode = await loadObserverCode(config);
  const storage = await openStorage(config.storage, resolved, platform);
  const tabs = new TabLinks();
  try {
    const openThreads = openBrowserThreads();
    const parts = { config, platform, logger, engines, openThreads, storage, tabs };
    const core = observerCode ? openObserverCore(parts, observerCode) : openMember(parts);
    return hostedNode(parts, core);
  } catch (error) {
    tabs.close();
    await storage.close();
    throw error;
  }
}

function hostedNode(parts: CoreParts, core: Core): HostedNode {
  const { config, platform, logger, storage, tabs } = parts;
  const { advertise, limits } = config.node;
  const logged = loggedService(core.service, { resolved: config.node, platform, logger });
  const service = core.offline?.extend(logged) ?? logged;
  const stopPublishing = publishApplied(nodeAddress(config.storage), service);
  const stream = createStreamServer({
    service,
    platform,
    logger,
    proofs: proofsOfSecrets(new ApiSecrets(config.node), platform.entropy),
    limits: streamLimits(limits),
  });
  const stopServing = isTabUrl(advertise)
    ? tabs.listen(tabClientAddress(advertise), (link, remote) => stream.accept(link, remote))
    : () => {};
  const lifecycle = createLifecycle(service, {
    async disconnectClients() {
      core.stopListening();
      stopServing();
      await new Promise<void>((resolve) => stream.close(resolve));
    },
    async release() {
      stopPublishing();
      core.close();
      tabs.close();
      await storage.close();
    },
  });
  return {
    ...lifecycle,
    id: service.id,
    service,
    accept: (link, remote) => stream.accept(link, remote),
  };
}

interface ObserverCode {
  readonly observer: typeof import('../../observer/service.ts');
  readonly offline: typeof import('../../offline/service.ts') | null;
}

/** Resolves with null for a member of a cluster. */
async function loadObserverCode(config: ResolvedBrowserConfig): Promise<ObserverCode | null> {
  if (config.node.observe === null) return null;
  const [observer, offline] = await Promise.all([
    import('../../observer/service.ts'),
    config.offline ? import('../../offline/service.ts') : null,
  ]).catch((cause) => {
    throw new QuorliteError('NOT_READY', 'the code for a read replica could not be downloaded', {
      hint: 'serve all scripts of the build, and include them in your precache list',
      cause,
    });
  });
  return { observer, offline };
}

/**
 * It also downloads an observer's code, because a tab may take over the node after it has lost its network. Rejects with
 * `NOT_READY` if a download fails, or with `NOT_SUPPORTED`.
 */
export async function loadEngines(config: ResolvedBrowserConfig): Promise<HeldEngines> {
  const { node, wasm } = config;
  let official: Promise<Engine> | undefined;
  const load = (source: EngineSource): Promise<Engine> =>
    loadEngine(source, () => (official ??= fetchSqliteEngine(wasm)));
  const engines = Promise.all([node.engine, ...node.extraEngines].map(load));
  const [[engine, ...extraEngines]] = await Promise.all([engines, loadObserverCode(config)]);
  return { engine: engine!, extraEngines };
}

async function loadEngine(engine: EngineSource, official: () => Promise<Engine>): Promise<Engine> {
  if (typeof engine === 'object') return engine;
  if (engine === 'sqlite') return official();
  if (engine !== 'sqljs') {
    const [base, bytes] = await Promise.all([official(), loading(engine, () => download(engine))]);
    return loadOtherBuild(base, engine, async () => new Uint8Array(bytes));
  }
  throw new QuorliteError('NOT_SUPPORTED', `the engine "${engine}" cannot be loaded by name`, {
    hint: "pass the engine object: import { sqljs } from 'quorlite/sqljs'",
  });
}

interface CoreParts {
  readonly config: ResolvedBrowserConfig;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly engines: HeldEngines;
  readonly openThreads: OpenThreads | undefined;
  readonly storage: OpenedStorage;
  /** Closed by the caller. */
  readonly tabs: TabLinks;
}

interface Core {
  readonly service: NodeService;
  readonly offline?: OfflineService | undefined;
  /** Called before the service shuts down. */
  stopListening(): void;
  /** Called after the service has shut down. */
  close(): void;
}

function openMember(parts: CoreParts): Core {
  const { config, platform, logger, engines, openThreads, storage, tabs } = parts;
  const { node: resolved, links: custom } = config;
  const url = resolved.advertise;
  const accept = acceptGated(storage, (link, remote) => transport.accept(link, remote));
  const open = custom && { suffix: custom.suffix, links: custom.open(url, accept) };
  const transport = createLinkTransport({
    dialer: gatedDialer(createBrowserDialer(tabs, open ?? null), storage),
    platform,
    secret: resolved.secretRaft,
    logger,
    limits: transportLimits(resolved.limits),
  });
  const service = openNode({
    ...nodeSettings(resolved),
    url,
    nodes: new Map(resolved.nodes.map((node) => [node.id, node.url])),
    platform,
    logger,
    ...engines,
    storage,
    openPeering,
    transport,
    openThreads,
  });
  return {
    service,
    stopListening: isTabUrl(url) ? tabs.listen(tabRaftAddress(url), accept) : () => {},
    close: () => open?.links.close(),
  };
}

function openObserverCore(parts: CoreParts, code: ObserverCode): Core {
  const { config, platform, tabs, engines, storage, logger, openThreads } = parts;
  const service = code.observer.openObserver({
    ...observerSettings(config.node),
    platform,
    runtime: browserClientRuntime(tabs, platform),
    ...engines,
    // Only OPFS keeps files out of memory.
    storage: { ...storage, folder: storage.openPages && storage.files },
    logger,
    openThreads,
  });
  const offline = code.offline?.openOffline(service, storage.files, {
    ...config.node,
    platform,
    logger,
    isDurable: config.storage.kind !== 'memory',
  });
  // Reconnect without waiting for the backoff when the network returns.
  const wake = (): void => service.wake();
  globalThis.addEventListener('online', wake);
  return {
    service,
    stopListening: () => globalThis.removeEventListener('online', wake),
    offline,
    close() {},
  };
}
