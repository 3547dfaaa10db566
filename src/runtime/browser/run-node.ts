/**
 * Assembles a node in the current web page or worker: storage, core and the server side of the
 * client protocol.
 */
import type { Engine } from '../../../wasm/engine.ts';
import { fetchSqliteEngine } from '../../../wasm/load/browser.ts';
import { streamLimits } from '../../api/stream/limits.ts';
import { createStreamServer } from '../../api/stream/server.ts';
import { proofsOfSecret } from '../../api/stream/token-proofs.ts';
import type { NodeService } from '../../node/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import { QuorliteError } from '../../wire/error.ts';
import { loggedService, openLog } from '../logging.ts';
import { createLifecycle, type Lifecycle } from '../shutdown.ts';
import type { ResolvedBrowserConfig } from './config.ts';
import { type Core, type CoreParts, openCore } from './core.ts';
import { isTabUrl, tabClientAddress } from './links/dialer.ts';
import { createTabLinks } from './links/tab-links.ts';
import { createBrowserPlatform } from './platform.ts';
import { openBrowserThreads } from './reader-threads.ts';
import { openStorage } from './storage/open-storage.ts';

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
export async function runNode(config: ResolvedBrowserConfig, engine: Engine): Promise<HostedNode> {
  const resolved = config.node;
  const platform = createBrowserPlatform();
  const logger = openLog(resolved, platform, {
    format: 'pretty',
    write: (line) => globalThis.console.log(line),
  });
  const storage = await openStorage(config.storage, resolved.sync, platform);
  const tabs = createTabLinks(platform.entropy);
  try {
    const openThreads = openBrowserThreads();
    const parts = { config, platform, logger, engine, openThreads, storage, tabs };
    return hostedNode(parts, openCore(parts));
  } catch (error) {
    tabs.close();
    await storage.close();
    throw error;
  }
}

function hostedNode(parts: CoreParts, core: Core): HostedNode {
  const { config, platform, logger, storage, tabs } = parts;
  const { advertise, limits, secretApi } = config.node;
  const service = loggedService(core.service, { resolved: config.node, platform, logger });
  const stream = createStreamServer({
    service,
    platform,
    logger,
    proofs: secretApi === null ? null : proofsOfSecret(secretApi, platform.entropy),
    limits: streamLimits(limits),
  });
  const stopServing = isTabUrl(advertise)
    ? tabs.listen(tabClientAddress(advertise), (link, remote) => stream.accept(link, remote))
    : () => {};
  const life = createLifecycle(service, {
    async disconnectClients() {
      core.stopListening();
      stopServing();
      await new Promise<void>((resolve) => stream.close(resolve));
    },
    async release() {
      core.close();
      tabs.close();
      await storage.close();
    },
  });
  return {
    ...life,
    id: service.id,
    service,
    accept: (link, remote) => stream.accept(link, remote),
  };
}

/** Rejects with `NOT_READY` if a download fails, or with `NOT_SUPPORTED`. */
export async function loadEngine({
  node: { engine },
  wasm,
}: ResolvedBrowserConfig): Promise<Engine> {
  if (typeof engine === 'object') return engine;
  if (engine === 'sqlite') return fetchSqliteEngine(wasm);
  throw new QuorliteError('NOT_SUPPORTED', `the engine "${engine}" cannot be loaded by name`, {
    hint: "pass the engine object: import { sqljs } from 'quorlite/sqljs'",
  });
}
