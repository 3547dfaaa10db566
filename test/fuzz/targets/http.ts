/** Our own HTTP API: JSON as such, the bodies and queries of the routes, and tokens. */
import assert from 'node:assert/strict';
import { holderOfClaims } from '../../../src/api/access/credentials/claims.ts';
import { Tickets } from '../../../src/api/access/credentials/tickets.ts';
import { WholeReal } from '../../../src/api/json/exact-numbers.ts';
import { parseLongJson } from '../../../src/api/json/long-bodies.ts';
import { parseJson } from '../../../src/api/json/parse.ts';
import type { JwtClaims, ResolvedJwt } from '../../../src/config/jwt-config.ts';
import type { Random } from '../../../src/runtime/virtual/random.ts';
import { QuorliteError } from '../../../src/wire/error.ts';
import { hasRight } from '../../../src/wire/grant.ts';
import { asJson, concat, utf8, withWords } from '../harness/mutate.ts';
import { outcomeOf } from '../harness/oracles.ts';
import { REFUSED, type Target } from '../harness/target.ts';
import { ServedNode } from '../inputs/served-node.ts';
import { SQL_WORDS } from '../inputs/sql.ts';
import * as any from '../inputs/values.ts';

const NESTING = 32;
/** A long body is cut at the first comma behind so many bytes. */
const PIECE_BYTES = 64 * 1024;
const JSON_WORDS = withWords([
  '\\u00e9',
  '\\ud83d',
  '\\"',
  'e+',
  '.0',
  '9007199254740993',
  'true',
  '"a":',
  '[[',
]);

function anyJson(random: Random, depth: number = 3): unknown {
  const inner = (): unknown[] => any.some(random, 4, () => anyJson(random, depth - 1));
  if (depth === 0 || random.chance(0.2))
    return random.pick([null, true, any.text(random), any.count(random), -2.5e-7, 1e21]);
  return random.chance(0.5)
    ? inner()
    : Object.fromEntries(inner().map((one) => [any.text(random), one]));
}

/** With numbers as `JSON.parse` rounds them. */
function rounded(value: unknown): string {
  return JSON.stringify(value, (_, one) =>
    one instanceof WholeReal ? one.$real : typeof one === 'bigint' ? Number(one) : one,
  );
}

/** Judged by the runtime's own parser. */
const json: Target = {
  name: 'http/json',
  trials: 1500,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const bytes = trial.input(utf8(JSON.stringify(anyJson(trial.random))), JSON_WORDS);
    const value = parseJson(bytes, NESTING);
    assert.equal(rounded(value), rounded(JSON.parse(new TextDecoder().decode(bytes))));
  },
};

/** In pieces as at once; blanks move the end of the first piece into the mutated part. */
const longJson: Target = {
  name: 'http/long-json',
  trials: 500,
  refusals: ['BAD_REQUEST'],
  open: () => async (trial) => {
    const tail = trial.input(utf8(`${JSON.stringify(anyJson(trial.random))}]`), JSON_WORDS);
    const blanks = new Uint8Array(
      PIECE_BYTES - trial.random.below(Math.min(tail.length + 1, 999)),
    ).fill(32);
    const bytes = concat([utf8('['), blanks, tail]);
    const atOnce = outcomeOf(() => parseJson(bytes, NESTING));
    const inPieces = parseLongJson(bytes, NESTING, { monotonicMs: () => 0 });
    if ('value' in atOnce) return assert.deepEqual(await inPieces.catch(String), atOnce.value);
    await assert.rejects(inPieces, QuorliteError);
    return REFUSED;
  },
};

const INSERT = 'INSERT INTO t (name) VALUES (?) RETURNING id';
const VALUES = [{ $int: '9007199254740993' }, { $blob: 'AQI=' }, { $real: '5' }, 'text', 1.5];

