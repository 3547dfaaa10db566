/** The `whoami` response, shared by the HTTP API and the client protocol. */

import {
  coversDatabase,
  editsOnly,
  hasRight,
  isRestricted,
  JWT_RIGHTS,
} from '../../wire/access/grant.ts';
import { MAIN } from '../../wire/databases.ts';
import type { Caller, Gate } from './contract.ts';

/** `rights` includes implied rights, but not `edit` beside `write`. `audited` means that reads are audited too. */
export function whoAmI({ auditsReads: audited }: Gate, { holder }: Caller): object {
  const { name, kind, grant, expiresAt } = holder;
  const rights = JWT_RIGHTS.filter((right) =>
    right === 'edit' ? editsOnly(grant) : hasRight(grant, right),
  );
  // A proxy serves its replica of `main` to every caller that is not `narrowed`.
  const narrowed = isRestricted(grant) || !coversDatabase(grant, MAIN);
  return { name, kind, ...grant, rights, narrowed, audited, expiresAt };
}
