/** What the routes of one API share. */

import type { Client } from '../client/contract.ts';
import type { ConsoleFiles } from '../config/console-files.ts';
import type { NodeLimits } from '../config/limits.ts';
import type { Reloaded } from '../config/reloadable.ts';
import type { NodeService, ReadClient } from '../node/contract.ts';
import type { SlowQuery } from '../node/reports/slow-queries.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Monitor } from '../telemetry/monitor.ts';
import type { Outcome } from '../wire/error.ts';
import type { Caller, Gate } from './access/contract.ts';
import type { OriginPolicy } from './access/origins.ts';
import type { BodyReader } from './json/body.ts';
import type { ApiRequest } from './messages.ts';
import type { RequestCounter } from './request-counter.ts';
import type { RouteDescription } from './route-description.ts';
import type { StreamServer } from './stream/contract.ts';

/** What runs here, as `GET /v1/version` shows it. */
export interface About {
  /** Of the package. */
  readonly version: string;
  /** Engine id: name/version/hash. */
  readonly engine?: string | undefined;
  /** Such as `node 20.20.2`. */
  readonly runtime?: string | undefined;
}

/** Finds the console's files when somebody first asks; null when they are not there. */
export type ConsoleSource = () => Promise<ConsoleFiles | null>;

/** What a node in a process does for its operator. */
export interface Operations {
  slowQueries(): Promise<readonly SlowQuery[]>;
  reload(): Promise<Reloaded>;
}

/** What outlives an HTTP request: a WebSocket of Hrana, or a stream that waits for its baton. */
export interface Guest {
  /** It has work under way or a transaction open, which keeps a Durable Object awake. */
  readonly isBusy: boolean;
  /** Ends it, after what is under way is answered. */
  leave(): void | Promise<void>;
}

/** One API. */
export interface ApiContext {
  /** In a call with a token: as its caller may use it. */
  readonly service: NodeService;
  readonly gate: Gate;
  readonly origins: OriginPolicy;
  readonly limits: NodeLimits;
  readonly logger: Logger;
  /** Path below which the node is reached, such as `/db`; ''. */
  readonly basePath: string;
  /** What links of pages begin with; '' where they have to be relative. */
  readonly linkBase: string;
  readonly about: About;
  /** Finds the console; absent where there is none. */
  readonly console: ConsoleSource | undefined;
  /** Takes the client protocol over HTTP; absent where nobody speaks it. */
  readonly stream: Pick<StreamServer, 'exchange' | 'stats'> | undefined;
  /** A client of this node, for imports; absent where there is none. */
  readonly client: ((service: NodeService) => Client) | undefined;
  readonly guests: Set<Guest>;
  readonly bodies: BodyReader;
  readonly counter: RequestCounter;
  readonly monitor: Monitor;
  readonly operations: Operations | undefined;
  /** Every route that is mounted, this very list. */
  readonly routes: readonly RouteDescription[];
  monotonicMs(): number;
  /** Requests so far: the last one's number names it in the log. */
  requests: number;
  /** Exports being streamed. */
  readonly exports: { open: number };
}

/** One request on its way through a route. */
export interface Call<B = undefined> {
  readonly api: ApiContext;
  readonly request: ApiRequest;
  readonly caller: Caller;
  readonly body: B;
  /** The parameters of the path by name. */
  readonly path: { readonly [name: string]: string };
  /** The parameters behind `?`; null without. */
  readonly query: URLSearchParams | null;
  /** The connection that the request came over, where the runtime tells. */
  readonly client: ReadClient | undefined;
  /** What is known of the write so far; goes into an error that is not an operating one. */
  outcome: Outcome;
}

/** What a runtime may hand to `app.fetch` beside a request. */
export interface RequestEnvironment {
  /** The connection that it came over: the same object for all its requests. */
  readonly client?: ReadClient | undefined;
}