/** None of them makes a node dial anybody. */
const REQUESTS: readonly (readonly [method: string, target: string, body?: unknown])[] = [
  ['POST', '/v1/execute', { sql: INSERT, params: ['a'], format: 'objects', timeoutMs: 900 }],
  [
    'POST',
    '/v1/query',
    { sql: 'SELECT ?, ?, ?, ?, ?', params: VALUES, consistency: { maxLagMs: 5000 } },
  ],
  [
    'POST',
    '/v1/query',
    { sql: 'SELECT :a', params: { a: VALUES[0] }, consistency: 'session', minIndex: 1 },
  ],
  ['POST', '/v1/batch', { sql: "DELETE FROM t WHERE id > 9; SELECT 'a'", atomic: false }],
  [
    'POST',
    '/v1/txn',
    {
      statements: [
        { sql: INSERT, many: [[1], [2]], expect: { rowsAffected: 2 } },
        { sql: 'SELECT ?', params: [{ $ref: { statement: 0, column: 'id' } }] },
      ],
      guard: { index: 1, tables: [] },
    },
  ],
  [
    'POST',
    '/v1/txn',
    {
      statements: [
        { counter: 'c', add: 1, max: 9 },
        { cache: 'c', key: 'k', set: { a: [1] }, ttlMs: 50 },
        { topic: 't', notify: [1] },
      ],
    },
  ],
  ['POST', '/v1/migrate', { migrations: [{ id: 1, name: 'one', sql: 'SELECT 1' }] }],
  ['POST', '/v1/counters/visits', { add: 2, ttlMs: 5000, min: 0 }],
  ['POST', '/v1/locks/job', { ttlMs: 100, waitMs: 0, owner: 'me' }],
  ['POST', '/v1/topics/orders', { id: 7, items: [1.5, 'a'] }],
  ['PUT', '/v1/cache/users/a%2Fb?ttlMs=100', { id: 7 }],
  ['PATCH', '/v1/settings', { resultRows: 5000 }],
  ['GET', '/v1/counters?prefix=v&limit=5'],
  ['GET', '/v1/cache/users?prefix=a&after=a&limit=2'],
  ['GET', '/v1/log?limit=3'],
  ['GET', '/v1/export?format=csv&table=t'],
];

/** Whatever is asked, the answer is a result or a problem with its code. */
const routes: Target = {
  name: 'http/routes',
  trials: 1000,
  refusals: [],
  open(random) {
    const node = new ServedNode(random);
    return async (trial) => {
      const [method, valid, body] = trial.random.pick(REQUESTS);
      const inTarget = body === undefined || trial.random.chance(0.1);
      const target = inTarget
        ? `/v1/${trial.text(valid.slice(4), ['%', '%00', '%ff', '&limit=', '..'])}`
        : valid;
      const bytes = body === undefined ? undefined : utf8(JSON.stringify(body));
      const { status, text } = await node.ask(
        method,
        target,
        bytes && !inTarget ? trial.input(bytes, asJson(SQL_WORDS)) : bytes,
      );
      if (status < 300) return;
      assert.notEqual(status, 500, text);
      const { code } = JSON.parse(text);
      assert.equal(typeof code, 'string');
      return code === 'BAD_REQUEST' ? REFUSED : null;
    };
  },
};

/** No ticket but the one that was issued names a holder. */
const tickets: Target = {
  name: 'http/tickets',
  trials: 500,
  refusals: [],
  open() {
    const tickets = new Tickets('the secrets', (token) => utf8(token));
    return (trial) => {
      const holder = any.text(trial.random);
      const issued = tickets.issue(holder, 60_000);
      const ticket = trial.text(issued);
      assert.equal(tickets.read(ticket, 1), ticket === issued ? holder : null);
      return ticket === issued || REFUSED;
    };
  },
  takes: 'none',
};

const JWT = { claim: 'quorlite', rights: ['write'] } as unknown as ResolvedJwt;
const GRANT = { rights: ['write'], tables: ['a*'], readTables: ['b'], limits: { rows: 5 } };

/** Claims grant nothing beyond what the node lets them. */
const claims: Target = {
  name: 'http/claims',
  trials: 1000,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const valid = {
      sub: 'me',
      exp: 9,
      ...trial.random.pick([
        { quorlite: GRANT },
        { scope: 'openid quorlite:read' },
        { scp: ['quorlite:write'] },
      ]),
    };
    const bytes = trial.input(utf8(JSON.stringify(valid)), asJson(['admin', 'observe', '*']));
    const given: JwtClaims | null = JSON.parse(rounded(parseJson(bytes, NESTING)));
    // The library that checks the signature has looked at that.
    if (typeof given?.exp !== 'number') return REFUSED;
    const { grant } = holderOfClaims(given, JWT);
    return assert(!hasRight(grant, 'observe'));
  },
};

/** All of them. */
export const HTTP: readonly Target[] = [json, longJson, routes, tickets, claims];
