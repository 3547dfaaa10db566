/** What is said of a route besides what it does: its method, path and access, the shapes of body and answer. */
import type { QuorliteError } from '../wire/error.ts';
import type { Role } from '../wire/module-operation.ts';
import type { ApiRequest } from './messages.ts';
import type { Shape } from './shape.ts';

/** HTTP methods in use. */
export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

/** A request of Hrana 1 over HTTP. */
export type Hrana1Type = 'execute' | 'batch';

/** One route, as OpenAPI tells of it. */
export interface RouteDescription<B = unknown> {
  readonly method: Method;
  /** As Hono has it: `/v1/cluster/members/:id`. */
  readonly path: string;
  /** A sentence for OpenAPI. */
  readonly summary: string;
  /** `open`: no token, any origin, any Host (probes). `page`: no token, but the other rules. Else the role that a token needs. */
  readonly access: 'open' | 'page' | Role;
  /** Finds the token where the route's protocol has it; default: `Authorization: Bearer`. */
  token?(request: ApiRequest): string | null;
  /** Of another protocol: how errors look there. Such a route checks media type and parameters itself, and gets no `query`. */
  foreign?(error: QuorliteError): Response;
  /** The request that Hrana 1 has at the same path. A body in its form is served as Hrana, and needs only `read`. */
  readonly hrana1?: Hrana1Type | undefined;
  readonly body?: Shape<B> | undefined;
  /** Media types of a body that the route reads itself. */
  readonly takes?: readonly string[] | undefined;
  /** A missing body counts as `{}`. */
  readonly bodyOptional?: boolean | undefined;
  /** Parameters allowed behind `?`, with what they mean. */
  readonly query?: { readonly [name: string]: string } | undefined;
  /** Takes an `Idempotency-Key`. */
  readonly keyed?: boolean | undefined;
  /** What it answers: a shape for JSON, a media type for the rest. */
  readonly answer: Shape<unknown> | string;
}

/** The role that a token needs for a route; null when none is asked for. */
export function roleFor({ access }: Pick<RouteDescription, 'access'>): Role | null {
  return access === 'open' || access === 'page' ? null : access;
}

/** The parameter behind `?` that has a one-minute token. */
export const TICKET = 'access_token';

/** Whether an `EventSource` can call a route, which sends no header. */
export function takesTicket({ method, answer }: RouteDescription): boolean {
  return method === 'GET' && answer === 'text/event-stream';
}
