/**
 * All routes of the HTTP API, the path below which they are served, and what gets 404 or 405. Mountable anywhere:
 * `app.fetch` on every runtime.
 */

import { getPath } from 'hono/utils/url';
import { DEFAULT_LIMITS, type NodeLimits } from '../config/limits.ts';
import { moduleRoutes } from '../modules/routes.ts';
import type { NodeService } from '../node/contract.ts';
import { type Logger, silentLogger } from '../telemetry/logger.ts';
import { type DoorName, Monitor } from '../telemetry/monitor.ts';
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import type { Gate } from './access/contract.ts';
import { corsHeaders, preflight } from './access/cors.ts';
import type { OriginPolicy } from './access/origins.ts';
import { createOriginPolicy } from './access/origins.ts';
import { sayWhoServed } from './answer.ts';
import type { About, ApiContext, ConsoleSource, RequestEnvironment } from './context.ts';
import { withoutDatabase } from './database-name.ts';
import { HranaDoor } from './hrana/door.ts';
import { hranaRefusal } from './hrana/refusal.ts';
import { createBodyReader } from './json/body.ts';
import { type Answer, type ApiRequest, toResponse } from './messages.ts';
import { consoleRoutes } from './pages/console.ts';
import { problemResponse } from './problem.ts';
import { loaderOf, type Protocol, protocolAt } from './protocols.ts';
import { createRequestCounter } from './request-counter.ts';
import type { AnyRoute } from './route.ts';
import { RouteTable } from './route-table.ts';
import { aboutRoutes } from './routes/about.ts';
import { backupRoutes } from './routes/backups.ts';
import { clusterRoutes } from './routes/cluster.ts';
import { healthRoutes } from './routes/health.ts';
import { importRoutes } from './routes/import.ts';
import { liveRoutes } from './routes/live.ts';
import { logRoutes } from './routes/log.ts';
import { metricsRoutes } from './routes/metrics.ts';
import { migrateRoutes } from './routes/migrate.ts';
import { operationsRoutes } from './routes/operations.ts';
import { restoreRoutes } from './routes/restore.ts';
import { settingsRoutes } from './routes/settings.ts';
import { snapshotRoutes } from './routes/snapshot.ts';
import { sqlRoutes } from './routes/sql.ts';
import { streamRoutes } from './routes/stream.ts';
import { transactionRoutes } from './routes/transactions.ts';
import { admitOrigin, type Serve, serveRoute } from './serve-route.ts';

/** What an API is made of. */
export interface ApiOptions {
  readonly service: NodeService;
  readonly about: About;
  readonly gate: Gate;
  /** Default: the same origin only. */
  readonly origins?: OriginPolicy | undefined;
  /** Path below which the node is reached, such as `/db`; requests may come with it or without. Default ''. */
  readonly basePath?: string | undefined;
  /** The base path is that of a router in front, which may be mounted itself: links of pages are relative. */
  readonly routed?: boolean | undefined;
  /** Takes the client protocol over HTTP. */
  readonly stream?: ApiContext['stream'];
  /** Default: imports are refused. */
  readonly client?: ApiContext['client'];
  /** Default: `/` is a plain page. */
  readonly console?: ConsoleSource | undefined;
  readonly limits?: NodeLimits | undefined;
  readonly logger?: Logger | undefined;
  readonly monitor?: Monitor | undefined;
  readonly operations?: ApiContext['operations'];
  /** Default `performance.now`. */
  monotonicMs?(): number;
}

/** The API of a node. */
export interface Api {
  /** Answers a request; never rejects. */
  fetch(request: Request, environment?: RequestEnvironment): Promise<Response>;
  /** The same for a server that needs neither `Request` nor `Response`; not for `HEAD`. */
  answer(request: ApiRequest, environment?: RequestEnvironment): Promise<Answer>;
}

/** All routes. */
export const ROUTES: readonly AnyRoute[] = [
  ...sqlRoutes,
  ...transactionRoutes,
  ...liveRoutes,
  ...migrateRoutes,
  ...clusterRoutes,
  ...settingsRoutes,
  ...snapshotRoutes,
  ...backupRoutes,
  ...importRoutes,
  ...restoreRoutes,
  ...logRoutes,
  ...healthRoutes,
  ...metricsRoutes,
  ...operationsRoutes,
  ...consoleRoutes,
  ...streamRoutes,
  ...moduleRoutes,
  ...aboutRoutes,
];

/**
 * The API of a node.
 *
 * @example
 * const app = createApi({ service, gate, about: { version: '0.1.0' } });
 * const response = await app.fetch(new Request('http://localhost/v1/cluster'));
 */
