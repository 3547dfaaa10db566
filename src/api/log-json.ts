/**
 * Encodes log entries for `GET /v1/log`. By default parameters appear only as types, because their
 * values are user data.
 */

import type { LogCommand, LogEntry } from '../node/contract.ts';
import { jsonOf } from '../wire/json/values.ts';
import type { MembershipEntry } from '../wire/membership.ts';
import { callName } from '../wire/modules/operations.ts';
import type { DecodedOperation, DecodedStatement } from '../wire/operation.ts';
import type { BoundValue, Params, Ref, SqlValue } from '../wire/value.ts';

/** Longer SQL is truncated. In UTF-16 code units. */
const MAX_SQL = 2000;
/** Longer values are omitted. In UTF-16 code units or bytes. */
const MAX_VALUE = 1000;
/** Once an entry's JSON reaches this length, its remaining commands are only counted. */
const MAX_ENTRY_CHARS = 200_000;
/** Maximum number of parameters, statements or migrations shown per command. */
const MAX_PARTS = 100;

type Values = Params<BoundValue | Ref> | undefined;

/** Once the response reaches this length, the remaining entries are omitted. */
const MAX_PAGE_CHARS = 4_000_000;

/** Encodes as many entries as fit, in log order. `newest` prefers the last ones. */
export function entriesJson(
  entries: readonly LogEntry[],
  newest: boolean,
  values: boolean,
): string {
  const shown: string[] = [];
  let chars = 0;
  for (const entry of newest ? entries.toReversed() : entries) {
    if (chars > MAX_PAGE_CHARS) break;
    const json = entryJson(entry, values);
    chars += json.length;
    shown.push(json);
  }
  return `[${(newest ? shown.reverse() : shown).join(',')}]`;
}

/** `values` includes short parameter values. */
function entryJson(entry: LogEntry, values: boolean): string {
  const { index, term, kind, bytes, slow, wallMs, commandCount, commands, membership } = entry;
  const head = JSON.stringify({ index, term, kind, database: entry.database, bytes, slow }).slice(
    0,
    -1,
  );
  if (membership !== null) {
    return `${head},"membership":${JSON.stringify(membershipOf(membership))}}`;
  }
  if (kind === 'level') return `${head},"level":${entry.level}}`;
  if (kind === 'engine') return `${head},"engine":${JSON.stringify(entry.engine)}}`;
  if (kind === 'empty') return `${head}}`;
  let shown = '';
  for (const command of commands) {
    if (shown.length > MAX_ENTRY_CHARS) break;
    shown += `${shown === '' ? '' : ','}${commandJson(command, values)}`;
  }
  return `${head},"wallMs":${wallMs},"commandCount":${commandCount},"commands":[${shown}]}`;
}

function membershipOf(entry: MembershipEntry): unknown {
  switch (entry.type) {
    case 'found':
      return { type: 'found', members: entry.members.map(({ node, url }) => ({ id: node, url })) };
    case 'change':
      return {
        type: 'change',
        changes: entry.changes.map((change) =>
          change.type === 'remove'
            ? { type: 'remove', replica: change.replica.toString(16).padStart(14, '0') }
            : { type: change.type, id: change.member.node, url: change.member.url },
        ),
      };
    case 'leave':
      return { type: 'leave' };
  }
}

function commandJson({ from, operation, long, failed }: LogCommand, values: boolean): string {
  const resolved = long ? ',"long":true' : failed ? `,"failed":"${failed}"` : '';
  const sender = `{"from":"${from}"${resolved}`;
  if (operation === null) return `${sender},"op":null}`;
  return `${sender},"op":"${operation.op}"${operationJson(operation, values)}}`;
}

function operationJson(operation: DecodedOperation, values: boolean): string {
  switch (operation.op) {
    case 'execute':
      return sqlJson(operation.sql) + paramsJson(operation.params, values);
    case 'batch':
      return `${sqlJson(operation.sql)},"atomic":${operation.atomic}`;
    case 'txn':
    case 'action':
    case 'upload': {
      const { statements } = operation;
      const shown = statements.slice(0, MAX_PARTS).map((one) => statementJson(one, values));
      return `,"statementCount":${statements.length},"statements":[${shown.join(',')}]`;
    }
    case 'migrate': {
      const shown = operation.migrations
        .slice(0, MAX_PARTS)
        .map(({ id, name, sql }) => `{"id":${id},"name":${JSON.stringify(name)}${sqlJson(sql)}}`);
      return `,"migrations":[${shown.join(',')}]`;
    }
    case 'share':
      return sqlJson(`share ${operation.definition}`);
    case 'settings':
      return `,"patch":${JSON.stringify(operation.patch)}`;
    case 'call':
      return sqlJson(callName(operation.code)) + paramsJson(operation.params, values);
    case 'openSession':
    case 'closeSession':
    case 'evictSession':
    case 'tick':
      return '';
  }
}

function statementJson({ sql, params, many }: DecodedStatement, values: boolean): string {
  const runs = many === undefined ? '' : `,"runs":${many.length}`;
  const first = many === undefined ? params : many[0];
  return `{${sqlJson(sql).slice(1)}${runs}${paramsJson(first, values)}}`;
}

/** `sqlLength` is present only if the SQL was truncated. */
function sqlJson(sql: string): string {
  if (sql.length <= MAX_SQL) return `,"sql":${JSON.stringify(sql)}`;
  return `,"sql":${JSON.stringify(sql.slice(0, MAX_SQL))},"sqlLength":${sql.length}`;
}

function paramsJson(params: Values, values: boolean): string {
  if (params === undefined) return '';
  if (Array.isArray(params)) {
    const list = params as readonly (BoundValue | Ref)[];
    const shown = list.slice(0, MAX_PARTS).map((value) => valueJson(value, values));
    return `,"params":[${shown.join(',')}]`;
  }
  const shown = Object.entries(params)
    .slice(0, MAX_PARTS)
    .map(([name, value]) => `${JSON.stringify(name)}:${valueJson(value, values)}`);
  return `,"params":{${shown.join(',')}}`;
}

function valueJson(value: BoundValue | Ref, values: boolean): string {
  if (typeof value === 'object' && value !== null && !(value instanceof Uint8Array)) {
    if ('$real' in value) return `{"type":"real"${values ? `,"value":${value.$real}` : ''}}`;
    return `{"type":"ref","value":${JSON.stringify(value)}}`;
  }
  const type = typeOf(value);
  const sized = typeof value === 'string' || value instanceof Uint8Array;
  const length = sized ? `,"length":${value.length}` : '';
  const short = !sized || value.length <= MAX_VALUE;
  return `{"type":"${type}"${length}${values && short ? `,"value":${jsonOf(value)}` : ''}}`;
}

function typeOf(value: SqlValue): string {
  if (value === null) return 'null';
  if (typeof value === 'string') return 'text';
  if (value instanceof Uint8Array) return 'blob';
  if (typeof value === 'bigint') return 'integer';
  return Number.isSafeInteger(value) && !Object.is(value, -0) ? 'integer' : 'real';
}
