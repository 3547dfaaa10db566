/** Fuzz targets for the HTTP API's JSON parser and credentials. */
import assert from 'node:assert/strict';
import { holderOfClaims } from '../../../../src/api/access/credentials/claims.ts';
import { Tickets } from '../../../../src/api/access/credentials/tickets.ts';
import { parseLongJson } from '../../../../src/api/json/long-bodies.ts';
import { parseJson } from '../../../../src/api/json/parse.ts';
import type { JwtClaims, ResolvedJwt } from '../../../../src/config/jwt-config.ts';
import type { Random } from '../../../../src/tools/simulator/virtual/random.ts';
import { QuorliteError } from '../../../../src/util/error.ts';
import { hasRight } from '../../../../src/wire/access/grant.ts';
import { WholeReal } from '../../../../src/wire/json/exact-numbers.ts';
import * as any from '../../../support/generated-values.ts';
import { asJson, concat, utf8, withWords } from '../harness/mutate.ts';
import { outcomeOf } from '../harness/oracles.ts';
import { REFUSED, type Target } from '../harness/target.ts';

const NESTING = 32;
/** A long body is split at the first comma after this many bytes. */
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

/** Serializes with numbers rounded as `JSON.parse` rounds them. */
function rounded(value: unknown): string {
  return JSON.stringify(value, (_, one) =>
    one instanceof WholeReal ? one.$real : typeof one === 'bigint' ? Number(one) : one,
  );
}

/** The oracle is `JSON.parse`. */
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

/**
 * Incremental and one-shot parsing must agree. Leading whitespace moves the first split into the
 * mutated part.
 */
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

/** Only the ticket that was issued identifies a holder. */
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

const SCOPES = { 'quorlite:read': ['read'], 'quorlite:write': ['write'] };
const JWT = { claim: 'quorlite', rights: ['write'], scopes: SCOPES } as unknown as ResolvedJwt;
const GRANT = { rights: ['write'], tables: ['a*'], readTables: ['b'], limits: { rows: 5 } };

/** Claims cannot grant more than the node's configuration allows. */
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
    // The library that verifies the signature has already validated `exp`.
    if (typeof given?.exp !== 'number') return REFUSED;
    const { grant } = holderOfClaims(given, JWT);
    return assert(!hasRight(grant, 'observe'));
  },
};

export const HTTP: readonly Target[] = [json, longJson, tickets, claims];
