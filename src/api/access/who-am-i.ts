/** The `whoami` response, shared by the HTTP API and the client protocol. */
import { editsOnly, hasRight, isRestricted, RIGHTS } from '../../wire/access/grant.ts';
import type { Caller, Gate } from './contract.ts';

/** `rights` includes implied rights, but not `edit` beside `write`. `audited` means that reads are audited too. */
export function whoAmI({ auditsReads: audited }: Gate, { holder }: Caller): object {
  const { name, kind, grant, expiresAt } = holder;
  const rights = RIGHTS.filter((right) =>
    right === 'edit' ? editsOnly(grant) : hasRight(grant, right),
  );
  return { name, kind, ...grant, rights, narrowed: isRestricted(grant), audited, expiresAt };
}
