/**
 * Tokens in the state machine. Only a verifier is stored, which does not suffice to authenticate.
 */

import { badRequest, QuorliteError } from '../../util/error.ts';
import { type Grant, readGrant } from '../../wire/access/grant.ts';
import { tablesPart } from '../../wire/access/scope.ts';
import { type DatabaseId, MAIN, noSuchDatabase } from '../../wire/databases.ts';
import { readJsonText } from '../../wire/json-text.ts';
import { CREATE, LIST, REVOKE } from '../../wire/modules/tokens.ts';
import type { BoundValue } from '../../wire/value.ts';
import type { StateMachine } from '../contract.ts';
import { requireFormat } from '../state-module.ts';
import { integerIn, jsonIn, listIn } from './arguments.ts';
import { jsonResult, type Operate, type RecordModule } from './contract.ts';
import type { ModuleRecords } from './records.ts';

const TOKEN_VERSION = 1;
const MAX_TOKENS = 10_000;
/** A hundred years. */
const MAX_TTL_MS = 36_500 * 86_400_000;
const VERIFIER_BYTES = 64;
/** Each token is stored twice: under its id, and under its name with this prefix. */
const BY_NAME = '=';

/** Immutable. */
export interface StoredToken {
  readonly name: string;
  readonly id: string;
  readonly grant: Grant;
  /** The ids that the exact names in `grant.databases` had at creation. */
  readonly databaseIds?: readonly DatabaseId[] | undefined;
  /** Unix milliseconds, by the leader's wall clock. */
  readonly createdAt: number;
  readonly expiresAt: number | null;
  /** The expiry time on the replicated clock, which wall-clock changes do not affect. */
  readonly endsAt: number;
  readonly verifier: Uint8Array;
}

const create: Operate<StoredToken> = ([named, id, keys, json, ttl = null], level) => {
  const name = nameIn(named);
  const isId = typeof id === 'string' && /^[\da-f]{12}$/.test(id);
  if (!isId || !(keys instanceof Uint8Array) || keys.length !== VERIFIER_BYTES) {
    throw badRequest('a token needs its id and its verifier');
  }
  const grant = readGrant(jsonIn(json), level);
  const ttlMs = ttl === null ? Infinity : integerIn(ttl, 'ttlMs', 1, MAX_TTL_MS);
  return (records, { elapsed, wall = 0, databaseId }) => {
    if (records.get(BY_NAME + name) ?? records.get(id)) {
      throw new QuorliteError('CONFLICT', `there is a token named ${name} already`, {
        retryable: false,
        hint: 'revoke it, or choose another name',
      });
    }
    if (records.size >= 2 * MAX_TOKENS) {
      throw badRequest(`a cluster has up to ${MAX_TOKENS} tokens: revoke some, or use JWTs`);
    }
    const databaseIds = grant.databases?.flatMap((database) => {
      if (database === MAIN || database.endsWith('*')) return [];
      const found = databaseId?.(database);
      if (found === undefined) throw noSuchDatabase(database);
      return found;
    });
    const createdAt = Math.floor(wall);
    const expiresAt = ttl === null ? null : createdAt + ttlMs;
    const verifier = new Uint8Array(keys);
    const token = {
      name,
      id,
      grant,
      databaseIds,
      createdAt,
      expiresAt,
      endsAt: elapsed + ttlMs,
      verifier,
    };
    records.set(id, token);
    records.set(BY_NAME + name, token);
    return jsonResult(entryOf(token));
  };
};

const revoke: Operate<StoredToken> = ([name]) => {
  const key = BY_NAME + nameIn(name);
  return (records) => {
    const token = records.get(key);
    if (token !== undefined) for (const each of [key, token.id]) records.set(each, null);
    return jsonResult(token !== undefined);
  };
};

const list: Operate<StoredToken> = (args) => {
  const [prefix, after, limit] = listIn(args);
  return (records, { elapsed }) => {
    const found = records.list(BY_NAME + prefix, BY_NAME + after, limit, elapsed);
    return jsonResult(found.map(([, token]) => entryOf(token)));
  };
};

/** The error omits the name, which may be a plaintext token passed by mistake. */
function nameIn(name: BoundValue | undefined): string {
  if (typeof name === 'string' && /^(?!qlt_)\w[\w.@-]{0,63}$/.test(name)) return name;
  throw badRequest(
    'the name of a token has 1 to 64 of A-Z a-z 0-9 _ . @ -, and is not the token itself',
  );
}

function entryOf({ name, id, grant, createdAt, expiresAt }: StoredToken): object {
  return { name, id, ...grant, createdAt, expiresAt };
}

/** The token with this id in the applied state, unless it was revoked or has expired. */
export function storedToken(
  { modules, elapsed }: StateMachine,
  id: string,
): StoredToken | undefined {
  return modules?.recordsIfAny(tokens)?.committed(id, elapsed);
}

export function tokenEnded(): QuorliteError {
  return new QuorliteError('UNAUTHENTICATED', 'the token was revoked or has expired');
}

/**
 * Returns the table part of a command's scope. Throws `UNAUTHENTICATED` if its token became invalid
 * before the entry.
 */
export function admitScope(
  records: ModuleRecords<StoredToken>,
  scope: string,
  elapsed: number,
): string {
  const tables = tablesPart(scope);
  const id = scope.slice(0, scope.length - tables.length);
  if (id !== '' && records.committed(id, elapsed) === undefined) throw tokenEnded();
  return tables;
}

export const tokens: RecordModule<StoredToken> = {
  section: 'tokens',
  isSecret: true,
  write(out, { verifier, endsAt, ...rest }) {
    out.u8(TOKEN_VERSION);
    out.text(JSON.stringify(rest));
    out.f64(endsAt);
    out.raw(verifier);
  },
  read(input) {
    requireFormat(input.u8(), TOKEN_VERSION, 'a token');
    const rest = readJsonText<StoredToken>(input);
    return { ...rest, endsAt: input.f64(), verifier: new Uint8Array(input.raw(VERIFIER_BYTES)) };
  },
  endsAt: ({ endsAt }) => endsAt,
  stats: (records) => ({ tokens: Math.ceil(records / 2) }),
  operations: { [CREATE.name]: create, [REVOKE.name]: revoke, [LIST.name]: list },
};
