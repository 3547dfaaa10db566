/**
 * Parses and validates Hrana requests. As the specification requires, unknown fields are ignored
 * and null means absent.
 */

import { fromBase64 } from '@exodus/bytes/base64.js';
import type { ApiContext } from '../../../api/context.ts';
import type { Claim } from '../../../node/pools.ts';
import { QuorliteError } from '../../../util/error.ts';
import { WholeReal } from '../../../wire/json/exact-numbers.ts';
import { flag, integer, isObject, kindOf, refuse, text } from '../../../wire/json/shape.ts';
import { MAX_PARAMS } from '../../../wire/json/values.ts';
import type { Steps } from '../../../wire/long-result.ts';
import type { BoundValue } from '../../../wire/value.ts';
import { MAX_STEPS } from './limits.ts';

/** An unvalidated JSON object. */
export type Fields = { readonly [name: string]: unknown };

/** SQL, or the id under which it was stored. */
export type SqlSource = string | number;

export interface Stmt<Sql = string> {
  readonly sql: Sql;
  readonly args: readonly BoundValue[];
  readonly named: readonly (readonly [name: string, value: BoundValue])[];
  readonly wantRows: boolean;
}

export type Condition =
  | { readonly type: 'ok' | 'error'; readonly step: number }
  | { readonly type: 'not'; readonly cond: Condition }
  | { readonly type: 'and' | 'or'; readonly conds: readonly Condition[] }
  | { readonly type: 'is_autocommit' };

export interface BatchStep<Sql = string> {
  readonly condition: Condition | null;
  readonly stmt: Stmt<Sql>;
}

export type StreamRequest<Sql = string> =
  | { readonly type: 'execute'; readonly stmt: Stmt<Sql> }
  | { readonly type: 'batch'; readonly steps: readonly BatchStep<Sql>[] }
  | { readonly type: 'sequence' | 'describe'; readonly sql: Sql }
  | { readonly type: 'get_autocommit' };

export type StoreRequest =
  | { readonly type: 'store_sql'; readonly id: number; readonly sql: string }
  | { readonly type: 'close_sql'; readonly id: number };

const STEPS_PER_YIELD = 8;
const NONE: readonly never[] = [];
const ID = integer('', -(2 ** 31), 2 ** 32 - 1);
const TEXT = text('');
const FLAG = flag('');

export function plainStmt(sql: string): Stmt {
  return { sql, args: NONE, named: NONE, wantRows: false };
}

/** This and the following readers throw `BAD_REQUEST`. */
export function fieldsOf(value: unknown, name: string): Fields {
  if (isObject(value)) return value;
  throw refuse(
    [name],
    value === undefined ? 'is missing' : `must be an object, not ${kindOf(value)}`,
  );
}

export function listIn(fields: Fields, name: string): readonly unknown[] {
  const value = fields[name];
  if (Array.isArray(value)) return value;
  throw refuse([name], 'must be an array');
}

/** Reads a 32-bit integer. */
export function idIn(fields: Fields, name: string): number {
  return ID.read(fields[name] ?? null, [name]);
}

export function textIn(fields: Fields, name: string): string {
  const value = fields[name] ?? null;
  return typeof value === 'string' ? value : TEXT.read(value, [name]);
}

export function has(fields: Fields, name: string): boolean {
  return (fields[name] ?? null) !== null;
}

export function* readRequest(fields: Fields): Steps<StreamRequest<SqlSource> | StoreRequest> {
  const type = textIn(fields, 'type');
  switch (type) {
    case 'execute':
      return { type, stmt: readStmt(fields) };
    case 'batch':
      return { type, steps: yield* readBatch(fields) };
    case 'sequence':
    case 'describe':
      return { type, sql: readSource(fields) };
    case 'get_autocommit':
      return { type };
    case 'store_sql':
      return { type, id: idIn(fields, 'sql_id'), sql: textIn(fields, 'sql') };
    case 'close_sql':
      return { type, id: idIn(fields, 'sql_id') };
    default:
      throw unknownType('request', type);
  }
}

