/**
 * The `call` frames of the client protocol: status, settings, metrics, checkpoints, backups,
 * running statements and membership changes.
 */

import { fromBase64 } from '@exodus/bytes/base64.js';
import { askBackups, isDatabaseBackupRequest } from '../../node/ask-backups.ts';
import type { ArchivePage, BackupRequest } from '../../node/backup-contract.ts';
import type { AdminRequest } from '../../node/contract.ts';
import type { StatementsRequest } from '../../node/statements-contract.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../util/error.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { isObject } from '../../wire/json/shape.ts';
import { isMigrationRef } from '../../wire/required-migration.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import type { DecodedCall } from '../../wire/stream/requests.ts';
import { whoAmI } from '../access/who-am-i.ts';
import type { OpenRequests, RequestContext } from './contract.ts';
import { migrationIndex } from './required-migration.ts';
import { findExport } from './resumable-exports.ts';

/** Enough to name ten thousand tables in an export. Parsed JSON can take twenty times its length. */
const MAX_ARGUMENT_CHARS = 512 * 1024;

const WAITING_MS = 250;

type JsonObject = { readonly [name: string]: unknown };

/** Restarts the client's default timeout until the request completes. The node enforces its own. */
function reportWaiting(requests: OpenRequests, request: number): void {
  requests.context.platform.timers.after(WAITING_MS, () => {
    if (!requests.isRunning(request)) return;
    requests.frames.begin(StreamFrame.waiting, 0);
    requests.frames.end();
    requests.flushSoon();
    reportWaiting(requests, request);
  });
}

/** Whether a call acts on the selected database. The others concern the cluster. Throws `BAD_REQUEST`. */
export function usesDatabase({ method, argument }: DecodedCall): boolean {
  if (method === 'backup') return isDatabaseBackupRequest(parseArgument(argument));
  return ['ready', 'database', 'migration', 'settings', 'export', 'resumableExport'].includes(
    method,
  );
}

/**
 * Runs a call and sends its result. Throws `BAD_REQUEST` for an invalid argument, and
 * `NOT_SUPPORTED` for an unknown method.
 */
export function startCall(requests: OpenRequests, request: number, call: DecodedCall): void {
  const { service, gate, caller } = requests.context;
  function respond(error: QuorliteError | null, value: unknown): void {
    if (!requests.isRunning(request)) return;
    if (error) requests.fail(request, error);
    else reply(requests, request, value, call.method === 'backup' && call.credit > 0);
  }
  // These calls do not require a valid argument.
  switch (call.method) {
    case 'ready':
      awaitReady(requests.context, call, (error) => respond(error, {}));
      return;
    case 'database':
      respond(null, service.databaseId ?? MAIN_ID);
      return;
    case 'status':
      respond(null, service.status());
      return;
    case 'settings':
      respond(null, service.settings());
      return;
  }
  const argument = parseArgument(call.argument);
  switch (call.method) {
    case 'metrics':
      respond(null, service.metrics());
      return;
    case 'whoami':
      respond(null, gate && caller ? whoAmI(gate, caller) : null);
      return;
    case 'migration':
      if (!isMigrationRef(argument['migration']))
        throw badRequest('migration must be an id or a name');
      migrationIndex(requests.context, argument['migration'], service.databaseId, call).then(
        (index) => respond(null, index),
        (error) => respond(asQuorliteError(error, 'not-applied'), null),
      );
      return;
    case 'snapshot':
      service.checkpoint((error, done) => respond(error, { index: done?.index }), call.timeoutMs);
      return;
    case 'backup':
      caller?.needs('admin', 'backup');
      askBackups(service, argument as unknown as BackupRequest, call, respond);
      if (call.waitForLongWrites) reportWaiting(requests, request);
      return;
    case 'closeExport':
      findExport(requests.context, argument['id'])?.close();
      respond(null, {});
      return;
    case 'admin':
      service.admin(readAdmin(argument), call.timeoutMs, respond);
      return;
    case 'statements':
      service.statements(readStatements(argument), call.timeoutMs, respond);
      return;
    default:
      throw new QuorliteError('NOT_SUPPORTED', `unknown method '${call.method}'`);
  }
}

