/** State shared by the routes of one API, and the per-request `Call`. */

import type { Client } from '../client/contract.ts';
import type { ConsoleFiles } from '../config/console-files.ts';
import type { NodeLimits } from '../config/limits.ts';
import type { Reloaded } from '../config/reload.ts';
import type { NodeService, ReadClient } from '../node/contract.ts';
import type { Monitor } from '../node/metrics/monitor.ts';
import type { Claim } from '../node/pools.ts';
import type { SlowQuery } from '../node/reports/totals/contract.ts';
import type { Logger } from '../platform/logger.ts';
import type { Outcome } from '../util/error.ts';
import type { Shares } from '../util/shares.ts';
import type { PendingCalls } from '../wire/pending-call.ts';
import type { Caller, Gate } from './access/contract.ts';
import type { OriginPolicy } from './access/origins.ts';
import type { ApiRequest } from './http-types.ts';
import type { BodyReader } from './json/body.ts';
import type { RequestCounter } from './request-counter.ts';
import type { RouteDescription } from './route-description.ts';
import type { StreamServer } from './stream/contract.ts';

/** The response of `GET /v1/version`. */
export interface About {
  readonly version: string;
  /** Engine id: name/version/hash. */
  readonly engine?: string | undefined;
  /** Such as `node 26.15.1`. */
  readonly runtime?: string | undefined;
}

/** Loads the console's files on first use. Resolves to null if they are not installed. */
export type ConsoleSource = () => Promise<ConsoleFiles | null>;

/** Operator functions of a node that runs in a server process. */
export interface Operations {
  slowQueries(ofCluster: boolean): Promise<{ readonly queries: readonly SlowQuery[] }>;
  reload(): Promise<Reloaded>;
}

/**
 * A resource that outlives an HTTP request: a Hrana WebSocket, or a Hrana stream that waits for its
 * baton.
 */
export interface OpenResource {
  /**
   * True during a request or an open transaction. It prevents a Durable Object from hibernating.
   */
  readonly isBusy: boolean;
  /** Closes the resource after its requests in flight have completed. */
  drain(): void | Promise<void>;
}

export interface ApiContext {
  /** In an authenticated call, the caller's guarded service, bound to the selected database. */
  readonly service: NodeService;
  /** Without access checks, so only for routes that need the `admin` right. */
  readonly member: NodeService['inside'];
  readonly gate: Gate;
  readonly origins: OriginPolicy;
  readonly limits: NodeLimits;
  readonly logger: Logger;
  /** Mount path, such as `/db`, or ''. */
  readonly basePath: string;
  /** Prefix of links in pages; '' if they must be relative. */
  readonly linkBase: string;
  /** Devices wait on the runtime's WebSocket `/v1/sync/signal`, so pulls return immediately. */
  readonly signals: boolean | undefined;
  readonly about: About;
  readonly console: ConsoleSource | undefined;
  /** Serves the client protocol over HTTP. */
  readonly stream: Pick<StreamServer, 'exchange' | 'serveSingle' | 'stats'> | undefined;
  /** Creates an embedded client, for imports and the check of a sharing definition. */
  readonly client: ((service: NodeService) => Client) | undefined;
  readonly resources: Set<OpenResource>;
  readonly pendingCalls: PendingCalls;
  readonly bodies: BodyReader;
  readonly counter: RequestCounter;
  readonly monitor: Monitor;
  readonly operations: Operations | undefined;
  readonly routes: readonly RouteDescription[];
  monotonicMs(): number;
  /** Request count, which also numbers requests in the log. */
  requests: number;
  /** Exports being streamed. */
  readonly exports: Shares;
}

export interface Call<B = undefined> {
  readonly api: ApiContext;
  readonly request: ApiRequest;
  readonly caller: Caller;
  /** The name in the path prefix or in `x-namespace`, if any. */
  readonly database?: string | undefined;
  /** What the request holds in the shared pools, until its response has been sent. */
  readonly claim: Claim;
  readonly body: B;
  readonly path: { readonly [name: string]: string };
  /** Null if the URL has no query string. */
  readonly query: URLSearchParams | null;
  /** The request's connection, if the runtime provides it. */
  readonly client: ReadClient | undefined;
  /** The caller repeats the request on another node while this one cannot serve. */
  readonly failover?: boolean | undefined;
  /** The outcome of the write so far. An unexpected error reports it. */
  outcome: Outcome;
}

/** Optional second argument of `app.fetch`. */
export interface RequestEnvironment {
  /** The same object for all requests on one connection. */
  readonly client?: ReadClient | undefined;
  /** The response of a Node.js server, which would log an error of its body. */
  readonly outgoing?: { destroy(): unknown } | undefined;
}