export function* readBatch(fields: Fields): Steps<BatchStep<SqlSource>[]> {
  const steps: BatchStep<SqlSource>[] = [];
  for (const given of listIn(fieldsOf(fields['batch'], 'batch'), 'steps')) {
    const step = fieldsOf(given, 'a step');
    const condition = has(step, 'condition')
      ? readCondition(step['condition'], steps.length)
      : null;
    if (steps.push({ condition, stmt: readStmt(step) }) > MAX_STEPS) throw tooManySteps();
    if (steps.length % STEPS_PER_YIELD === 0) yield;
  }
  return steps;
}

function readCondition(given: unknown, position: number): Condition {
  const fields = fieldsOf(given, 'a condition');
  const type = textIn(fields, 'type');
  switch (type) {
    case 'ok':
    case 'error': {
      const step = idIn(fields, 'step');
      if (step >= 0 && step < position) return { type, step };
      throw refuse(['steps', position], `depends on step ${step}, which is not before it`);
    }
    case 'not':
      return { type, cond: readCondition(fields['cond'], position) };
    case 'and':
    case 'or':
      return { type, conds: listIn(fields, 'conds').map((one) => readCondition(one, position)) };
    case 'is_autocommit':
      return { type };
    default:
      throw unknownType('condition', type);
  }
}

function readStmt(outer: Fields): Stmt<SqlSource> {
  const fields = fieldsOf(outer['stmt'], 'stmt');
  return {
    sql: readSource(fields),
    args: argumentsIn(fields, 'args').map(readValue),
    named: argumentsIn(fields, 'named_args').map(readNamed),
    wantRows: FLAG.read(fields['want_rows'] ?? true, ['want_rows']),
  };
}

function argumentsIn(fields: Fields, name: string): readonly unknown[] {
  const list = has(fields, name) ? listIn(fields, name) : NONE;
  if (list.length > MAX_PARAMS) throw refuse([name], `must have at most ${MAX_PARAMS} elements`);
  return list;
}

function readSource(fields: Fields): SqlSource {
  if (!has(fields, 'sql_id')) return textIn(fields, 'sql');
  if (has(fields, 'sql')) throw refuse(['sql_id'], 'cannot be combined with sql');
  return idIn(fields, 'sql_id');
}

function readNamed(given: unknown): [string, BoundValue] {
  const fields = fieldsOf(given, 'a named argument');
  return [textIn(fields, 'name'), readValue(fields['value'])];
}

function readValue(given: unknown): BoundValue {
  const fields = fieldsOf(given, 'a value');
  const type = textIn(fields, 'type');
  switch (type) {
    case 'null':
      return null;
    case 'integer':
      return readInteger(textIn(fields, 'value'));
    case 'float':
      return readFloat(fields['value']);
    case 'text':
      return textIn(fields, 'value');
    case 'blob': {
      const base64 = textIn(fields, 'base64');
      try {
        return fromBase64(base64);
      } catch {
        throw refuse(['a blob'], 'must be Base64');
      }
    }
    default:
      throw unknownType('value', type);
  }
}

function readInteger(digits: string): number | bigint {
  if (/^-?\d{1,15}$/.test(digits)) return Number(digits) + 0;
  const value = /^-?\d{1,19}$/.test(digits) ? BigInt(digits) : null;
  if (value !== null && BigInt.asIntN(64, value) === value) return value;
  throw refuse(['an integer'], 'must be decimal digits that fit 64 bits');
}

function readFloat(value: unknown): BoundValue {
  if (value instanceof WholeReal) return { $real: value.$real };
  if (typeof value === 'number' || typeof value === 'bigint') return { $real: Number(value) };
  throw refuse(['a float'], 'must be a number');
}

export function unknownType(what: string, type: string): Error {
  return refuse([JSON.stringify(type)], `is not a Hrana ${what} type`);
}

export function tooManySteps(limit: string = `${MAX_STEPS} statements`): QuorliteError {
  return new QuorliteError(
    'ENTRY_TOO_LARGE',
    `a request may have at most ${limit}; nothing was executed`,
    {
      hint: 'send them in several requests, or load them with quorlite import',
    },
  );
}

/** Parses a long message in time slices. Throws like `BodyReader.json`. */
export function parseMessage(
  api: ApiContext,
  claim: Claim,
  bytes: Uint8Array,
): Fields | Promise<Fields> {
  const value = api.bodies.parse(claim, bytes, 'an object');
  if (!(value instanceof Promise)) return fieldsOf(value, 'the message');
  return value.then((parsed) => fieldsOf(parsed, 'the message'));
}
