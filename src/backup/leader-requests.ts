/** Validates backup requests and forwards them to the leader. */
import type { BackupRequest, BackupStatus } from '../node/backup-contract.ts';
import type { ClusterStatus } from '../node/contract.ts';
import type { NodeInside } from '../node/inside.ts';
import type { PeerRequest } from '../node/peers/frames.ts';
import { badRequest, QuorliteError } from '../wire/error.ts';

const STATUS_MS = 5000;
const OPTIONAL_STRING = 'string or undefined';
const POINT = {
  at: OPTIONAL_STRING,
  index: 'number or undefined',
  cluster: OPTIONAL_STRING,
  key: OPTIONAL_STRING,
};

/** The fields of each request, with their allowed types. */
const FIELDS: { readonly [Op in BackupRequest['op']]: { readonly [name: string]: string } } = {
  create: {},
  flush: {},
  list: {},
  read: { name: 'string', cursor: OPTIONAL_STRING },
  restore: { ...POINT, dryRun: 'boolean or undefined' },
  verify: POINT,
  close: { cursor: 'string' },
};

/** Throws `BAD_REQUEST`. */
export function checkRequest({ op, ...rest }: BackupRequest): void {
  if (!Object.hasOwn(FIELDS, op)) throw badRequest(`unknown backup operation '${op}'`);
  const types = new Map(Object.entries(FIELDS[op]));
  const given = new Map(Object.entries(rest));
  for (const name of [...given.keys(), ...types.keys()]) {
    const type = types.get(name);
    if (type === undefined) throw badRequest(`unknown field '${name}'`);
    if (!type.includes(typeof given.get(name))) throw badRequest(`${name} must be a ${type}`);
  }
}

/** Throws `NOT_SUPPORTED` if the leader has no backups configured. */
export async function leaderBackups(node: NodeInside): Promise<BackupStatus> {
  const status = (await askLeader(node, { op: 'status' }, STATUS_MS)) as ClusterStatus;
  if (status.backup !== undefined) return status.backup;
  const problem = `node ${status.node} is the leader but has no backup configured: configure backup on every voter`;
  throw new QuorliteError('NOT_SUPPORTED', problem);
}

export async function forward(
  node: NodeInside,
  request: BackupRequest,
  timeoutMs: number,
): Promise<unknown> {
  // A leader without backups would never respond.
  await leaderBackups(node);
  return askLeader(node, { op: 'backup', request, timeoutMs }, timeoutMs);
}

function askLeader(
  { requests, replica }: NodeInside,
  request: PeerRequest,
  timeoutMs: number,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    requests.ask(replica.raft.leader, request, timeoutMs, (error, response) =>
      error ? reject(error) : resolve(response),
    );
  });
}
