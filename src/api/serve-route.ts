/**
 * The request pipeline of a route: origin check, authentication, body validation, handler, and
 * error response.
 */

import { tryDecodeURIComponent } from 'hono/utils/url';
import { inDatabase } from '../node/in-database.ts';
import type { MeteredEndpoint } from '../node/metrics/monitor.ts';
import { Claim } from '../node/pools.ts';
import { withTimeZone } from '../node/time-zone-service.ts';
import { reword } from '../state-machine/replay/rewording.ts';
import type { TraceParent } from '../tracing/contract.ts';
import { joinTrace } from '../tracing/trace-context.ts';
import { AssertionError } from '../util/assert.ts';
import { asQuorliteError, badRequest, type QuorliteError } from '../util/error.ts';
import {
  type DatabaseId,
  databaseReplaced,
  isDatabaseDeleted,
  MAIN_ID,
  readOfReplaced,
} from '../wire/databases.ts';
import { isObject, unknownField } from '../wire/json/shape.ts';
import { eventSourceRetry, problemResponse } from '../wire/problem.ts';
import { zoneIn } from '../wire/time-zone-parameter.ts';
import type { Caller } from './access/contract.ts';
import { corsHeaders } from './access/cors.ts';
import { bearerToken } from './access/credentials/bearer.ts';
import { payerOf } from './access/pools.ts';
import { chargedResponse } from './charged-response.ts';
import type { ApiContext, Call, RequestEnvironment } from './context.ts';
import { resolveName } from './database-name.ts';
import { wantsFailover } from './failover.ts';
import { type ApiRequest, type ApiResponse, BufferedResponse, toResponse } from './http-types.ts';
import { isLongBody, refuseForms } from './json/body.ts';
import { HRANA, HRANA_1_FIELDS, hranaRefusal, loaderOf } from './protocols.ts';
import { responseHeaders, setNodeHeaders } from './responses.ts';
import type { AnyRoute } from './route.ts';
import { roleFor, TICKET, takesTicket } from './route-description.ts';
import { runInSlices, TimeSlice } from './time-slice.ts';

/** The context for each combination of caller, endpoint and database. */
const apis = new WeakMap<ApiContext['service'], ApiContext>();

export interface Served {
  readonly request: ApiRequest;
  /** Path parameters, still percent-encoded. */
  readonly parameters: { readonly [name: string]: string };
  readonly database: string | undefined;
  readonly environment: RequestEnvironment | undefined;
}

export type Serve = (served: Served) => Promise<ApiResponse>;

export function serveRoute(api: ApiContext, route: AnyRoute, endpoint: MeteredEndpoint): Serve {
  const role = roleFor(route);
  const name = `${route.method} ${route.path}`;
  const refuse = route.foreign ?? problemResponse;
  const refuseFlood = cachedRefusals(api, refuse);
  return async (served) => {
    const { request, database } = served;
    const started = api.monotonicMs();
    let call: Mutable | undefined;
    let origin: string | null = null;
    let response: ApiResponse;
    let reachedHandler = false;
    let isCharged = false;
    let refusalOf = refuse;
    try {
      if (route.access !== 'open') origin = admitOrigin(api, request);
      const admitted = role && admit(api, route, served);
      const caller = admitted instanceof Promise ? await admitted : admitted;
      if (route.confirmsToken) await caller!.learnRevocations?.();
      if (caller?.isSyncOnly && route.admitsSync) caller.needs('sync', name, database);
      else caller?.needs(route.hrana1 ? 'read' : role!, name, database);
      const parent = endpoint.traces ? traceOf(request) : null;
      call = openCall(caller ? apiOf(api, caller, endpoint, parent) : api, route, served, caller);
      if (caller?.isSyncOnly) call.claim.add(api.gate.pools.syncRequests, 1);
      if (route.foreign) refuseDatabaseParameter(request);
      else if (route.method === 'DELETE') refuseBody(route, request);
      const reading = route.body && readJson(call);
      const json = reading instanceof Promise ? await reading : reading;
      const hrana1 =
        route.hrana1 && isObject(json) && HRANA_1_FIELDS[route.hrana1] in json && route.hrana1;
      if (hrana1 && 'lock' in json)
        throw badRequest(
          'a libSQL request cannot check a lock',
          'nothing was applied; use /v1/txn',
        );
      let id = MAIN_ID;
      if (caller && database !== undefined && !route.unbound) {
        if (hrana1) refusalOf = hranaRefusal;
        id = await resolveName(
          caller.service,
          database,
          api.limits.requestTimeoutMs,
          call.failover,
        );
        call.api = apiOf(api, caller, endpoint, parent, id);
      }
      if (hrana1) {
        const hrana = await loaderOf(HRANA)();
        call.api = apiOf(api, caller!, api.monitor.endpoint(HRANA.name), parent, id);
        call.body = json;
        response = await hrana.serveVersion1!(call, hrana1);
      } else {
        if (route.hrana1) caller!.needs(role!, name, database);
        const body = route.body && readBody(api, route, request, json);
        call.body = body instanceof Promise ? await body : body;
        if (caller) call.api = inClientZone(call.api, request);
        reachedHandler = true;
        response = await route.handle(call);
      }
      if (outlivesHandler(call, response)) {
        response = chargedResponse(call, response, served.environment?.outgoing);
        isCharged = true;
      }
    } catch (thrown) {
      call?.claim.close();
      const error = unlessReplaced(explain(api, route, thrown, call), call, role === 'read');
      if (!reachedHandler) endpoint.meter.refused(error);
      if (error.code === 'RATE_LIMITED') response = await refuseFlood(error);
      else {
        response = refusalOf(error);
        setNodeHeaders(api, response.headers);
      }
      const retry =
        takesTicket(route) &&
        eventSourceRetry(request.method, request.headers.get('accept'), error);
      if (retry) response = new BufferedResponse(retry.body, retry.headers);
    }
    if (!isCharged) call?.claim.close();
    if (origin !== null) {
      response = toResponse(response);
      corsHeaders(response.headers, origin);
    }
    finish(api, route, response.status, api.monotonicMs() - started);
    return response;
  };
}

