/** How `quorlite dev` adds its test users to a node. The library itself has no code that signs them in. */

import type { AnyRoute } from '../api/route.ts';
import type { TokenProofs } from '../api/stream/token-proofs.ts';
import type { ResolvedJwt } from '../config/jwt-config.ts';

/** The key of this option of `startNode`. It is a private symbol, so no file, variable or application can set it. */
export const SIGN_IN: unique symbol = Symbol('sign-in');

/** An identity provider inside a node that requires no token. */
export interface SignIn {
  readonly jwt: ResolvedJwt;
  readonly proofs: TokenProofs;
  readonly routes: readonly AnyRoute[];
}
