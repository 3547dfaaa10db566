/** The `Route` type: a route's description and its handler. */
import type { Call } from './context.ts';
import type { ApiResponse } from './http-types.ts';
import type { RouteDescription } from './route-description.ts';

export interface Route<B = undefined> extends RouteDescription<B> {
  handle(call: Call<B>): ApiResponse | Promise<ApiResponse>;
}

/** A route with its body type erased. */
export type AnyRoute = Route<unknown>;

/** Declares a route, so that its handler sees the type of its body. */
export function route<B = undefined>(definition: Route<B>): AnyRoute {
  return definition as unknown as AnyRoute;
}