/**
 * Creates delayed `RATE_LIMITED` responses. They are cached per error, because a `Response` costs
 * more than a short query.
 */
function cachedRefusals(
  api: ApiContext,
  refuse: (error: QuorliteError) => Response,
): (error: QuorliteError) => Promise<BufferedResponse> {
  let cache: WeakMap<QuorliteError, BufferedResponse> | undefined;
  return async (error) => {
    await api.gate.refusalDelay();
    cache ??= new WeakMap();
    let cached = cache.get(error);
    if (cached === undefined) {
      const made = refuse(error);
      cached = new BufferedResponse(
        await made.text(),
        Object.fromEntries(made.headers),
        made.status,
      );
      cache.set(error, cached);
    }
    return new BufferedResponse(
      cached.body,
      Object.assign(responseHeaders(api), cached.headers),
      cached.status,
    );
  };
}

function traceOf({ headers }: ApiRequest): string | undefined {
  return joinTrace(headers.get('traceparent') ?? undefined, headers.get('tracestate'));
}

type Mutable = { -readonly [K in keyof Call<unknown>]: Call<unknown>[K] };

/** Returns the origin if it needs CORS headers. Throws `FORBIDDEN`. */
export function admitOrigin(api: ApiContext, request: ApiRequest): string | null {
  const { headers } = request;
  const { open } = api.origins;
  const origin = headers.get('origin');
  if (!open && origin === null) return null;
  return api.origins.admit({
    host: headers.get('host') ?? new URL(request.url).host,
    origin,
    site: open ? headers.get('sec-fetch-site') : null,
    mode: open ? headers.get('sec-fetch-mode') : null,
  });
}

function admit(
  { gate }: ApiContext,
  route: AnyRoute,
  { request, environment }: Served,
): Caller | Promise<Caller> {
  const token = route.token
    ? route.token(request)
    : bearerToken(request.headers.get('authorization'));
  const ticket =
    token === null && takesTicket(route) && new URL(request.url).searchParams.get(TICKET);
  return ticket ? gate.redeem(ticket) : gate.admit(token, environment?.client);
}

/**
 * Returns a context whose service has the caller's access checks and the endpoint's metrics and
 * tracing, and is bound to `database`.
 */
export function apiOf(
  api: ApiContext,
  caller: Caller,
  endpoint: MeteredEndpoint,
  parent: TraceParent,
  database: DatabaseId = MAIN_ID,
): ApiContext {
  const bound = database === MAIN_ID ? caller.service : inDatabase(caller.service, database);
  return withService(api, endpoint.enter(bound, parent));
}

function inClientZone(api: ApiContext, { headers }: ApiRequest): ApiContext {
  const zone = zoneIn(headers.get('accept'));
  return zone === undefined ? api : withService(api, withTimeZone(api.service, zone));
}

function withService(api: ApiContext, service: ApiContext['service']): ApiContext {
  let own = apis.get(service);
  if (own === undefined) apis.set(service, (own = { ...api, service }));
  return own;
}

