/**
 * Implements an rqlite route by calling a native route, after checking the right that it requires.
 */
import type { Call } from '../context.ts';
import { toResponse } from '../http-types.ts';
import type { AnyRoute } from '../route.ts';
import { type Method, roleFor } from '../route-description.ts';

/** `changes` overrides fields of the call. */
export async function callNativeRoute(
  call: Call,
  method: Method,
  path: string,
  changes: Partial<Call<unknown>> = {},
): Promise<Response> {
  const route = call.api.routes.find(
    (one) => one.method === method && one.path === path,
  ) as AnyRoute;
  call.caller.needs(roleFor(route)!);
  return toResponse(await route.handle({ ...call, ...changes }));
}
