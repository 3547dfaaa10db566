/**
 * `/v1/cluster`: status, membership changes, leadership transfer and engine switch. A change responds once it has
 * taken effect.
 */

import { parseNodeUrl } from '../../config/address.ts';
import type { AdminRequest, ClusterStatus, MemberChangeFlags } from '../../node/contract.ts';
import { repeatWhileCatchingUp } from '../../util/catching-up.ts';
import { flag, integer, oneOf, refuse, type Shape, text } from '../../wire/json/shape.ts';
import type { Call } from '../context.ts';
import {
  arraySchema,
  digits,
  field,
  jsonResponse,
  responseSchema,
  resultOf,
  TIMEOUT_QUERY,
  timeoutOf,
  timeoutQuery,
  timeoutShape,
} from '../responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../route.ts';

/** Timeout multiplier for changes, because a new member must catch up first. */
const TIMEOUT_FACTOR = 6;
const MAX_URL_LENGTH = 2048;
const MAX_ENGINE_LENGTH = 256;

const nodeId = integer('Node ID', 1);

const urlText = text('URL of the node', 1, MAX_URL_LENGTH);
const urlShape: Shape<string> = {
  schema: { ...urlText.schema, format: 'uri' },
  read(value, path) {
    const parsed = parseNodeUrl(urlText.read(value, path));
    if ('problem' in parsed) throw refuse(path, `is not a valid node URL: ${parsed.problem}`);
    return parsed.url;
  },
};

const FLAG_HELP = {
  force: 'Make the change even if its result has no reachable majority',
  dryRun: 'Only check the change, and return the unchanged status',
};

const CHANGE_FIELDS = {
  force: flag(FLAG_HELP.force),
  dryRun: flag(FLAG_HELP.dryRun),
  timeoutMs: timeoutShape,
};
const changeBody = bodyShape([], CHANGE_FIELDS);

const addBody = bodyShape(['id', 'url'], {
  id: nodeId,
  url: urlShape,
  voter: flag('Add the node as a voter (default). If false, it remains a learner'),
  ...CHANGE_FIELDS,
});

const transferBody = bodyShape([], { to: nodeId, timeoutMs: timeoutShape });

const engineBody = bodyShape(['engine'], {
  engine: text('Name of the engine, such as sqlite or sqlite/3.54.1', 1, MAX_ENGINE_LENGTH),
  dryRun: CHANGE_FIELDS.dryRun,
  timeoutMs: timeoutShape,
});

const role = { type: 'string', enum: ['leader', 'follower', 'learner', 'candidate', 'unknown'] };

const clusterSchema = responseSchema('ClusterStatus', [], {
  clusterId: field('string', 'Cluster ID; empty before bootstrap'),
  leader: { type: ['integer', 'null'] },
  leaderUrl: { type: ['string', 'null'] },
  term: { type: 'integer' },
  index: { type: 'integer' },
  node: field('integer', 'ID of the node that reported this status'),
  replica: { type: 'string' },
  role,
  waiting: field('string', 'Reason why the node is not ready; empty when it is ready'),
  dates: {
    type: ['string', 'null'],
    enum: ['iso', 'sqlite', null],
    description:
      'Format in which clients store dates: ISO 8601, or that of CURRENT_TIMESTAMP; null if not yet known',
  },
  numbers: {
    type: ['string', 'null'],
    enum: ['integer', 'real', null],
    description:
      'SQL type as which the D1 and Prisma adapters bind whole numbers; null if not yet known',
  },
  backup: field('object', 'Backup status, if backups are configured'),
  unerased: {
    type: 'array',
    items: { type: 'integer' },
    description: 'On the leader: IDs of the databases in which the cleaning has left deleted data',
  },
  encryption: {
    type: 'object',
    description: 'Encryption at rest of the reporting node, if it has any',
    properties: {
      enabled: field('boolean', 'Whether new data is encrypted'),
      changing: field('boolean', 'Whether some files predate a change of the encryption'),
      plainBytes: field('integer', 'Size of the files that are not encrypted'),
      oldKeyBytes: field('integer', 'Size of the files under an earlier key'),
      setAsideDirectories: field('integer', 'Directories with earlier data, which the sizes omit'),
    },
  },
  longWrite: field(
    'boolean',
    'Present while writes wait for a long write or a slow link between nodes',
  ),
  features: {
    type: 'object',
    description:
      'Feature level of the cluster. It is raised when all members support a higher level',
    properties: {
      level: field('integer', 'Active feature level'),
      newest: field('integer', 'Highest feature level that this node supports'),
      waiting: field('string', 'Reason why the level has not been raised yet'),
    },
  },
  engines: {
    type: 'object',
    description: 'SQL engines, each named name/version/hash',
    properties: {
      current: field('string', 'The engine in force'),
      available: arraySchema([], {
        name: { type: 'string' },
        missingOn: {
          type: 'array',
          items: { type: 'integer' },
          description: 'IDs of the members that lack it or are unreachable',
        },
      }),
      waiting: field('string', 'Reason why the engine has not been upgraded yet'),
      staleIndexes: {
        type: 'array',
        items: { type: 'integer' },
        description: 'On the leader: IDs of the databases with an index that could not be rebuilt',
      },
      staleColumns: {
        type: 'array',
        items: { type: 'integer' },
        description: 'On the leader: IDs of the databases with outdated stored generated columns',
      },
    },
  },
  members: arraySchema([], {
    id: { type: 'integer' },
    replica: { type: 'string' },
    url: { type: 'string' },
    role,
    voter: { type: 'boolean' },
    matchIndex: field(
      ['integer', 'null'],
      'Last log index replicated to this member. Only the leader reports it',
    ),
    lagMs: { type: ['number', 'null'] },
    reachable: { type: 'boolean' },
    link: {
      type: 'object',
      description: 'Link from the reporting node to this member, while they are connected',
      properties: {
        rttMs: { type: 'number' },
        bytesPerSecond: { type: ['number', 'null'] },
        advice: { type: 'array', items: { type: 'string' } },
      },
    },
    leaderPriority: { type: 'integer' },
    asleep: { type: 'boolean' },
    diskFull: { type: 'boolean' },
    note: field('string', 'Notice for operators about the data of this member'),
  }),
});

