/**
 * The API servers on server runtimes, with the console, the rqlite and Hrana protocols, and native
 * PBKDF2.
 */

import { pbkdf2Sync } from 'node:crypto';
import { HRANA, provideProtocol, RQLITE } from '../../api/protocols.ts';
import { type ApiServers, type ApiServersOptions, openApiServers } from '../api-servers.ts';
import { consoleOf } from './console.ts';

export function openNodeApiServers(
  parts: Omit<ApiServersOptions, 'console' | 'stretch'>,
): ApiServers {
  provideProtocol(RQLITE, () => import('../../api/rqlite/routes.ts'));
  provideProtocol(HRANA, () => import('../../api/hrana/routes.ts'));
  return openApiServers({
    ...parts,
    console: consoleOf(parts.resolved),
    stretch: (token, salt, iterations) => pbkdf2Sync(token, salt, iterations, 32, 'sha256'),
  });
}
