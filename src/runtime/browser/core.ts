/** Opens the core of a node in a browser: a cluster member with its transport, or an observer. */
import type { Engine } from '../../../wasm/engine.ts';
import type { NodeService } from '../../node/contract.ts';
import type { OpenThreads } from '../../node/reads/thread-pool.ts';
import { openNode } from '../../node/service.ts';
import { openObserver } from '../../observer/service.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { transportLimits } from '../../transport/limits.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import { nodeSettings, observerSettings } from '../node-settings.ts';
import { browserClientRuntime } from './client-runtime.ts';
import type { ResolvedBrowserConfig } from './config.ts';
import { createBrowserDialer, isTabUrl, tabRaftAddress } from './links/dialer.ts';
import type { TabLinks } from './links/tab-links.ts';
import type { OpenedStorage } from './storage/contract.ts';
import { acceptGated, gatedDialer } from './storage/gated-links.ts';
import { nodeAddress } from './storage/locations.ts';
import { publishApplied } from './tabs/applied-channel.ts';

export interface CoreParts {
  readonly config: ResolvedBrowserConfig;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly engine: Engine;
  readonly openThreads: OpenThreads | undefined;
  readonly storage: OpenedStorage;
  /** Closed by the caller. */
  readonly tabs: TabLinks;
}

export interface Core {
  readonly service: NodeService;
  /** Called before the service shuts down. */
  stopListening(): void;
  /** Called after the service has shut down. */
  close(): void;
}

/** Throws `CONFIG_INVALID`, `CORRUPT` or `STORAGE_FAILED`. */
export function openCore(parts: CoreParts): Core {
  return parts.config.node.observe === null ? openMember(parts) : openObserverCore(parts);
}

function openMember(parts: CoreParts): Core {
  const { config, platform, logger, engine, openThreads, storage, tabs } = parts;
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
    engine,
    storage,
    transport,
    openThreads,
  });
  const stopPublishing = publishApplied(nodeAddress(config.storage), service);
  return {
    service,
    stopListening: isTabUrl(url) ? tabs.listen(tabRaftAddress(url), accept) : () => {},
    close() {
      stopPublishing();
      open?.links.close();
    },
  };
}

function openObserverCore(parts: CoreParts): Core {
  const { config, platform, tabs, engine, storage, logger, openThreads } = parts;
  const service = openObserver({
    ...observerSettings(config.node),
    platform,
    runtime: browserClientRuntime(tabs, platform),
    engine,
    storage,
    logger,
    openThreads,
  });
  const stopPublishing = publishApplied(nodeAddress(config.storage), service);
  // Reconnect without waiting for the backoff when the network returns.
  const wake = (): void => service.wake();
  globalThis.addEventListener('online', wake);
  return {
    service,
    stopListening: () => globalThis.removeEventListener('online', wake),
    close: stopPublishing,
  };
}
