/** A JWT with the `sync` right, at a node of the last release without it. */
import { expect, test } from 'vitest';
import { holderOfClaims } from '../../../src/api/access/credentials/claims.ts';
import type { ResolvedJwt } from '../../../src/config/jwt-config.ts';
import { RELEASED_LEVELS, RELEASES } from '../../support/released.ts';
import { releasedModule } from '../../support/released-node.ts';

test('release 0.5 grants nothing for it, and agrees on the identity of other scopes', async () => {
  const release = RELEASES.find((commit) => RELEASED_LEVELS[commit] === 5)!;
  const old = await releasedModule(release, 'src/api/access/credentials/claims.ts');
  const scopes = { 'quorlite:read': ['read'], 'quorlite:write': ['write'] };
  const config = { claim: 'quorlite', rights: ['read', 'write'], scopes } as unknown as ResolvedJwt;
  const user = { sub: 'ada', exp: 4e9 };
  expect(() => old.holderOfClaims({ ...user, scope: 'quorlite:sync' }, config)).toThrow('neither');
  expect(() => old.holderOfClaims({ ...user, quorlite: { rights: ['sync'] } }, config)).toThrow(
    'rights',
  );
  for (const scope of ['quorlite:read', 'quorlite:sync quorlite:write']) {
    const claims = { ...user, scope };
    expect(holderOfClaims(claims, config).id).toBe(old.holderOfClaims(claims, config).id);
  }
}, 240_000);
