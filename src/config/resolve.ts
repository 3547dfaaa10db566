/** Validates a node's configuration, fills in defaults, and collects warnings. */
import type { SyncMode } from '../storage/contract.ts';
import { didYouMean } from '../util/did-you-mean.ts';
import { QuorliteError } from '../util/error.ts';
import { FEATURE_LEVELS } from '../wire/feature-level.ts';
import {
  addressOfUrl,
  DEFAULT_LISTEN,
  formatHostPort,
  type HostPort,
  isLoopback,
  parseHostPort,
  parseNodeUrl,
} from './address.ts';
import { configError, type Origins } from './config-error.ts';
import { resolveEncryptionKeys } from './encryption.ts';
import { checkFunctions } from './functions.ts';
import {
  CONFIG_KEY_NAMES,
  type ConfigKey,
  isConfigKey,
  KEY_CHECKS,
  MIN_SECRET_LENGTH,
} from './keys.ts';
import { resolveLimits } from './limits.ts';
import type { NodeConfig } from './node-config.ts';
import type {
  ConfiguredNode,
  ObserveConfig,
  ResolveContext,
  ResolvedConfig,
} from './resolved-config.ts';

const DEFAULT_SLOW_QUERY_MS = 1000;
const DEFAULT_WAKE_MS = 60_000;
/** Cloudflare's default. */
const DEFAULT_CPU_MS = 30_000;

/**
 * Validates `config` and fills in defaults. Throws `CONFIG_INVALID`.
 *
 * @example
 * const { id, listen } = resolveConfig({ id: 2, nodes: { 1: 'http://127.0.0.1:4001', 2:
 * 'http://127.0.0.1:4002' } });
 */
export function resolveConfig(config: NodeConfig, context: ResolveContext = {}): ResolvedConfig {
  const { origins } = context;
  checkValues(config, origins);
  // Server runtimes remove this key and resolve it with `withTls`.
  if (config.tls) throw configError('tls', 'is supported only on Node.js, Deno and Bun');
  const observe = resolveObserve(config, context);
  const nodes = sortedNodes(config);
  const id = resolveId(config, nodes, context);
  const own = nodes.find((node) => node.id === id)?.url;
  const listen = resolveListen(config, own, context);
  const listenRaft = config.listenRaft === undefined ? null : parseHostPort(config.listenRaft)!;
  const advertise = resolveAdvertise(config, own, listen);
  const secretRaft = resolveSecret('secretRaft', config.secretRaft, context);
  const secretRaftAlternate = resolveSecret(
    'secretRaftAlternate',
    config.secretRaftAlternate,
    context,
  );
  if (secretRaftAlternate !== null && secretRaft === null) {
    throw configError('secretRaftAlternate', 'requires secretRaft', context);
  }
  const isProtectedByApplication = config.secretApi === 'none';
  const secretApi = isProtectedByApplication
    ? null
    : resolveSecret('secretApi', config.secretApi, context);
  const secretApiAlternate = resolveSecret(
    'secretApiAlternate',
    config.secretApiAlternate,
    context,
  );
  if (secretApiAlternate !== null && secretApi === null) {
    throw configError('secretApiAlternate', 'requires secretApi', context);
  }
  // An observer has no secretRaft, and accepts no peer connections.
  checkExposure(listen, 'listen', observe === null ? secretRaft : '', secretApi, origins);
  checkExposure(listenRaft, 'listenRaft', secretRaft, secretApi, origins);
  checkFoundWith(config, nodes, origins);
  const { heartbeatMs, electionMs } = resolveTiming(config, origins);
  const resolved: ResolvedConfig = {
    id,
    nodes: nodes.length > 0 ? nodes : [{ id, url: advertise }],
    listen,
    listenRaft,
    advertise,
    dataDir: config.dataDir ?? (observe === null ? `./data/node-${id}` : './data/observer'),
    storage: config.storage ?? 'file',
    sync: resolveSync(config.sync ?? 'durable'),
    engine: config.engine ?? 'sqlite',
    extraEngines: config.extraEngines ?? [],
    secretRaft,
    secretRaftAlternate,
    secretApi,
    secretApiAlternate,
    isProtectedByApplication,
    ...resolveEncryptionKeys(config, context),
    jwt: jwtOf(config, context),
    audit: config.audit ?? 'off',
    auditValues: config.auditValues ?? false,
    role: config.role ?? 'voter',
    observe,
    token: observe === null ? null : resolveToken(config, context),
    wakeMs: config.wakeMs ?? DEFAULT_WAKE_MS,
    cpuMs: config.cpuMs ?? DEFAULT_CPU_MS,
    origins: config.origins ?? [],
    console: config.console ?? true,
    expectExisting: config.expectExisting ?? false,
    autoHeal: config.autoHeal ?? true,
    foundWith: config.foundWith ?? null,
    featureLevel: config.featureLevel ?? FEATURE_LEVELS[1],
    leaderPriority: config.leaderPriority ?? 0,
    readLeases: config.readLeases ?? true,
    heartbeatMs,
    electionMs,
    checkpoint: {
      bytes: config.checkpoint?.bytes ?? 8 * 1024 * 1024,
      ms: config.checkpoint?.ms ?? 60_000,
    },
    backup: backupOf(config, context),
    limits: resolveLimits(config.limits),
    log: config.log ?? 'info',
    logFormat: config.logFormat ?? null,
    tracing: config.tracing ?? null,
    functions: Object.keys(config.functions ?? {}).length > 0 ? { ...config.functions } : undefined,
    logStatements: config.logStatements ?? false,
    slowQueryMs: config.slowQueryMs ?? DEFAULT_SLOW_QUERY_MS,
    warnings: [],
  };
  checkBackupEncryption(config, resolved, origins);
  const spaced = warnOfSpace(
    { secretRaft, secretRaftAlternate, secretApi, secretApiAlternate },
    origins,
  );
  return { ...resolved, warnings: [...findWarnings(config, resolved), ...spaced] };
}

