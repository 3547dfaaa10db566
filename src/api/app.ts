/**
 * The HTTP API: route list, base path, routing, and 404 and 405 responses. `app.fetch` can be
 * mounted on every runtime.
 */

import { getPath } from 'hono/utils/url';
import { DEFAULT_LIMITS, type NodeLimits } from '../config/limits.ts';
import { HranaEndpoint } from '../features/compat/hrana/endpoint.ts';
import { sharingRoutes } from '../features/devices/sharing/api/sharing-routes.ts';
import { syncRoutes } from '../features/devices/sharing/api/sync-routes.ts';
import { exportRoute } from '../features/import-export/api/export-route.ts';
import { importRoutes } from '../features/import-export/api/import-routes.ts';
import type { NodeService } from '../node/contract.ts';
import { Monitor } from '../node/metrics/monitor.ts';
import { type Logger, silentLogger } from '../platform/logger.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../util/error.ts';
import { Shares } from '../util/shares.ts';
import { PendingCalls } from '../wire/pending-call.ts';
import { problemResponse } from '../wire/problem.ts';
import type { Gate } from './access/contract.ts';
import { corsHeaders, preflight } from './access/cors.ts';
import { createOriginPolicy, type OriginPolicy } from './access/origins.ts';
import type { About, ApiContext, ConsoleSource, RequestEnvironment } from './context.ts';
import { NAMESPACE, selectedName, splitPath } from './database-name.ts';
import { type ApiRequest, type ApiResponse, toResponse } from './http-types.ts';
import { createBodyReader } from './json/body.ts';
import { moduleRoutes } from './modules/routes.ts';
import { consoleRoutes } from './pages/console.ts';
import {
  hranaRefusal,
  loaderOf,
  type Protocol,
  type ProtocolName,
  protocolAt,
} from './protocols.ts';
import { RequestCounter } from './request-counter.ts';
import { setNodeHeaders } from './responses.ts';
import type { AnyRoute } from './route.ts';
import { RouteTable } from './route-table.ts';
import { aboutRoutes } from './routes/about.ts';
import { backupRoutes } from './routes/backups.ts';
import { clusterRoutes } from './routes/cluster.ts';
import { compactRoutes } from './routes/compact.ts';
import { healthRoutes } from './routes/health.ts';
import { liveRoutes } from './routes/live.ts';
import { logRoutes } from './routes/log.ts';
import { metricsRoutes } from './routes/metrics.ts';
import { migrateRoutes } from './routes/migrate.ts';
import { operationsRoutes } from './routes/operations.ts';
import { restoreRoutes } from './routes/restore.ts';
import { settingsRoutes } from './routes/settings.ts';
import { snapshotRoutes } from './routes/snapshot.ts';
import { sqlRoutes } from './routes/sql.ts';
import { statementRoutes } from './routes/statements.ts';
import { streamRoutes } from './routes/stream.ts';
import { transactionRoutes } from './routes/transactions.ts';
import { admitOrigin, type Serve, serveRoute } from './serve-route.ts';

export interface ApiOptions {
  readonly service: NodeService;
  readonly about: About;
  readonly gate: Gate;
  /** Default: the same origin only. */
  readonly origins?: OriginPolicy | undefined;
  /** Mount path, such as `/db`. Requests may include it or not. Default ''. */
  readonly basePath?: string | undefined;
  /**
   * The base path belongs to an outer router, which may itself be mounted, so links in pages must
   * be relative.
   */
  readonly routed?: boolean | undefined;
  readonly signals?: ApiContext['signals'];
  /** Served beside `ROUTES`, and absent from the OpenAPI document. */
  readonly extraRoutes?: readonly AnyRoute[] | undefined;
  /** Serves the client protocol over HTTP. */
  readonly stream?: ApiContext['stream'];
  /** Default: imports are refused. */
  readonly client?: ApiContext['client'];
  /** Default: `/` is a plain page of links. */
  readonly console?: ConsoleSource | undefined;
  readonly limits?: NodeLimits | undefined;
  readonly logger?: Logger | undefined;
  readonly monitor?: Monitor | undefined;
  readonly operations?: ApiContext['operations'];
  /** Default `performance.now`. */
  monotonicMs?(): number;
}

export interface Api {
  /** Never rejects. */
  fetch(request: Request, environment?: RequestEnvironment): Promise<Response>;
  /** Like `fetch`, without the cost of `Request` and `Response`. It does not handle `HEAD`. */
  handle(request: ApiRequest, environment?: RequestEnvironment): Promise<ApiResponse>;
}

