/** Maps a configuration to the node and observer options that are the same on every runtime. */
import { isProtected } from '../config/protections.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeOptions } from '../node/node-options.ts';
import type { ObserverOptions } from '../observer/contract.ts';
import { must } from '../util/assert.ts';

/** Without `secretRaft`, any caller could join a node and replicate the database, so a protected node accepts no peers. */
export function acceptsPeers(config: ResolvedConfig): boolean {
  return config.secretRaft !== null || !isProtected(config);
}

export function nodeSettings(
  resolved: ResolvedConfig,
): Pick<
  NodeOptions,
  | 'node'
  | 'role'
  | 'expectExisting'
  | 'foundWith'
  | 'featureLevel'
  | 'leaderPriority'
  | 'readLeases'
  | 'heartbeatMs'
  | 'electionMs'
  | 'checkpoint'
  | 'limits'
  | 'functions'
> {
  const { id, role, expectExisting, foundWith, featureLevel, leaderPriority } = resolved;
  const { heartbeatMs, electionMs, checkpoint, limits } = resolved;
  return {
    node: id,
    role,
    expectExisting,
    foundWith,
    featureLevel,
    leaderPriority,
    readLeases: resolved.readLeases,
    heartbeatMs,
    electionMs,
    checkpoint,
    limits,
    functions: resolved.functions,
  };
}

export function observerSettings({
  observe,
  token,
  limits,
  checkpoint,
  storage,
  sync,
  functions,
}: ResolvedConfig): Pick<
  ObserverOptions,
  'urls' | 'wakeMs' | 'token' | 'limits' | 'checkpoint' | 'storesWrites' | 'functions'
> {
  const { urls, wakeMs } = must(observe, 'an observer has URLs to follow');
  const storesWrites = storage !== 'memory' && sync.mode === 'durable';
  return { urls, wakeMs, token, limits, checkpoint, storesWrites, functions };
}