export function createApi(options: ApiOptions): Api & { readonly hrana: HranaDoor } {
  const api = createContext(options);
  const pathOf = pathBelow(api.basePath);
  const router = new RouteTable<Serve>();
  const spoken = new Set<Protocol>();
  mount(ROUTES, 'http');

  function mount(routes: readonly AnyRoute[], name: DoorName): void {
    const door = api.monitor.door(name);
    for (const route of routes) router.add(route.method, route.path, serveRoute(api, route, door));
  }

  async function speak(protocol: Protocol): Promise<void> {
    mount((await loaderOf(protocol)()).routes, protocol.name);
    spoken.add(protocol);
  }

  function answer(request: ApiRequest, environment?: RequestEnvironment): Promise<Answer> {
    try {
      const path = withoutDatabase(pathOf(request));
      const found = router.match(request.method === 'HEAD' ? 'GET' : request.method, path);
      if (found === null) {
        const protocol = protocolAt(path);
        if (!protocol || spoken.has(protocol)) return Promise.resolve(unmatched(request, path));
        return speak(protocol).then(
          () => answer(request, environment),
          (error) => unrouted(request, error),
        );
      }
      const { handler, parameters } = found;
      return handler({ request, parameters, environment }).catch(failed);
    } catch (error) {
      return Promise.resolve(unrouted(request, error));
    }
  }

  function methodsOf(path: string): string[] {
    const served = router.methodsOf(path);
    if (served.length === 0) return [];
    return [
      ...served.flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : method)),
      'OPTIONS',
    ];
  }

  /** What is in front of a path that would be served without it: nobody said that the node is mounted there. */
  function mountedBelow(path: string): string {
    for (
      let at = path.indexOf('/', 1), n = 0;
      at > 0 && n < 8;
      at = path.indexOf('/', at + 1), n++
    ) {
      if (at < path.length - 1 && router.methodsOf(path.slice(at)).length > 0)
        return path.slice(0, at);
    }
    return '';
  }

  function unmatched(request: ApiRequest, path: string): Response {
    let origin: string | null = null;
    let response: Response;
    try {
      origin = admitOrigin(api, request);
      const methods = methodsOf(path);
      if (request.method === 'OPTIONS' && methods.length > 0) {
        return preflight(origin, methods, request);
      }
      response = refuse(request.method, methods, mountedBelow(path));
    } catch (error) {
      response = problemResponse(asQuorliteError(error, 'not-applied'));
    }
    sayWhoServed(api, response.headers);
    if (origin !== null) corsHeaders(response.headers, origin);
    api.counter.count(UNMATCHED, response.status);
    return response;
  }

  return {
    hrana: new HranaDoor(api),
    answer,
    async fetch(request, environment) {
      const response = toResponse(await answer(request, environment));
      return request.method === 'HEAD' ? new Response(null, response) : response;
    },
  };
}

/** The answer to a request that failed before it had a route. Clients of libSQL show no problem documents. */
function unrouted(request: ApiRequest, error: unknown): Response {
  const isHrana = /\/v\d+\/(pipeline|cursor)$/.test(request.url);
  return isHrana ? hranaRefusal(asQuorliteError(error)) : failed(error);
}

function failed(error: unknown): Response {
  return problemResponse(asQuorliteError(error));
}

/** The path of a request without the base path, which a server in front may have stripped already. */
function pathBelow(basePath: string): (request: ApiRequest) => string {
  return (request) => {
    // It reads the URL alone.
    const path = getPath(request as Request);
    if (basePath === '' || !path.startsWith(basePath)) return path;
    const rest = path.slice(basePath.length);
    if (rest === '') return '/';
    return rest.startsWith('/') ? rest : path;
  };
}

/** What requests are counted under that no route takes. */
const UNMATCHED = { method: 'GET', path: 'unmatched' } as const;

/** A path without routes is 404; one with others is 405, which has no code of its own: `BAD_REQUEST`. */
function refuse(method: string, methods: readonly string[], mounted: string): Response {
  if (methods.length === 0) {
    const hint =
      mounted === ''
        ? undefined
        : `to mount a node under ${mounted}, include that path in advertise, or strip it from requests as app.mount does`;
    return problemResponse(new QuorliteError('NOT_FOUND', 'no such path', { hint }));
  }
  const allow = methods.join(', ');
  const error = new QuorliteError(
    'BAD_REQUEST',
    `${method} is not allowed for this path; allowed methods: ${allow}`,
  );
  return problemResponse(error, { status: 405, headers: { allow } });
}

function createContext(options: ApiOptions): ApiContext {
  const { service, about, gate, limits = DEFAULT_LIMITS } = options;
  const monotonicMs = options.monotonicMs ?? (() => performance.now());
  return {
    service,
    gate,
    about,
    console: options.console,
    stream: options.stream,
    client: options.client,
    limits,
    basePath: options.basePath ?? '',
    linkBase: options.routed ? '' : (options.basePath ?? ''),
    origins:
      options.origins ??
      createOriginPolicy({ origins: [], url: service.url, authenticated: gate.required }),
    logger: options.logger ?? silentLogger,
    guests: new Set(),
    bodies: createBodyReader(limits, { monotonicMs }),
    counter: createRequestCounter(),
    monitor: options.monitor ?? new Monitor(monotonicMs),
    operations: options.operations,
    routes: ROUTES,
    monotonicMs,
    requests: 0,
    exports: { open: 0 },
  };
}
