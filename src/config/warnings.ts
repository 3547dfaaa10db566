/**
 * Warnings at the start: what works in a configuration and is probably not meant, such as two nodes, or a secret that
 * ends in white space.
 */
import { addressOfUrl, formatHostPort, type HostPort, isLoopback } from './address.ts';
import type { NodeConfig } from './node-config.ts';
import type { Origins } from './problem.ts';
import type { ConfiguredNode } from './resolved-config.ts';

/** Variables that come from a file with Windows line ends: the other nodes have another secret, and nobody sees it. */
export function warnOfSpace(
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

/** Sentences about addresses, counts of nodes and times. */
export function findWarnings(
  config: NodeConfig,
  found: {
    readonly own: string | undefined;
    readonly listen: HostPort | null;
    readonly advertise: string;
    readonly nodes: readonly ConfiguredNode[];
    readonly heartbeatMs: number;
    readonly electionMs: number;
  },
): readonly string[] {
  const warnings: string[] = [];
  const { own, listen, nodes } = found;
  if (own !== undefined && listen !== null && config.listen === undefined) {
    if (!isLoopback(addressOfUrl(own).host)) {
      warnings.push(
        `this node's URL is ${own}, but it listens on ${formatHostPort(listen)}: set listen, unless a proxy forwards to it`,
      );
    }
  }
  // A learner does not know how many of them vote.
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
  if (config.storage === 'memory')
    warnings.push('storage is memory: this node loses all its data when it stops');
  return warnings;
}