/** Validates the options `offline`, `shared` and `user` of `startNode`. They are not configuration keys, because they change the node's client. */
export function checkOffline(
  offline: unknown,
  shared: unknown,
  user: unknown,
  { observe, wakeMs, token }: NodeConfig,
): void {
  if (typeof shared !== 'boolean' && shared !== 'partial')
    throw configError('shared', "must be true, false or 'partial'");
  if (shared && !(offline && token)) throw configError('shared', 'requires offline and token');
  if (user !== undefined && !(observe && user && typeof user === 'string'))
    throw configError('user', 'must be a non-empty string, and requires observe');
  if (typeof offline !== 'boolean') throw configError('offline', 'must be true or false');
  if (offline && (observe === undefined || wakeMs)) {
    throw configError('offline', 'requires observe, without wakeMs', {
      hint: 'pass the URLs of the cluster as observe',
    });
  }
}

/** Keys that only members may set. In particular, an observer must not have `secretRaft`. */
export const MEMBER_ONLY_KEYS: readonly ConfigKey[] = [
  'id',
  'nodes',
  'listenRaft',
  'secretRaft',
  'secretRaftAlternate',
  'role',
  'expectExisting',
  'autoHeal',
  'foundWith',
  'featureLevel',
  'leaderPriority',
  'readLeases',
  'backup',
  'jwt',
];

function resolveObserve(config: NodeConfig, context: ResolveContext): ObserveConfig | null {
  const { observe, wakeMs = 0 } = config;
  if (observe === undefined) return null;
  const { origins } = context;
  if (observe.length === 0) {
    throw configError('observe', 'must name at least one node of the cluster', { origins });
  }
  const wrong = MEMBER_ONLY_KEYS.find((key) => config[key] !== undefined);
  if (wrong !== undefined) {
    throw configError(wrong, 'applies only to cluster members, but this node is an observer', {
      origins,
      hint: `remove either ${wrong} or observe`,
    });
  }
  return { urls: [...new Set(observe.map(normalUrl))], wakeMs };
}

function backupOf({ backup }: NodeConfig, context: ResolveContext): ResolvedConfig['backup'] {
  if (backup === undefined) return null;
  if (context.resolveBackup) return context.resolveBackup(backup, context);
  throw configError('backup', 'is supported only on servers and in Workers');
}

/** Backups have their own key, so by default they would hold the data of an encrypted node as plain text. */
function checkBackupEncryption(
  { backup }: NodeConfig,
  resolved: ResolvedConfig,
  origins: Origins | undefined,
): void {
  if (resolved.encryptionKey === null || resolved.backup === null) return;
  if (typeof backup === 'object' && backup.publicKey !== undefined) return;
  throw configError('backup', '.publicKey is not set, and encryptionKey does not encrypt backups', {
    origins,
    hint: 'set it to a key from quorlite backup keygen, or to none for unencrypted backups',
  });
}

function jwtOf({ jwt, secretApi }: NodeConfig, context: ResolveContext): ResolvedConfig['jwt'] {
  if (jwt === undefined) return null;
  if (secretApi && secretApi !== 'none' && context.resolveJwt)
    return context.resolveJwt(jwt, context);
  throw configError('jwt', 'requires secretApi, and a server or Worker');
}

