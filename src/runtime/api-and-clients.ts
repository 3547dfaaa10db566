/** What a node shows to the outside: its HTTP API, and the server of its clients. */

import type { Engine } from '../../wasm/engine.ts';
import { NodeGate } from '../api/access/gate.ts';
import { Audit } from '../api/access/guard/audit.ts';
import type { OriginPolicy } from '../api/access/origins.ts';
import { type Api, createApi } from '../api/app.ts';
import type { ConsoleSource, Operations } from '../api/context.ts';
import type { HranaDoor } from '../api/hrana/door.ts';
import type { StreamServer } from '../api/stream/contract.ts';
import { streamLimits } from '../api/stream/limits.ts';
import { rareRequests } from '../api/stream/rare-requests.ts';
import { createStreamServer } from '../api/stream/server.ts';
import { proofsOfSecret } from '../api/stream/token-proofs.ts';
import { createEmbeddedClient } from '../client/embedded.ts';
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeService } from '../node/contract.ts';
import { engineOf } from '../node/members/engine-name.ts';
import type { Platform } from '../platform/contract.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Monitor } from '../telemetry/monitor.ts';
import type { Stretch } from '../wire/token-proof.ts';
import { VERSION } from './version.ts';

/** The API of a node and the server of its clients. */
export interface Faces {
  readonly app: Api;
  readonly stream: StreamServer;
  readonly hrana: HranaDoor;
}

/** What they are made of. */
export interface FacesParts {
  readonly resolved: ResolvedConfig;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly monitor?: Monitor;
  readonly operations?: Operations;
  readonly engine: Engine;
  readonly service: NodeService;
  readonly originPolicy: OriginPolicy;
  readonly basePath: string;
  /** The base path is that of a router in front, as in `ApiOptions`. */
  readonly routed?: boolean;
  /** Bytes of the longest WebSocket message here; undefined: any. */
  readonly messageBytes: number | undefined;
  readonly console: ConsoleSource | undefined;
  /** Stretches a token faster than the web's own way. */
  readonly stretch?: Stretch;
}

/** Makes both. */
export function openFaces(parts: FacesParts): Faces {
  const { resolved, platform, logger, engine, service } = parts;
  const { secretApi: secret, limits } = resolved;
  const monotonicMs = (): number => platform.clock.monotonicMs();
  const gate = openGate(parts);
  const stream = createStreamServer({
    service,
    platform,
    logger,
    proofs: secret === null ? null : proofsOfSecret(secret, platform.entropy, parts.stretch),
    gate,
    limits: streamLimits(limits, parts.messageBytes),
    door: parts.monitor?.door('stream'),
    rare: rareRequests,
  });
  const app = createApi({
    service,
    about: { version: VERSION, engine: engineOf(engine), runtime: platform.runtime },
    gate,
    origins: parts.originPolicy,
    basePath: parts.basePath,
    routed: parts.routed,
    stream,
    client: (guarded) => createEmbeddedClient(guarded, { platform }),
    console: parts.console,
    monitor: parts.monitor,
    operations: parts.operations,
    limits,
    logger,
    monotonicMs,
  });
  return { app, stream, hrana: app.hrana };
}

function openGate({ resolved, platform, logger, service, stretch }: FacesParts): NodeGate {
  const {
    secretApi: secret,
    secretRaft,
    jwt,
    limits,
    audit: level,
    auditValues: values,
  } = resolved;
  // Who asks for an audit gets it from a quiet log, too.
  const loudness = ({ log }: ResolvedConfig) => (log === 'warn' || log === 'error' ? log : 'info');
  const audit =
    level === 'off'
      ? undefined
      : new Audit({
          level,
          values,
          write: (fields) => logger[loudness(resolved)]('audit', fields),
          monotonicMs: () => platform.clock.monotonicMs(),
        });
  const failed = (): void => logger.warn('a request with an invalid token was refused');
  return new NodeGate({
    service,
    platform,
    limits,
    secret,
    secretRaft,
    jwt,
    audit,
    stretch,
    failed,
  });
}
