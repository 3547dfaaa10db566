/** Routes whose features are not built yet: their names are promised, so they say so instead of "not found". */
import { QuorliteError } from '../../wire/error.ts';
import { type AnyRoute, route } from '../route.ts';
import type { Method } from '../route-description.ts';

const LATER: readonly (readonly [feature: string, path: string, ...methods: Method[]])[] = [
  ['tokens', '/v1/tokens', 'GET', 'POST'],
  ['tokens', '/v1/tokens/sse', 'POST'],
  ['tokens', '/v1/tokens/:name', 'DELETE'],
];

function refuse(feature: string): never {
  throw new QuorliteError('NOT_SUPPORTED', `this release does not have ${feature} yet`);
}

/** One route per name that answers `NOT_SUPPORTED`. */
export const laterRoutes: readonly AnyRoute[] = LATER.flatMap(([feature, path, ...methods]) =>
  methods.map((method) =>
    route({
      method,
      path,
      summary: `Not in this release: ${feature}`,
      access: 'admin',
      later: true,
      answer: 'application/octet-stream',
      handle: () => refuse(feature),
    }),
  ),
);