export const ROUTES: readonly AnyRoute[] = [
  ...sqlRoutes,
  ...transactionRoutes,
  ...liveRoutes,
  ...migrateRoutes,
  ...syncRoutes,
  ...sharingRoutes,
  ...clusterRoutes,
  ...settingsRoutes,
  ...snapshotRoutes,
  exportRoute,
  ...compactRoutes,
  ...backupRoutes,
  ...importRoutes,
  ...restoreRoutes,
  ...statementRoutes,
  ...logRoutes,
  ...healthRoutes,
  ...metricsRoutes,
  ...operationsRoutes,
  ...consoleRoutes,
  ...streamRoutes,
  ...moduleRoutes,
  ...aboutRoutes,
];

export function createApi(options: ApiOptions): Api & { readonly hrana: HranaEndpoint } {
  const api = createContext(options);
  const router = new RouteTable<Serve>();
  const loadedProtocols = new Set<Protocol>();
  mount(ROUTES.concat(options.extraRoutes ?? []), 'http');

  function mount(routes: readonly AnyRoute[], name: ProtocolName): void {
    const endpoint = api.monitor.endpoint(name);
    for (const route of routes)
      router.add(route.method, route.path, serveRoute(api, route, endpoint));
  }

  async function loadProtocol(protocol: Protocol): Promise<void> {
    mount((await loaderOf(protocol)()).routes, protocol.name);
    loadedProtocols.add(protocol);
  }

  function handle(request: ApiRequest, environment?: RequestEnvironment): Promise<ApiResponse> {
    try {
      const [path, named] = splitPath(pathBelow(api.basePath, request));
      const database = selectedName(named, request.headers.get(NAMESPACE));
      const found = router.match(request.method === 'HEAD' ? 'GET' : request.method, path);
      if (found === null) {
        const protocol = protocolAt(path);
        if (!protocol || loadedProtocols.has(protocol))
          return Promise.resolve(unmatched(request, path));
        return loadProtocol(protocol).then(
          () => handle(request, environment),
          (error) => unrouted(request, error),
        );
      }
      const { handler, parameters } = found;
      const response = handler({ request, parameters, database, environment }).catch(failed);
      // The probe for a request has that request's id.
      if (path === '/livez') return response;
      return api.pendingCalls.track(request.headers.get('accept'), response);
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

  /**
   * Finds a prefix without which `path` would match a route. It suggests a mount path that is not
   * configured.
   */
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
    setNodeHeaders(api, response.headers);
    if (origin !== null) corsHeaders(response.headers, origin);
    api.counter.count(UNMATCHED, response.status);
    return response;
  }

  return {
    hrana: new HranaEndpoint(api),
    handle,
    async fetch(request, environment) {
      const response = toResponse(await handle(request, environment));
      return request.method === 'HEAD' ? new Response(null, response) : response;
    },
  };
}

/**
 * The response to a request that failed before routing. libSQL clients cannot display problem
 * documents.
 */
function unrouted(request: ApiRequest, error: unknown): Response {
  const isHrana = /\/v\d+\/(pipeline|cursor)$/.test(request.url);
  return isHrana ? hranaRefusal(asQuorliteError(error)) : failed(error);
}

function failed(error: unknown): Response {
  return problemResponse(asQuorliteError(error));
}

/**
 * Returns a request's path without the base path, which an outer server may already have stripped.
 */
function pathBelow(basePath: string, request: ApiRequest): string {
  // `getPath` reads only the URL.
  const path = getPath(request as Request);
  if (basePath === '' || !path.startsWith(basePath)) return path;
  const rest = path.slice(basePath.length);
  if (rest === '') return '/';
  return rest.startsWith('/') ? rest : path;
}

/** The metric labels of requests that match no route. */
const UNMATCHED = { method: 'GET', path: 'unmatched' } as const;

/**
 * 404 for an unknown path, and 405 for a wrong method. 405 has no error code of its own and uses
 * `BAD_REQUEST`.
 */
function refuse(method: string, methods: readonly string[], mounted: string): Response {
  if (methods.length === 0) {
    const hint =
      mounted === ''
        ? undefined
        : `to mount a node under ${mounted}, include that path in advertise, or strip it from requests before you pass them to the node`;
    return problemResponse(new QuorliteError('NOT_FOUND', 'no such path', { hint }));
  }
  const allow = methods.join(', ');
  const error = badRequest(`${method} is not allowed for this path; allowed methods: ${allow}`);
  return problemResponse(error, { status: 405, headers: { allow } });
}

function createContext(options: ApiOptions): ApiContext {
  const { service, about, gate, limits = DEFAULT_LIMITS } = options;
  const monotonicMs = options.monotonicMs ?? (() => performance.now());
  return {
    service,
    member: service.inside,
    gate,
    about,
    signals: options.signals,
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
    resources: new Set(),
    pendingCalls: new PendingCalls(),
    bodies: createBodyReader(limits, gate.pools, { monotonicMs }),
    counter: new RequestCounter(),
    monitor: options.monitor ?? new Monitor(monotonicMs),
    operations: options.operations,
    routes: ROUTES,
    monotonicMs,
    requests: 0,
    exports: new Shares(),
  };
}
