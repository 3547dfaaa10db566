/** The configuration of a node in a browser, with its validation and defaults. */

import type { SqliteUrls } from '../../../wasm/load/browser.ts';
import { configError } from '../../config/config-error.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { checkOffline, resolveConfig } from '../../config/resolve.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { isObject } from '../../wire/json/shape.ts';
import type { BroughtLinks } from './links/custom-links.ts';
import type { BrowserStorage } from './storage/contract.ts';
import { hasOpfs, nodeAddress, storageName } from './storage/locations.ts';

/** Options of `startNode` in a browser: those of `NodeConfig` without ports and directories. All are optional. */
export interface BrowserNodeConfig
  extends Omit<
    NodeConfig,
    'id' | 'storage' | 'listen' | 'listenRaft' | 'dataDir' | 'origins' | 'logFormat' | 'tracing'
  > {
  /** This node's ID in `nodes`. Default: 1. */
  readonly id?: number | undefined;
  /**
   * Where the node stores its data. Default: `opfs()` if available, otherwise `indexedDb()`, with the name `node-<id>`,
   * or `observer` for an observer.
   */
  readonly storage?: BrowserStorage | undefined;
  /** The URL of the directory with the `.wasm` files, or the URL of each file. Default: next to this script. */
  readonly wasm?: string | SqliteUrls | undefined;
  /** The URL of the worker script. Default: next to this script. */
  readonly worker?: string | URL | undefined;
  /** Whether to run the node in a dedicated worker. Default: true in a web page, false in a worker. */
  readonly inWorker?: boolean | undefined;
  /** A transport to nodes that are neither servers nor tabs of this origin, such as `rtcLinks()`. */
  readonly links?: BroughtLinks | undefined;
  /**
   * With `observe`: writes run on this device and are queued for the cluster, so that they work without a connection.
   * The node then also has `sync` and `online`. Default: `false`.
   */
  readonly offline?: boolean | undefined;
  /**
   * With `offline`: the device holds only the groups of the user in `token`, and writes with `act`. The database needs a
   * definition from `share`. If the device omits groups because of its limits, queries that could lack their rows fail. With
   * `'partial'`, they return the rows that the device has. Default: `false`.
   */
  readonly shared?: boolean | 'partial' | undefined;
  /**
   * With `observe`: the id of the signed-in user, which is the `sub` of their JWTs. Stored rows are hidden until the user is
   * known, so set this to start offline if a `token` function needs a connection, or returns changing tokens that are not
   * JWTs. Default: the `sub` of the first token, or else that token itself.
   */
  readonly user?: string | undefined;
}

/**
 * The data that a tab needs to connect to its node, which may run in a worker or in another tab.
 */
export interface NodeInfo {
  readonly id: number;
  /** The address at which other tabs reach the node. */
  readonly address: string;
  /** The token that its clients present. */
  readonly token: string | null;
}

export interface ResolvedBrowserConfig {
  readonly node: ResolvedConfig;
  readonly storage: BrowserStorage;
  readonly wasm: SqliteUrls | undefined;
  readonly links: BroughtLinks | undefined;
  readonly offline: boolean;
  readonly shared: boolean;
  readonly user: string | undefined;
}

const BROWSER_KEYS = new Set([
  'storage',
  'wasm',
  'worker',
  'inWorker',
  'links',
  'offline',
  'shared',
  'user',
]);
/** Security settings of the HTTP API and of ports, which a browser does not have. */
const SERVER_KEYS = ['audit', 'auditValues', 'origins', 'console', 'listenRaft'];
const KINDS = ['opfs', 'indexeddb', 'memory'];
/** Tabs close without a shutdown, so observers write checkpoints more often by default. */
const OBSERVER_CHECKPOINT_MS = 10_000;
/** A page in offline mode may be reloaded without a connection, and should then show what it showed before. */
const DEVICE_CHECKPOINT_MS = 1_000;
/** Browsers allow few WebAssembly memories. */
const MAX_OPEN_DATABASES = 8;

/** Checks `config` and fills in defaults. Throws `CONFIG_INVALID`. */
export function resolveBrowserConfig(config: BrowserNodeConfig): ResolvedBrowserConfig {
  const common = Object.fromEntries(
    Object.entries(config).filter(([key]) => !BROWSER_KEYS.has(key)),
  );
  const { storage: given, offline = false, shared = false, user } = config;
  checkOffline(offline, shared, user, common);
  const inMemory = given?.kind === 'memory';
  const ms = offline ? DEVICE_CHECKPOINT_MS : OBSERVER_CHECKPOINT_MS;
  const node = resolveConfig({
    ...common,
    limits: withDefaultLimits(config.limits),
    listen: false,
    log: config.log ?? 'warn',
    ...(config.observe && { checkpoint: { ms, ...config.checkpoint } }),
    ...(inMemory ? { storage: 'memory' as const } : {}),
  });
  if (node.observe !== null && config.links !== undefined) {
    throw configError('links', 'cannot be used by an observer', {
      hint: 'remove links: an observer connects only to servers and to tabs of its origin',
    });
  }
  const name = storageName(node.id);
  const storage = given ?? { kind: hasOpfs() ? ('opfs' as const) : ('indexeddb' as const), name };
  if (!KINDS.includes(storage.kind) || !/^[\w.-]{1,64}$/.test(storage.name)) {
    throw configError('storage', 'must be opfs(name), indexedDb(name) or memory(name)', {
      hint: 'a name has at most 64 letters, digits, dots, dashes and underscores',
    });
  }
  const idle = SERVER_KEYS.filter((key) => common[key] && common[key] !== 'off');
  const warnings = [...node.warnings, ...idle.map((key) => `${key} has no effect in a browser`)];
  // With a cache, a start need not load the pages. It may grow as large as they would. In a cluster, a read that
  // loads many pages could cause an election.
  const readsInPlace = storage.kind === 'opfs' && node.observe === null && node.nodes.length <= 1;
  const { pageCacheBytes = readsInPlace ? node.limits.maxPageBytes : 0 } = config.limits ?? {};
  return {
    node: { ...node, limits: { ...node.limits, pageCacheBytes }, warnings },
    storage,
    wasm: engineUrls(config.wasm),
    links: config.links,
    offline,
    shared: shared !== false,
    user,
  };
}

/** Leaves a value that is not an object for `resolveConfig` to reject. */
function withDefaultLimits(limits: NodeConfig['limits'] = {}): NodeConfig['limits'] {
  if (!isObject(limits as unknown)) return limits;
  return { ...limits, maxOpenDatabases: limits.maxOpenDatabases ?? MAX_OPEN_DATABASES };
}

export function nodeInfo({ node, storage }: ResolvedBrowserConfig): NodeInfo {
  return { id: node.id, address: nodeAddress(storage), token: node.secretApi };
}

function engineUrls(wasm: BrowserNodeConfig['wasm']): SqliteUrls | undefined {
  if (typeof wasm !== 'string') return wasm;
  const folder = new URL(wasm.endsWith('/') ? wasm : `${wasm}/`, globalThis.location?.href);
  return {
    hot: new URL('sqlite3-hot.wasm', folder).href,
    trampolines: new URL('trampolines.wasm', folder).href,
  };
}
