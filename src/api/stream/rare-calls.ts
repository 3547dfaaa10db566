/**
 * The `call` frames of the client protocol: status, settings, metrics, checkpoints, backups and
 * membership changes.
 */

import { askBackups } from '../../node/ask-backups.ts';
import type { BackupRequest } from '../../node/backup-contract.ts';
import type { AdminRequest } from '../../node/contract.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { DecodedCall } from '../../wire/stream-service.ts';
import { whoAmI } from '../access/who-am-i.ts';
import { answerOf } from './calls.ts';
import type { OpenRequests } from './contract.ts';

type JsonObject = { readonly [name: string]: unknown };

/**
 * Runs a call and sends its result. Throws `BAD_REQUEST` for an invalid argument, and
 * `NOT_SUPPORTED` for an unknown method.
 */
export function startCall(requests: OpenRequests, request: number, call: DecodedCall): void {
  const { service, gate, caller } = requests.context;
  const argument = parseArgument(call.argument);
  const answer = answerOf(requests, request);
  switch (call.method) {
    case 'metrics':
      answer(null, service.metrics());
      return;
    case 'whoami':
      answer(null, gate && caller ? whoAmI(gate, caller) : null);
      return;
    case 'snapshot':
      service.checkpoint((error, done) => answer(error, { index: done?.index }), call.timeoutMs);
      return;
    case 'backup':
      caller?.needs('admin', 'backup');
      askBackups(service, argument as unknown as BackupRequest, call.timeoutMs, answer);
      return;
    case 'admin':
      service.admin(readAdmin(argument), call.timeoutMs, answer);
      return;
    default:
      throw new QuorliteError('NOT_SUPPORTED', `unknown method '${call.method}'`);
  }
}

/** Throws `BAD_REQUEST` unless the argument is a JSON object. */
export function parseArgument(text: string): JsonObject {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw new QuorliteError('BAD_REQUEST', 'the argument of a call is not JSON');
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new QuorliteError('BAD_REQUEST', 'the argument of a call must be an object');
  }
  return value as JsonObject;
}

const ADMIN_FIELDS = {
  addMember: ['op', 'id', 'url', 'voter'],
  removeMember: ['op', 'id'],
  promote: ['op', 'id'],
  transfer: ['op', 'to'],
} as const;

function readAdmin(argument: JsonObject): AdminRequest {
  const { op } = argument;
  const fields = Object.entries(ADMIN_FIELDS).find(([name]) => name === op)?.[1] as
    | readonly string[]
    | undefined;
  if (!fields) throw new QuorliteError('BAD_REQUEST', `unknown operation '${String(op)}'`);
  const unknown = Object.keys(argument).find((name) => !fields.includes(name));
  if (unknown) throw new QuorliteError('BAD_REQUEST', `unknown field '${unknown}'`);
  if (op === 'transfer') {
    return { op, to: argument['to'] === undefined ? undefined : nodeId(argument['to']) };
  }
  const id = nodeId(argument['id']);
  if (op === 'removeMember' || op === 'promote') return { op, id };
  const { url, voter } = argument;
  if (typeof url !== 'string' || url === '') {
    throw new QuorliteError('BAD_REQUEST', 'a member needs a url');
  }
  if (typeof voter !== 'boolean')
    throw new QuorliteError('BAD_REQUEST', 'voter must be true or false');
  return { op: 'addMember', id, url, voter };
}

function nodeId(value: unknown): number {
  if (Number.isSafeInteger(value) && (value as number) > 0) return value as number;
  throw new QuorliteError('BAD_REQUEST', 'a node ID must be a positive integer');
}
