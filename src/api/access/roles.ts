/**
 * What a token of each role (read, write, admin) may do: asked here by every door, the HTTP API and the client
 * protocol.
 */
import { QuorliteError } from '../../wire/error.ts';
import type { Role } from '../../wire/module-operation.ts';

/** Each may do what those before it may. */
export const ROLES: readonly Role[] = ['read', 'write', 'admin'];

/** Throws `FORBIDDEN` when somebody with the role `has` asks for what needs `needs`. */
export function requireRole(has: Role, needs: Role): void {
  if (ROLES.indexOf(has) >= ROLES.indexOf(needs)) return;
  throw new QuorliteError('FORBIDDEN', `this needs a token with the role ${needs}, not ${has}`);
}
