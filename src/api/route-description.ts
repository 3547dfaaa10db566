/** Route metadata, used for routing, request validation and OpenAPI. */
import type { QuorliteError } from '../util/error.ts';
import type { Right } from '../wire/access/grant.ts';
import type { Shape } from '../wire/json/shape.ts';
import type { ApiRequest } from './http-types.ts';

export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

export type Hrana1Type = 'execute' | 'batch';

export interface RouteDescription<B = unknown> {
  readonly method: Method;
  /** With `:name` for parameters, such as `/v1/cluster/members/:id`. */
  readonly path: string;
  readonly summary: string;
  /**
   * `open` skips the token, origin and Host checks (probes). `page` skips only the token. Otherwise
   * the required role.
   */
  readonly access: 'open' | 'page' | Right;
  /** The `sync` right is enough too, because the handler checks each part of the request. */
  readonly admitsSync?: boolean | undefined;
  /** The handler acts outside the log, or shows entries that this node has not applied, so a revocation must be ruled out first. */
  readonly confirmsToken?: boolean | undefined;
  /** Extracts the token from a request. Default: `Authorization: Bearer`. */
  token?(request: ApiRequest): string | null;
  /**
   * Formats errors for a compatibility protocol. Such a route validates its own media type and
   * parameters, and gets no `query`.
   */
  foreign?(error: QuorliteError): Response;
  /** The request that Hrana 1 has at the same path. A body in its form is served as Hrana, and needs only `read`. */
  readonly hrana1?: Hrana1Type | undefined;
  /** The service is not bound to the selected database, which therefore need not exist. */
  readonly unbound?: boolean | undefined;
  readonly body?: Shape<B> | undefined;
  /** Media types of a body that the route reads itself. */
  readonly takes?: readonly string[] | undefined;
  /** A missing body counts as `{}`. */
  readonly bodyOptional?: boolean | undefined;
  /** Allowed query parameters and their descriptions. */
  readonly query?: { readonly [name: string]: string } | undefined;
  /** Accepts an `Idempotency-Key`. */
  readonly keyed?: boolean | undefined;
  /** The shape of a JSON response, or the media type of any other. */
  readonly response: Shape<unknown> | string;
}

/** Null if the route requires no token. */
export function roleFor({ access }: Pick<RouteDescription, 'access'>): Right | null {
  return access === 'open' || access === 'page' ? null : access;
}

/** The query parameter that carries a ticket. */
export const TICKET = 'access_token';

/** Whether the route serves `EventSource`, which cannot send headers. */
export function takesTicket({ method, response }: RouteDescription): boolean {
  return method === 'GET' && response === 'text/event-stream';
}