function checkValues({ functions, ...config }: NodeConfig, origins: Origins | undefined): void {
  const invalid = functions === undefined ? null : checkFunctions(functions);
  if (invalid !== null) throw configError('functions', invalid);
  for (const [key, value] of Object.entries(config)) {
    if (!isConfigKey(key)) {
      const near = didYouMean(key, [...CONFIG_KEY_NAMES, 'functions']);
      throw new QuorliteError('CONFIG_INVALID', `unknown key "${key}"${near}`);
    }
    if (value === undefined) continue;
    const problem = KEY_CHECKS[key](value);
    if (problem !== null) throw configError(key, problem, { origins });
  }
}

function sortedNodes(config: NodeConfig): readonly ConfiguredNode[] {
  return Object.entries(config.nodes ?? {})
    .map(([id, text]) => ({ id: Number(id), url: normalUrl(text) }))
    .sort((a, b) => a.id - b.id);
}

function normalUrl(text: string): string {
  const parsed = parseNodeUrl(text);
  return 'url' in parsed ? parsed.url : text;
}

function resolveId(
  config: NodeConfig,
  nodes: readonly ConfiguredNode[],
  context: ResolveContext,
): number {
  if (config.observe !== undefined) return 0;
  const { origins } = context;
  const numbers = nodes.map((node) => node.id).join(', ');
  if (config.id === undefined && nodes.length > 1) {
    throw configError('id', `is missing: it must be one of the nodes ${numbers}`, {
      origins,
      hint: "set id (flag --id, environment QUORLITE_NODE_ID), or 'hostname' in a StatefulSet",
    });
  }
  const id = config.id === 'hostname' ? hostOrdinal(context) : (config.id ?? nodes[0]?.id ?? 1);
  const listed = nodes.length === 0 || nodes.some((node) => node.id === id);
  if (!listed && config.advertise === undefined) {
    throw configError('id', `is ${id}, but nodes lists only ${numbers}`, {
      origins,
      hint: `add ${id}=URL to nodes, or set advertise to the URL at which others reach this node`,
    });
  }
  return id;
}

function hostOrdinal(context: ResolveContext): number {
  const name = context.hostname?.() ?? '';
  const match = /(\d{1,8})$/.exec(name.split('.')[0]!);
  if (match !== null) return Number(match[1]) + 1;
  throw configError('id', `is 'hostname', but the host name "${name}" does not end in a number`, {
    origins: context.origins,
    hint: 'set id to the ID of this node in nodes',
  });
}

function resolveListen(
  config: NodeConfig,
  own: string | undefined,
  context: ResolveContext,
): HostPort | null {
  if (config.listen === false) return null;
  if (config.listen !== undefined) return parseHostPort(config.listen)!;
  if (own !== undefined) {
    const address = addressOfUrl(own);
    return isLoopback(address.host) ? address : DEFAULT_LISTEN;
  }
  if (config.nodes !== undefined) return DEFAULT_LISTEN;
  return context.defaultListen ?? null;
}

function resolveAdvertise(
  config: NodeConfig,
  own: string | undefined,
  listen: HostPort | null,
): string {
  const text = config.advertise ?? own;
  if (text !== undefined) return normalUrl(text);
  return listen === null ? '' : `http://${formatHostPort(listen)}`;
}

function checkFoundWith(
  config: NodeConfig,
  nodes: readonly ConfiguredNode[],
  origins: Origins | undefined,
): void {
  if (config.foundWith === undefined) return;
  if (config.expectExisting === true) {
    throw configError('foundWith', 'conflicts with expectExisting, which forbids bootstrapping', {
      origins,
    });
  }
  if (config.foundWith.length === 0) {
    throw configError('foundWith', 'must name at least one node', { origins });
  }
  for (const id of config.foundWith) {
    if (nodes.length > 0 && !nodes.some((node) => node.id === id)) {
      throw configError('foundWith', `names node ${id}, which is not in nodes`, { origins });
    }
  }
}

function resolveSync(text: string): SyncMode {
  if (text === 'durable' || text === 'os') return { mode: text };
  return { mode: 'interval', ms: Number(/\d+/.exec(text)![0]) };
}

