/** `GET /openapi.json`, `/v1/version`, and `/v1/stream` for who forgot to upgrade. */
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { jsonResponse } from '../answer.ts';
import type { ApiContext, Call } from '../context.ts';
import { openApi } from '../openapi/openapi.ts';
import { problemResponse } from '../problem.ts';
import { type AnyRoute, route } from '../route.ts';
import { admitOrigin } from '../serve-route.ts';
import { described } from '../shape.ts';

const versionAnswer = described('Version', {
  type: 'object',
  required: ['name', 'version'],
  properties: {
    name: { type: 'string', const: 'quorlite' },
    version: { type: 'string' },
    engine: { type: 'string' },
    runtime: { type: 'string' },
  },
});

const documents = new WeakMap<ApiContext, string>();

/** Built at the first request: nobody else pays for it. */
function document({ api }: Call): Response {
  let text = documents.get(api);
  if (text === undefined) {
    text = JSON.stringify(openApi(api.routes, api.about.version, api.basePath));
    documents.set(api, text);
  }
  return jsonResponse(api, text);
}

/**
 * Browsers keep from a page why its WebSocket was refused, and any answer that does not name its origin. This one is for
 * all to read: it says no more than whether the page's origin is allowed.
 */
function stream({ api, request }: Call): Response {
  let problem = new QuorliteError('BAD_REQUEST', 'GET /v1/stream must be opened as a WebSocket');
  try {
    admitOrigin(api, request);
  } catch (error) {
    problem = asQuorliteError(error);
  }
  return problemResponse(problem, { headers: { 'access-control-allow-origin': '*' } });
}

/** The routes about the node itself. */
export const aboutRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/openapi.json',
    summary: 'Get the OpenAPI 3.1 description of this API',
    access: 'page',
    answer: described('OpenApi', { type: 'object' }),
    handle: document,
  }),
  route({
    method: 'GET',
    path: '/v1/version',
    summary: 'Get the version, engine and runtime of this node',
    access: 'read',
    answer: versionAnswer,
    handle({ api }) {
      const { version, engine, runtime } = api.about;
      return jsonResponse(api, JSON.stringify({ name: 'quorlite', version, engine, runtime }));
    },
  }),
  route({
    method: 'GET',
    path: '/v1/stream',
    summary: 'Open a WebSocket for the binary client protocol',
    access: 'open',
    answer: 'application/octet-stream',
    handle: stream,
  }),
];
