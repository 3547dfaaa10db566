/** The connections of a process to the owner of its data directory. */

import type { ClientRuntime } from '../../client/remote/runtime.ts';
import { webClock } from '../../client/remote/web-clock.ts';
import { dialWebSocket, type WebSocketConstructor } from '../../client/remote/websocket.ts';
import { resolveTls } from '../../config/tls.ts';
import type { TlsConfig } from '../../config/tls-config.ts';
import { webCodec } from '../../flow/web-codec.ts';
import { amendError, type QuorliteError } from '../../util/error.ts';
import { portableTimeZone } from '../../util/time-zone.ts';
import { credentialsOf } from './credentials.ts';
import { directoryPath } from './directory-path.ts';
import { directWebSocket } from './find-websocket.ts';
import { readHolder } from './lock-holder.ts';
import {
  type DirectoryConfig,
  movedError,
  type OwnerAddress,
  readAddress,
} from './shared-directory.ts';

type Dial = ClientRuntime['dial'];

/** The part of a dialled URL that follows the URL of its node. */
const ENDPOINT = /(?:\/databases\/[^/]+)?\/v1\/stream$/;

/**
 * Dials the directory's current owner, whose port changes if another program has taken the old one. It has no fallback
 * to HTTP, which would send the secret to that program.
 */
export async function ownerRuntime(
  config: DirectoryConfig,
  first: OwnerAddress,
): Promise<ClientRuntime> {
  const { dataDir } = config;
  const { tls } = credentialsOf(config);
  const dial = tls === undefined ? plainDial() : await tlsDial(tls);
  const isCluster = first.urls.length > 1;
  return {
    ...webClock(),
    timeZone: portableTimeZone(),
    explainSilence: isCluster ? undefined : (error) => ownerIsSilent(dataDir, error),
    codec: isCluster ? webCodec : undefined,
    dial(url, events) {
      const moved = movedError(dataDir, first);
      if (moved !== null) return dialWebSocket(failingWebSocket(moved), url, events);
      const endpoint = ENDPOINT.exec(url)![0];
      const isOtherMember = isCluster && !isSameUrl(url, socketUrl(first.urls[0]!) + endpoint);
      if (isOtherMember) return dial(url, events);
      const owner = socketUrl((readAddress(dataDir) ?? first).url);
      return dial(owner + directoryPath(first.directory) + endpoint, events);
    },
  };
}

/**
 * The URLs that a client starts with. It learns those of the other members from the owner, and then checks their cluster id.
 * A process without the member's configuration cannot take over, so it must also work while there is no owner.
 */
export function firstUrls({ nodes }: DirectoryConfig, { urls }: OwnerAddress): readonly string[] {
  return nodes === undefined ? urls : urls.slice(0, 1);
}

function socketUrl(nodeUrl: string): string {
  return nodeUrl.replace(/^http/, 'ws').replace(/\/+$/, '');
}

function isSameUrl(a: string, b: string): boolean {
  return new URL(a).href === new URL(b).href;
}

function failingWebSocket(error: Error): WebSocketConstructor {
  return class {
    constructor() {
      throw error;
    }
  };
}

/** The client's own error blames the network. */
function ownerIsSilent(dataDir: string, error: QuorliteError): QuorliteError {
  if (error.code !== 'NO_QUORUM' && error.code !== 'TIMEOUT') return error;
  const { pid } = readHolder(dataDir);
  const owner = pid === '' ? 'another process' : `process ${pid}`;
  return amendError(error, {
    message: `${owner}, the owner of ${dataDir}, does not respond: ${error.message}`,
    hint: 'it may be busy, paused in a debugger, or waiting for this process in a synchronous call such as execSync; let it continue, or stop it so that another process takes over',
  });
}

function plainDial(): Dial {
  const webSocket = directWebSocket();
  return (url, events) => dialWebSocket(webSocket, url, events);
}

async function tlsDial(config: TlsConfig): Promise<Dial> {
  const { secureWebSockets } = await import('../tls/client.ts');
  return secureWebSockets(resolveTls(config));
}