function resolveTiming(
  config: NodeConfig,
  origins: Origins | undefined,
): { readonly heartbeatMs: number; readonly electionMs: number } {
  const heartbeatMs = config.heartbeatMs ?? 150;
  const electionMs = config.electionMs ?? 1000;
  if (electionMs >= 3 * heartbeatMs) return { heartbeatMs, electionMs };
  const key = config.electionMs === undefined ? 'heartbeatMs' : 'electionMs';
  const values = `electionMs ${electionMs}, heartbeatMs ${heartbeatMs}`;
  throw configError(key, `makes the election timeout too short: ${values}`, {
    origins,
    hint: 'electionMs must be at least 3 times heartbeatMs, preferably 6 times',
  });
}

function resolveToken({ token }: NodeConfig, context: ResolveContext): ResolvedConfig['token'] {
  return typeof token === 'function' ? token : resolveSecret('token', token, context);
}

/** Resolves a secret or a reference to one. Returns null if it is not set. */
function resolveSecret(
  key: 'secretRaft' | 'secretRaftAlternate' | 'secretApi' | 'secretApiAlternate' | 'token',
  given: string | undefined,
  context: ResolveContext,
): string | null {
  if (given === undefined) return null;
  if (!/^(file|env):/.test(given)) return given;
  if (context.readSecret === undefined) {
    throw configError(key, 'must be the secret itself in this runtime, not file: or env:', context);
  }
  const secret = context.readSecret(given, key);
  if (key === 'token' || secret.length >= MIN_SECRET_LENGTH) return secret;
  throw configError(key, `(${given}) must have at least ${MIN_SECRET_LENGTH} characters`, {
    origins: context.origins,
    hint: 'quorlite config init generates random secrets',
  });
}

/**
 * Rejects a non-loopback address unless both secrets are set, because any host that can connect
 * would have full access.
 */
function checkExposure(
  address: HostPort | null,
  key: string,
  secretRaft: string | null,
  secretApi: string | null,
  origins: Origins | undefined,
): void {
  if (address === null || isLoopback(address.host)) return;
  if (secretRaft !== null && secretApi !== null) return;
  const missing = [
    secretRaft === null ? 'secretRaft' : '',
    secretApi === null ? 'secretApi' : '',
  ].filter((name) => name !== '');
  throw configError(
    key,
    `is ${formatHostPort(address)}, which other machines can reach, but ${missing.join(' and ')} ${missing.length > 1 ? 'are' : 'is'} not set`,
    {
      origins,
      hint: 'set both secrets (quorlite config init generates them), or listen on 127.0.0.1',
    },
  );
}

/**
 * An environment file with Windows line ends invisibly adds a CR to a secret, so that it differs
 * from the other nodes'.
 */
function warnOfSpace(
  secrets: { readonly [key: string]: string | null },
  origins: Origins | undefined,
): readonly string[] {
  return Object.entries(secrets)
    .filter(([, secret]) => secret !== null && secret !== secret.trim())
    .map(([key]) => {
      const from = origins?.[key] === undefined ? '' : ` (from ${origins[key]})`;
      return `${key}${from} begins or ends with whitespace or a line break, which is part of the secret: other nodes and clients must include it`;
    });
}

/** Warns about settings that are valid but probably unintended. */
function findWarnings(config: NodeConfig, found: ResolvedConfig): readonly string[] {
  const warnings: string[] = [];
  const { id, listen, nodes } = found;
  const own = sortedNodes(config).find((node) => node.id === id)?.url;
  if (own !== undefined && listen !== null && config.listen === undefined) {
    if (!isLoopback(addressOfUrl(own).host)) {
      warnings.push(
        `this node's URL is ${own}, but it listens on ${formatHostPort(listen)}: set listen, unless a proxy forwards to it`,
      );
    }
  }
  // A learner cannot know how many of the configured nodes vote.
  const voters = config.role === 'learner' ? 0 : nodes.length;
  if (voters === 2) {
    warnings.push('two nodes tolerate no failure, because a majority needs both: use one or three');
  } else if (voters > 2 && voters % 2 === 0) {
    warnings.push(`${voters} nodes tolerate no more failures than ${voters - 1}`);
  }
  if (config.foundWith !== undefined) {
    warnings.push(
      'foundWith is set: if the other nodes also bootstrap, there will be two clusters (split brain)',
    );
  }
  if (found.electionMs < 5 * found.heartbeatMs) {
    warnings.push('electionMs is under 5 times heartbeatMs: two lost heartbeats start an election');
  }
  if (config.storage === 'memory' && voters > 1) {
    warnings.push(
      'storage is memory: this voter loses its copy of acknowledged writes when it stops, so fewer failures can lose them',
    );
  }
  return warnings;
}
