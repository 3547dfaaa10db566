/**
 * Limits of a node in a Durable Object (memory, reads, requests, messages, a transaction, log between checkpoints), and
 * which variables of the Worker configure it.
 */

import { isLoopback } from '../../config/address.ts';
import type { ResolvedBackup } from '../../config/backup-config.ts';
import type { ResolvedJwt } from '../../config/jwt-config.ts';
import { environmentLayer } from '../../config/layers.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { resolveConfig } from '../../config/resolve.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { OpenBackups } from '../../node/node-options.ts';
import { QuorliteError } from '../../wire/error.ts';
import { ALONE, nodePath, type WorkerEnvironment } from './contract.ts';

const MIB = 1024 * 1024;

/**
 * Limits of a node that shares 128 MB with its engine, and with other objects of the isolate. The pages beyond
 * `pageCacheBytes` are rows of the object's storage. Everything here may be set otherwise.
 */
export const WORKER_LIMITS: { readonly [name: string]: number } = {
  pageCacheBytes: 16 * MIB,
  maxBodyBytes: 8 * MIB,
  maxPendingBytes: 8 * MIB,
  maxInboxBytes: 16 * MIB,
  maxReadBytes: 4 * MIB,
  maxReadMemoryBytes: 16 * MIB,
  maxRunningReads: 8,
  maxPinBytes: 64 * MIB,
  maxClientBufferBytes: 4 * MIB,
  maxPeerQueueBytes: 8 * MIB,
  maxSnapshotQueueBytes: 2 * MIB,
  maxInflightBytes: 4 * MIB,
  maxUncommittedBytes: 16 * MIB,
  maxApplyBytes: 4 * MIB,
};

/**
 * What a transaction may take of the engine's memory: clusters founded with an object have it as `hardMemoryBytes`. The
 * instance that reached the soft limit may still be there while the fresh one of the canonical run grows to the hard one;
 * with 8 MiB that each instance has to begin with, the readers' and the page cache that is what fits into 128 MB.
 */
export const ENGINE_BYTES: number = 40 * MIB;

/** The platform ends a WebSocket with a message of more than 32 MiB; a little is left for its header. */
export const MESSAGE_BYTES: number = 32 * MIB - 1024;

/** How much log is kept between checkpoints: all of it is in memory. */
const CHECKPOINT_BYTES = 2 * MIB;

/**
 * A database on its own elects nobody: what its election timeout bounds is a step of a read, a quarter of it, milliseconds.
 */
const LONE_ELECTION_MS = 20_000;

/** `QUORLITE_*` of the Worker's variables and secrets. Bindings, which are no texts, are left out. */
export function configOfEnvironment(env: WorkerEnvironment): NodeConfig {
  const texts: { [name: string]: string } = {};
  for (const [name, value] of Object.entries(env)) {
    if (typeof value === 'string') texts[name] = value;
  }
  return environmentLayer(texts).values as NodeConfig;
}

/** Checks the configuration of node `id`, or of a database on its own, and fills in defaults. Throws `CONFIG_INVALID`. */
export function resolveObjectConfig(given: NodeConfig, id: number): ResolvedConfig {
  const config = id === ALONE ? withoutCluster(given) : given;
  if (config.observe !== undefined) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      'observe is set, but this Durable Object is not a QuorliteObserver',
      {
        hint: 'bind the class QuorliteObserver, or remove QUORLITE_OBSERVE',
      },
    );
  }
  const resolved = resolveConfig(
    {
      ...config,
      id: id === ALONE ? 1 : id,
      electionMs: config.electionMs ?? (config.nodes === undefined ? LONE_ELECTION_MS : undefined),
      listen: false,
      limits: { ...WORKER_LIMITS, ...config.limits },
      checkpoint: { bytes: CHECKPOINT_BYTES, ...config.checkpoint },
      logFormat: config.logFormat ?? 'json',
    },
    { resolveBackup, resolveJwt },
  );
  checkPath(resolved);
  checkSecrets(resolved);
  return resolved;
}

/** What `backups` of `quorlite/backup` gives: a configuration with its code. */
export interface ObjectBackup extends ResolvedBackup {
  readonly open: OpenBackups;
}

function resolveJwt(given: unknown): ResolvedJwt {
  if (typeof (given as ResolvedJwt).verify === 'function') return given as ResolvedJwt;
  throw new QuorliteError('CONFIG_INVALID', 'in a Worker, jwt must be created with jwks()', {
    hint: "import { jwks } from 'quorlite/jwt', and set jwt: jwks({ jwksUrl, issuer, audience })",
  });
}

function resolveBackup(given: unknown): ObjectBackup {
  if (typeof (given as ObjectBackup).open === 'function') return given as ObjectBackup;
  throw new QuorliteError('CONFIG_INVALID', 'in a Worker, backup must be created with backups()', {
    hint: "import { backups } from 'quorlite/backup', and set backup: backups({ bucket, to })",
  });
}

/** What the Worker's variables say of a cluster is for its nodes. */
function withoutCluster(config: NodeConfig): NodeConfig {
  const { nodes, advertise, role, foundWith, expectExisting, secretRaft, ...own } = config;
  return own;
}

/** The same for an observer: it is nobody's member, so that it has no number. */
export function resolveObserverConfig(config: NodeConfig): ResolvedConfig {
  if (config.observe === undefined) {
    throw new QuorliteError('CONFIG_INVALID', 'an observer needs node URLs in QUORLITE_OBSERVE', {
      hint: 'bind the class QuorliteNode for a learner, a voter, or a standalone database',
    });
  }
  return resolveConfig({
    ...config,
    listen: false,
    limits: { ...WORKER_LIMITS, ...config.limits },
    checkpoint: { bytes: CHECKPOINT_BYTES, ...config.checkpoint },
    logFormat: config.logFormat ?? 'json',
  });
}

/** Requests find an object by the path of its node's URL. */
function checkPath({ id, advertise }: ResolvedConfig): void {
  if (advertise === '' || new URL(advertise).pathname === nodePath(id)) return;
  throw new QuorliteError(
    'CONFIG_INVALID',
    `the URL of node ${id} must be ${new URL(advertise).origin}${nodePath(id)}, not ${advertise}`,
  );
}

/** A Worker is reachable by everybody. */
function checkSecrets({ id, nodes, advertise, secretRaft, secretApi }: ResolvedConfig): void {
  const missing: string[] = [];
  const isPublic = advertise !== '' && !isLoopback(new URL(advertise).hostname);
  if (secretApi === null && isPublic) missing.push('QUORLITE_SECRET_API');
  if (secretRaft === null && (isPublic || nodes.some((node) => node.id !== id && !local(node.url))))
    missing.push('QUORLITE_SECRET_RAFT');
  if (missing.length === 0) return;
  throw new QuorliteError(
    'CONFIG_INVALID',
    `a node that other hosts can reach needs ${missing.join(' and ')}: run wrangler secret put ${missing[0]}`,
  );
}

function local(url: string): boolean {
  return isLoopback(new URL(url).hostname);
}
