/** The refusal of clients and nodes whose release is too old. */
import { QuorliteError } from '../../util/error.ts';
import { LEVEL_FLOOR, releaseOf } from '../feature-level.ts';
import type { StreamHello } from './handshake.ts';

/** The default agents of Quorlite's own clients. Any other client may declare any level. */
const OWN_AGENT = /^quorlite( (over HTTP|command line|observer|tab|driver|device))?$/;

export function isOutdatedClient({ level, agent }: StreamHello): boolean {
  return level < LEVEL_FLOOR && OWN_AGENT.test(agent);
}

/** The remedy is in the message, because a client that reports a timeout quotes only that. */
export function outdatedClient(): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `this client is too old for the cluster: upgrade it to the cluster's release, and restart or reload it`,
    { outcome: 'not-applied' },
  );
}

export function outdatedNode(url: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `the node at ${url} is too old for this client: upgrade the cluster to ${releaseOf(LEVEL_FLOOR)}`,
    { outcome: 'not-applied' },
  );
}