function openCall(
  api: ApiContext,
  route: AnyRoute,
  served: Served,
  caller: Caller | null,
): Mutable {
  const { request, parameters, database, environment } = served;
  const { headers, url } = request;
  if (request.method !== 'GET' && !route.foreign) refuseForms(headers.get('content-type'));
  return {
    api,
    request,
    // Null for routes that need no token.
    caller: caller!,
    database,
    claim: new Claim(payerOf(caller, database)),
    body: undefined,
    path: decodeAll(parameters),
    query:
      url.includes('?') && route.access !== 'open' && !route.foreign ? readQuery(route, url) : null,
    client: environment?.client,
    // The POST requests of other protocols may mix reads with writes that have no key.
    failover: (request.method === 'GET' || !route.foreign) && wantsFailover(request),
    outcome: 'not-applied',
  };
}

function decodeAll(parameters: Served['parameters']): Served['parameters'] {
  const decoded: { [name: string]: string } = {};
  for (const name in parameters) decoded[name] = tryDecodeURIComponent(parameters[name]!);
  return decoded;
}

function readQuery(route: AnyRoute, url: string): URLSearchParams {
  const query = new URL(url).searchParams;
  if (takesTicket(route)) query.delete(TICKET);
  for (const name of query.keys()) {
    if (route.query === undefined || !Object.hasOwn(route.query, name)) {
      throw unknownField([], name, Object.keys(route.query ?? {}));
    }
  }
  return query;
}

/** Other protocols ignore unknown parameters, but with this one the caller means another database. */
function refuseDatabaseParameter({ url }: ApiRequest): void {
  if (!/[?&]database=/.test(url)) return;
  throw badRequest(
    'the parameter database selects nothing: remove it, and put /databases/NAME before the path',
    'nothing was applied',
  );
}

/** A `dryRun` in the body of a `DELETE` must not be ignored. Some HTTP clients always send `{}`. */
function refuseBody(route: AnyRoute, { headers }: ApiRequest): void {
  if (route.body || Number(headers.get('content-length')) <= '{}'.length) return;
  throw badRequest(
    `DELETE ${route.path} takes no body`,
    'nothing was applied; pass its options as query parameters',
  );
}

/** The parsed body; undefined if it is empty. A promise only if it has not arrived yet. */
function readJson(call: Call<unknown>): unknown {
  const json = call.api.bodies.jsonNow(call);
  return json === undefined ? call.api.bodies.json(call, 'an object') : json;
}

/** Whether a token's response is streamed. */
function outlivesHandler(
  { caller, request }: Call<unknown>,
  response: ApiResponse,
): response is Response {
  if (!(response instanceof Response) || request.method === 'HEAD' || !response.ok) return false;
  const kind = caller?.holder.kind;
  return (kind === 'token' || kind === 'jwt') && response.body !== null;
}

/** Checks a parsed body against the route's shape. A promise only if the body is long. */
function readBody(api: ApiContext, route: AnyRoute, request: ApiRequest, json: unknown): unknown {
  if (json === undefined && !route.bodyOptional) {
    throw badRequest('a JSON body is required');
  }
  const shape = route.body!;
  if (json === undefined) return shape.read({}, []);
  if (shape.steps === undefined || !isLongBody(request.headers)) return shape.read(json, []);
  return runInSlices(shape.steps(json, []), new TimeSlice(api));
}

/** Converts a thrown value to a client error, and logs unexpected ones with their stack. */
function explain(
  api: ApiContext,
  route: AnyRoute,
  thrown: unknown,
  call: Mutable | undefined,
): QuorliteError {
  const error = asQuorliteError(thrown, call?.outcome ?? 'not-applied');
  if (error !== thrown) {
    const stack = thrown instanceof Error ? thrown.stack : undefined;
    const event = thrown instanceof AssertionError ? 'invariant violated' : 'request failed';
    api.logger.error(event, {
      route: `${route.method} ${route.path}`,
      database: call?.database,
      stack,
    });
  }
  return reword(error);
}

function finish(api: ApiContext, route: AnyRoute, status: number, ms: number): void {
  api.counter.count(route, status);
  const request = ++api.requests;
  api.logger.debug('request', { request, method: route.method, route: route.path, status, ms });
}

/**
 * A lagging node may resolve a request's name to a database that was since deleted and created again. Replaces `NOT_FOUND` if
 * the caller can open a later database of that name. A read may be retried. A write must not follow the name by itself.
 */
function unlessReplaced(
  error: QuorliteError,
  call: Call<unknown> | undefined,
  isRead: boolean,
): QuorliteError {
  const mayBeReplaced = isDatabaseDeleted(error) && error.outcome === 'not-applied';
  if (!mayBeReplaced || call?.database === undefined) return error;
  let isReplaced = false;
  // A name that the node knows is resolved synchronously.
  const cancel = call.caller.service.findDatabase?.(call.database, { timeoutMs: 1 }, (_, id) => {
    isReplaced = id !== null && id !== call.api.service.databaseId;
  });
  cancel?.();
  if (!isReplaced) return error;
  return isRead ? readOfReplaced() : databaseReplaced();
}
