/**
 * A node in this page or worker: engine, storage, core, client protocol; how soon after its start the rest of the code
 * is loaded. The caller holds the storage's lock.
 */
import type { Engine } from '../../../wasm/engine.ts';
import { fetchSqliteEngine, type SqliteUrls } from '../../../wasm/load/browser.ts';
import type { RareRequests } from '../../api/stream/contract.ts';
import { streamLimits } from '../../api/stream/limits.ts';
import { createStreamServer } from '../../api/stream/server.ts';
import type { TokenProofs } from '../../api/stream/token-proofs.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { NodeService } from '../../node/contract.ts';
import type { OpenThreads } from '../../node/reads/thread-pool.ts';
import type { Entropy } from '../../platform/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import { QuorliteError } from '../../wire/error.ts';
import { type Life, lifeOf } from '../ending.ts';
import { createSystemEntropy } from '../entropy.ts';
import { openLog, toldService } from '../logging.ts';
import type { ResolvedBrowserConfig } from './config.ts';
import type { Core, CoreCode, CoreParts } from './core.ts';
import { isTabUrl, tabClientAddress } from './links/peers.ts';
import { createTabLinks } from './links/tab-links.ts';
import { loaded } from './missing-file.ts';
import { createBrowserPlatform } from './platform.ts';
import { loadBrowserThreads } from './reader-threads.ts';
import type { OpenedStorage, OpenStorage } from './storage/contract.ts';
import { loadBrowserStorage } from './storage/storage.ts';

/** After so long what few need is loaded, too, milliseconds. */
const REST_MS = 1_000;

/** A node that runs in this page or worker. */
export interface HostedNode extends Life {
  readonly id: number;
  readonly service: NodeService;
  /** Takes a link of a client (the client protocol). */
  accept(link: Link, remote: string): LinkEvents;
}

/** What a node of some configuration needs of the network. */
export interface LoadedNode {
  readonly engine: Engine;
  readonly openThreads: OpenThreads | undefined;
  readonly openStorage: OpenStorage;
  readonly core: CoreCode;
  readonly proofs: TokenProofs | null;
}

/** Loads it. Rejects with `NOT_READY` when a file does not come, and with `NOT_SUPPORTED`. */
export async function loadNode(config: ResolvedBrowserConfig): Promise<LoadedNode> {
  const { engine: name, secretApi } = config.node;
  const [engine, openThreads, openStorage, core, proofs] = await loaded(
    Promise.all([
      loadEngine(name, config.wasm),
      loadBrowserThreads(),
      loadBrowserStorage(config.storage.kind),
      loadCore(config),
      loadProofs(secretApi, createSystemEntropy()),
    ]),
  );
  return { engine, openThreads, openStorage, core, proofs };
}

/** Starts a node here. Rejects with `STORAGE_FAILED`, `CORRUPT`, or `NOT_READY` when a file does not come. */
export async function runNode(
  config: ResolvedBrowserConfig,
  { engine, openThreads, openStorage, core, proofs }: LoadedNode,
): Promise<HostedNode> {
  const { node: resolved, storage: place } = config;
  const platform = createBrowserPlatform();
  const logger = openLog(resolved, platform, {
    format: 'pretty',
    write: (line) => globalThis.console.log(line),
  });
  const storage = await openStorage(place.name, resolved.sync, platform);
  const tabs = createTabLinks(platform.entropy);
  try {
    if (!isNew(storage)) await loadMore(core);
    const parts = { config, platform, logger, engine, openThreads, storage, tabs };
    return hostedNode(parts, core.open(parts), proofs);
  } catch (error) {
    tabs.close();
    await storage.close();
    throw error;
  }
}

/** Loads what a node needs that goes on with data of before. Rejects with `NOT_READY` when a file does not come. */
export async function loadMore({ loadMore }: CoreCode): Promise<void> {
  await loaded(Promise.resolve(loadMore?.()));
}

/** Nothing was ever kept there. */
function isNew({ identity }: OpenedStorage): boolean {
  try {
    return identity.load() === null;
  } catch {
    // Whoever opens the node says what is wrong.
    return false;
  }
}

/** Who is a member never loads what follows a cluster, and the other way round. */
async function loadCore(config: ResolvedBrowserConfig): Promise<CoreCode> {
  if (config.node.observe !== null) return (await import('./open-observer.ts')).observerCode;
  return (await import('./open-member.ts')).loadMember(config);
}

/** Few pages ask for a token: those who reach them are tabs of their own origin. */
async function loadProofs(secret: string | null, entropy: Entropy): Promise<TokenProofs | null> {
  if (secret === null) return null;
  return (await import('../../api/stream/token-proofs.ts')).proofsOfSecret(secret, entropy);
}

/** Loads what few need. */
function loadRest(): Promise<typeof import('./rest.ts')> {
  return import('./rest.ts');
}

function hostedNode(parts: CoreParts, core: Core, proofs: TokenProofs | null): HostedNode {
  const { config, platform, logger, storage, tabs } = parts;
  const { advertise, limits } = config.node;
  const service = toldService(core.service, { resolved: config.node, platform, logger }, loadRest);
  async function loadRare(): Promise<RareRequests> {
    const [{ rareRequests }] = await loaded(Promise.all([loadRest(), service.loadRest?.()]));
    return rareRequests;
  }
  // It is there when the network is not, or when a deployment has replaced the file.
  platform.timers.after(REST_MS, () => void loadRare().catch(() => {}));
  const stream = createStreamServer({
    service,
    platform,
    logger,
    proofs,
    limits: streamLimits(limits),
    rare: loadRare,
  });
  const stopServing = isTabUrl(advertise)
    ? tabs.listen(tabClientAddress(advertise), (link, remote) => stream.accept(link, remote))
    : () => {};
  const life = lifeOf(service, {
    async letGo() {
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

async function loadEngine(
  engine: ResolvedConfig['engine'],
  urls: SqliteUrls | undefined,
): Promise<Engine> {
  if (typeof engine === 'object') return engine;
  if (engine === 'sqlite') return fetchSqliteEngine(urls);
  throw new QuorliteError('NOT_SUPPORTED', `the engine "${engine}" cannot be loaded by name`, {
    hint: "pass the engine object: import { sqljs } from 'quorlite/sqljs'",
  });
}
