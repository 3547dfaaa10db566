/** `/v1/sharing`: lets an operator read and store the definition, see the rows of a user, and try an action. */

import type { ApiContext, Call } from '../../../../api/context.ts';
import type { ApiResponse } from '../../../../api/http-types.ts';
import {
  field,
  jsonResponse,
  responseSchema,
  restartingTimeoutOf,
  resultOf,
  textResponse,
} from '../../../../api/responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../../../../api/route.ts';
import { reword } from '../../../../state-machine/replay/rewording.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { integer, isObject, refuse, type Shape, text } from '../../../../wire/json/shape.ts';
import { jsonOf } from '../../../../wire/json/values.ts';
import { toProblem } from '../../../../wire/problem.ts';
import type { TriedAction } from '../../apply/try-action.ts';
import { inspectSharing } from '../client/share.ts';
import { pullsOf } from '../node/contract.ts';
import type { SharingDefinition } from '../wire/definition.ts';
import { dryRunAction } from './dry-run.ts';
import { argsShape } from './sync-routes.ts';

const user = text("The subject of the user's JWT", 1, 255);
const definition: Shape<SharingDefinition> = {
  schema: { type: 'object', description: 'The definition, which is checked as by share' },
  read(value, path) {
    if (!isObject(value)) throw refuse(path, 'must be an object');
    return value as unknown as SharingDefinition;
  },
};
const shareBody = bodyShape(['definition'], { definition });
const previewBody = bodyShape(['user'], {
  user,
  limit: integer('Rows per table; default 100', 0, 10_000),
});
const dryRunBody = bodyShape(['user', 'action'], {
  user,
  action: text('Name of the action', 1),
  args: argsShape,
});

async function inspect({ api }: Call): Promise<ApiResponse> {
  if (!api.client) throw notServed();
  const found = await inspectSharing(api.client(api.service));
  return jsonResponse(api, found ?? { definition: null, problems: [], online: {} });
}

async function share(call: Call<BodyOf<typeof shareBody>>): Promise<ApiResponse> {
  const { api, body } = call;
  if (!api.client) throw notServed();
  call.outcome = 'unknown';
  return jsonResponse(api, await api.client(api.service).share(body.definition));
}

async function preview(call: Call<BodyOf<typeof previewBody>>): Promise<ApiResponse> {
  const { api, body } = call;
  const pulls = pullsOf(await currentMember(call, 'sharing.preview'));
  const request = {
    database: api.service.databaseId,
    subject: body.user,
    limit: body.limit ?? 100,
  };
  return valuesResponse(api, await resultOf(call, (done) => pulls.preview(request, done)));
}

async function dryRun(call: Call<BodyOf<typeof dryRunBody>>): Promise<ApiResponse> {
  const { api, body } = call;
  const member = await currentMember(call, 'sharing.dry-run');
  const action = { subject: body.user, name: body.action, version: 0, args: body.args ?? {} };
  const tried = await resultOf<TriedAction>(call, (done) => {
    dryRunAction(member, api.service.databaseId, action, done);
  });
  return valuesResponse(api, {
    allowed: tried.ok,
    result: tried.ok && 'result' in tried.result ? tried.result.result : undefined,
    error: tried.ok ? undefined : toProblem(reword(tried.error)),
    changes: tried.changes,
  });
}

/** Audits the request, and waits until this node has all earlier writes. */
async function currentMember(
  call: Call<unknown>,
  what: string,
): Promise<NonNullable<ApiContext['member']>> {
  const { member, service } = call.api;
  if (!member?.pulls) throw notServed();
  call.caller.audit(what);
  const fresh = { consistency: 'linearizable', ...restartingTimeoutOf(call, undefined) } as const;
  await resultOf(call, (done) => service.whenFresh(fresh, (error) => done(error, null)));
  return member;
}

/** Encodes the SQL values that JSON lacks as all other routes do. */
function valuesResponse(api: ApiContext, body: unknown): ApiResponse {
  const json = JSON.stringify(body, (_, value) => {
    if (value instanceof Map) return Object.fromEntries(value);
    const isTagged =
      typeof value === 'bigint' ||
      value instanceof Uint8Array ||
      value === Infinity ||
      value === -Infinity;
    return isTagged ? JSON.parse(jsonOf(value)) : value;
  });
  return textResponse(json, api);
}

function notServed(): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', 'send this request to a member of the cluster');
}

export const sharingRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/sharing',
    summary: 'Get the sharing definition and its problems',
    access: 'admin',
    response: responseSchema('Sharing', ['definition', 'problems', 'online'], {
      definition: { type: ['object', 'null'] },
      problems: { type: 'array', items: { type: 'string' } },
      online: field('object', 'Why an action cannot run offline, by name'),
      warnings: { type: 'array', items: { type: 'string' } },
    }),
    handle: inspect,
  }),
  route({
    method: 'PUT',
    path: '/v1/sharing',
    summary: 'Check a sharing definition and store it',
    access: 'admin',
    body: shareBody,
    response: responseSchema('ShareResult', ['version', 'changed', 'online'], {
      version: field('integer', 'The version in force'),
      changed: { type: 'boolean' },
      online: { type: 'object' },
      warnings: { type: 'array', items: { type: 'string' } },
    }),
    handle: share,
  }),
  route({
    method: 'POST',
    path: '/v1/sharing/preview',
    summary: 'Get the groups and rows that a user would receive',
    access: 'admin',
    body: previewBody,
    response: responseSchema('UserPreview', ['index', 'groups', 'tables'], {
      index: { type: 'integer' },
      groups: field('array', 'Each has kind, key, roles, rows, bytes and omitted'),
      tables: field('array', 'Each has name, columns, count and rows'),
    }),
    handle: preview,
  }),
  route({
    method: 'POST',
    path: '/v1/sharing/dry-run',
    summary: 'Try an action as a user, without applying it',
    access: 'admin',
    body: dryRunBody,
    response: responseSchema('ActionDryRun', ['allowed', 'changes'], {
      allowed: { type: 'boolean' },
      result: { type: 'object' },
      error: field('object', 'The problem, with the details that users do not get'),
      changes: field('array', 'The first rows that it changed'),
    }),
    handle: dryRun,
  }),
];