async function change(
  call: Call<unknown>,
  request: AdminRequest,
  named: number | undefined,
): Promise<Response> {
  const timeoutMs = timeoutOf(call, named, TIMEOUT_FACTOR);
  const attempt = () =>
    resultOf<ClusterStatus>(call, (done) => {
      call.outcome = 'unknown';
      call.api.service.admin(request, timeoutMs, (error, value) => {
        const isDryRun = 'dryRun' in request && request.dryRun;
        call.outcome = error?.outcome ?? (isDryRun ? 'not-applied' : 'applied');
        done(error, value);
      });
    });
  const status = await (named === undefined ? repeatWhileCatchingUp(attempt) : attempt());
  return jsonResponse(call.api, status);
}

function memberOf(call: Call<unknown>): number {
  return nodeId.read(digits(call.path['id']), ['id']);
}

function flagsOf({ force, dryRun }: BodyOf<typeof changeBody>): MemberChangeFlags {
  return { ...(force && { force }), ...(dryRun && { dryRun }) };
}

const switchShape = oneOf('Whether the option is on', ['true', 'false'] as const);

function remove(call: Call): Promise<Response> {
  const isOn = (name: string): boolean =>
    switchShape.read(call.query?.get(name) ?? 'false', [name]) === 'true';
  const flags = flagsOf({ force: isOn('force'), dryRun: isOn('dryRun') });
  return change(call, { op: 'removeMember', id: memberOf(call), ...flags }, timeoutQuery(call));
}

function roleRoute(op: 'promote' | 'demote', summary: string): AnyRoute {
  return route({
    method: 'POST',
    path: `/v1/cluster/members/:id/${op}`,
    summary,
    access: 'admin',
    body: changeBody,
    bodyOptional: true,
    response: clusterSchema,
    handle: (call) =>
      change(call, { op, id: memberOf(call), ...flagsOf(call.body) }, call.body.timeoutMs),
  });
}

const VIEW_MS = 1000;

const viewShape = oneOf('Node whose view to return', ['own', 'leader'] as const);

async function status(call: Call): Promise<Response> {
  const { api, query } = call;
  const { service } = api;
  const named = query?.get('view') ?? 'own';
  const wantsLeader =
    viewShape.read(named, ['view']) === 'leader' && service.leaderStatus !== undefined;
  const seen = wantsLeader
    ? await new Promise((resolve) => service.leaderStatus!(VIEW_MS, resolve))
    : null;
  return jsonResponse(api, seen ?? service.status());
}

export const clusterRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/cluster',
    summary: 'Get the cluster status',
    access: 'read',
    query: {
      view: 'Set to "leader" for the view of the leader, which includes replication progress. If the leader does not respond, this node returns its own view. `node` identifies the source',
    },
    response: clusterSchema,
    handle: status,
  }),
  route({
    method: 'POST',
    path: '/v1/cluster/members',
    summary: 'Add a node as a learner, then promote it unless voter is false',
    access: 'admin',
    body: addBody,
    response: clusterSchema,
    handle(call) {
      const { id, url, voter = true, timeoutMs } = call.body;
      return change(call, { op: 'addMember', id, url, voter, ...flagsOf(call.body) }, timeoutMs);
    },
  }),
  route({
    method: 'DELETE',
    path: '/v1/cluster/members/:id',
    summary: 'Remove a node',
    access: 'admin',
    query: {
      force: `If "true": ${FLAG_HELP.force.toLowerCase()}`,
      dryRun: `If "true": ${FLAG_HELP.dryRun.toLowerCase()}`,
      ...TIMEOUT_QUERY,
    },
    response: clusterSchema,
    handle: remove,
  }),
  roleRoute('promote', 'Promote a learner to voter'),
  roleRoute('demote', 'Demote a voter to learner'),
  route({
    method: 'POST',
    path: '/v1/cluster/transfer',
    summary: 'Transfer leadership to the given node, or to the most up-to-date one',
    access: 'admin',
    body: transferBody,
    bodyOptional: true,
    response: clusterSchema,
    handle: (call) => change(call, { op: 'transfer', to: call.body.to }, call.body.timeoutMs),
  }),
  route({
    method: 'POST',
    path: '/v1/cluster/engine',
    summary: 'Switch the cluster to another SQL engine that all members have',
    access: 'admin',
    body: engineBody,
    response: clusterSchema,
    handle(call) {
      const { engine, timeoutMs } = call.body;
      return change(call, { op: 'switchEngine', engine, ...flagsOf(call.body) }, timeoutMs);
    },
  }),
];