/** A client need not wait for this node if another one is ready. */
function awaitReady(
  { service, unguarded }: RequestContext,
  call: DecodedCall,
  done: (error: QuorliteError | null) => void,
): void {
  const unwatch = unguarded.inside?.availability?.watch(call, (error) => {
    leave();
    finish(error);
  });
  function finish(error: QuorliteError | null): void {
    unwatch?.();
    done(error);
  }
  const leave = service.ready(call.timeoutMs, finish, call.waitForLongWrites);
}

/** Throws `BAD_REQUEST` unless the argument is a JSON object. */
export function parseArgument(text: string): JsonObject {
  if (text.length > MAX_ARGUMENT_CHARS)
    throw badRequest(`the argument of a call exceeds ${MAX_ARGUMENT_CHARS} characters`);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw badRequest('the argument of a call is not JSON');
  }
  if (!isObject(value)) throw badRequest('the argument of a call must be an object');
  return value;
}

const ADMIN_FIELDS = {
  addMember: ['op', 'id', 'url', 'voter', 'force', 'dryRun'],
  removeMember: ['op', 'id', 'force', 'dryRun'],
  promote: ['op', 'id', 'force', 'dryRun'],
  demote: ['op', 'id', 'force', 'dryRun'],
  transfer: ['op', 'to'],
  switchEngine: ['op', 'engine', 'dryRun'],
} as const;

function readAdmin(argument: JsonObject): AdminRequest {
  const { op } = argument;
  const fields: readonly string[] | undefined = Object.entries(ADMIN_FIELDS).find(
    ([name]) => name === op,
  )?.[1];
  if (!fields) throw badRequest(`unknown operation '${String(op)}'`);
  const unknown = Object.keys(argument).find((name) => !fields.includes(name));
  if (unknown) throw badRequest(`unknown field '${unknown}'`);
  if (op === 'transfer') {
    return { op, to: argument['to'] === undefined ? undefined : nodeId(argument['to']) };
  }
  const flags: { force?: true; dryRun?: true } = {};
  for (const name of ['force', 'dryRun'] as const) {
    if (argument[name] === true) flags[name] = true;
    else if (argument[name] !== undefined && argument[name] !== false) {
      throw badRequest(`${name} must be true or false`);
    }
  }
  if (op === 'switchEngine') {
    const { engine } = argument;
    if (typeof engine === 'string') return { op, engine, ...flags };
    throw badRequest('engine must be a string');
  }
  const id = nodeId(argument['id']);
  if (op === 'removeMember' || op === 'promote' || op === 'demote') return { op, id, ...flags };
  const { url, voter } = argument;
  if (typeof url !== 'string' || url === '') {
    throw badRequest('a member needs a url');
  }
  if (typeof voter !== 'boolean') throw badRequest('voter must be true or false');
  return { op: 'addMember', id, url, voter, ...flags };
}

function readStatements({ cancel }: JsonObject): StatementsRequest {
  if (cancel === undefined || typeof cancel === 'string') return { cancel };
  throw badRequest('a statement ID must be a string');
}

function nodeId(value: unknown): number {
  if (Number.isSafeInteger(value) && (value as number) > 0) return value as number;
  throw badRequest('a node ID must be a positive integer');
}

/** With `isBinary`, the bytes of a backup's result page follow the JSON, because base64 takes a third more. */
function reply(requests: OpenRequests, request: number, value: unknown, isBinary: boolean): void {
  const { frames } = requests;
  const base64 = isBinary && (value as Partial<ArchivePage> | null)?.base64;
  frames.begin(StreamFrame.reply, request);
  try {
    frames.out.text(JSON.stringify(base64 ? { ...(value as object), base64: '' } : value));
    if (base64) frames.out.raw(fromBase64(base64));
  } catch (error) {
    frames.cancel();
    requests.fail(request, asQuorliteError(error));
    return;
  }
  frames.end();
  requests.finish(request);
}
