/** Lets a route of our own API do the work of one of rqlite's, with the right that it needs. */
import type { Call } from '../context.ts';
import { toResponse } from '../messages.ts';
import type { AnyRoute } from '../route.ts';
import { type Method, roleFor } from '../route-description.ts';

/** `changes` say what that route is asked. Throws what it throws. */
export async function askOwnRoute(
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
