/** Builds a node's API servers, for every runtime: HTTP, the client protocol and Hrana. */

import { NodeGate } from '../api/access/authentication.ts';
import type { Gate } from '../api/access/contract.ts';
import { ApiSecrets } from '../api/access/credentials/api-secrets.ts';
import { Audit } from '../api/access/guard/audit.ts';
import type { OriginPolicy } from '../api/access/origins.ts';
import { type Api, createApi } from '../api/app.ts';
import type { ConsoleSource, Operations } from '../api/context.ts';
import type { StreamServer } from '../api/stream/contract.ts';
import { createFeedStream } from '../api/stream/feed.ts';
import { streamLimits } from '../api/stream/limits.ts';
import { createStreamServer } from '../api/stream/server.ts';
import { proofsOfSecrets } from '../api/stream/token-proofs.ts';
import { createEmbeddedClient } from '../client/embedded.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeService } from '../node/contract.ts';
import type { Monitor } from '../node/metrics/monitor.ts';
import type { Platform } from '../platform/contract.ts';
import type { Logger } from '../platform/logger.ts';
import type { Stretch } from '../wire/access/token-proof.ts';
import type { SignIn } from './sign-in.ts';
import { VERSION } from './version.ts';

export interface ApiServers {
  readonly app: Api;
  readonly gate: Gate;
  readonly stream: StreamServer;
  readonly hrana: ReturnType<typeof createApi>['hrana'];
}

export interface ApiServersOptions {
  readonly resolved: ResolvedConfig;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly monitor?: Monitor;
  readonly operations?: Operations;
  readonly service: NodeService;
  readonly originPolicy: OriginPolicy;
  /** Present if the runtime can reload `resolved`. */
  readonly reloader?: { applied: (() => void) | undefined };
  readonly basePath: string;
  /** The base path belongs to a router in front of the node, as in `ApiOptions`. */
  readonly routed?: boolean;
  /** As in `ApiContext`. */
  readonly signals?: boolean;
  /** The runtime's maximum WebSocket message size, if it has one. */
  readonly messageBytes: number | undefined;
  readonly console: ConsoleSource | undefined;
  /** A native PBKDF2, faster than WebCrypto's. */
  readonly stretch?: Stretch;
  readonly signIn?: SignIn | undefined;
  /** As in `GateOptions`. */
  readonly maxCredentials?: number;
}

export function openApiServers(parts: ApiServersOptions): ApiServers {
  const { resolved, platform, logger, service } = parts;
  const { limits } = resolved;
  const secrets = new ApiSecrets(resolved);
  if (parts.reloader) parts.reloader.applied = () => secrets.update(resolved);
  const monotonicMs = (): number => platform.clock.monotonicMs();
  const gate = openGate(parts, secrets);
  const stream = createStreamServer({
    createFeedStream,
    service,
    platform,
    logger,
    proofs:
      proofsOfSecrets(secrets, platform.entropy, parts.stretch, (one) => gate.ownerOf(one)) ??
      parts.signIn?.proofs ??
      null,
    gate,
    limits: streamLimits(limits, parts.messageBytes),
    endpoint: parts.monitor?.endpoint('stream'),
  });
  const app = createApi({
    service,
    about: {
      version: VERSION,
      get engine() {
        return service.status().engines?.current;
      },
      runtime: platform.runtime,
    },
    gate,
    origins: parts.originPolicy,
    basePath: parts.basePath,
    routed: parts.routed,
    signals: parts.signals,
    extraRoutes: parts.signIn?.routes,
    stream,
    client: (guarded) => createEmbeddedClient(guarded, { platform }),
    console: parts.console,
    monitor: parts.monitor,
    operations: parts.operations,
    limits,
    logger,
    monotonicMs,
  });
  return { app, gate, stream, hrana: app.hrana };
}

function openGate(
  { resolved, platform, logger, service, stretch, maxCredentials, signIn }: ApiServersOptions,
  secret: ApiSecrets,
): NodeGate {
  const { limits, audit: level, auditValues: values } = resolved;
  const jwt = resolved.jwt ?? signIn?.jwt ?? null;
  // Audit lines are written even if the log level is above `info`.
  const auditLevel = ({ log }: ResolvedConfig) =>
    log === 'warn' || log === 'error' ? log : 'info';
  const audit =
    level === 'off'
      ? undefined
      : new Audit({
          level,
          values,
          write: (fields) => logger[auditLevel(resolved)]('audit', fields),
          monotonicMs: () => platform.clock.monotonicMs(),
        });
  const failed = (): void => logger.warn('a request with an invalid token was refused');
  return new NodeGate({
    service,
    platform,
    limits,
    secret,
    peerSecrets: resolved,
    jwt: jwt && { ...jwt, verify: (token) => jwt.verify(token, logger) },
    audit,
    stretch,
    maxCredentials,
    failed,
  });
}
